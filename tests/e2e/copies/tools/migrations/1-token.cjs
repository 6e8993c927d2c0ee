exports.up = (knex) =>
  knex.schema.alterTable("orders", (table) => table.uuid("token").defaultTo(knex.raw("gen_random_uuid()")));
exports.down = (knex) => knex.schema.alterTable("orders", (table) => table.dropColumn("token"));
