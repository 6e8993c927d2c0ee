/** What Knex, Sequelize and TypeORM do to a schema as an application grows. Their packages are in the folder `argv[2]`. */
const { createRequire } = require("node:module");
const { join } = require("node:path");

const load = createRequire(join(process.argv[2], "index.js"));
const url = process.env.DATABASE_URL;

async function migrateWithKnex() {
  const db = load("knex")({ client: "pg", connection: url });
  const steps = {
    1: async (knex) => {
      await knex.schema.createTable("knex_users", (table) => {
        table.increments();
        table.string("email").notNullable();
      });
      await knex("knex_users").insert([{ email: "a" }, { email: "b" }]);
    },
    2: async (knex) => {
      await knex.schema.alterTable("knex_users", (table) => {
        table.timestamps(true, true);
        table.uuid("token").notNullable().defaultTo(knex.raw("gen_random_uuid()"));
        table.enu("kind", ["one", "two"], { useNative: true, enumName: "knex_kind" }).defaultTo("one");
        table.unique("email");
      });
      await knex("knex_users").insert({ email: "c", kind: "two" });
      await knex.schema.createTable("knex_posts", (table) => {
        table.bigIncrements();
        table.integer("user").references("id").inTable("knex_users").onDelete("cascade");
        table.jsonb("body").defaultTo("{}");
      });
      await knex("knex_posts").insert({ user: 1, body: { text: "it's; fine" } });
    },
    3: async (knex) => {
      await knex.schema.alterTable("knex_users", (table) => {
        table.renameColumn("email", "mail");
        table.dropColumn("kind");
      });
      await knex.schema.alterTable("knex_users", (table) => {
        table.text("mail").nullable().alter();
      });
      await knex.schema.renameTable("knex_posts", "knex_articles");
      await knex("knex_articles").insert({ user: 2 });
    },
  };
  const migrationSource = {
    getMigrations: async () => Object.keys(steps),
    getMigrationName: (name) => name,
    getMigration: async (name) => ({ up: steps[name], down: async () => {} }),
  };
  await db.migrate.latest({ migrationSource });
  await db.destroy();
}

async function synchroniseWithSequelize() {
  const { Sequelize, DataTypes } = load("sequelize");
  const db = new Sequelize(url, { logging: false });
  const define = (more) =>
    db.define(
      "Account",
      { name: { type: DataTypes.STRING, unique: true }, ...more },
      { indexes: [{ fields: ["name"] }] },
    );
  await define({}).sync();
  await db.models.Account.bulkCreate([{ name: "x" }, { name: "y" }]);
  await define({ level: { type: DataTypes.ENUM("low", "high"), defaultValue: "low" } }).sync({ alter: true });
  await define({
    level: DataTypes.ENUM("low", "high", "top"),
    at: { type: DataTypes.DATE, defaultValue: Sequelize.fn("now") },
  }).sync({
    alter: true,
  });
  await db.models.Account.create({ name: "z", level: "top" });
  await db.close();
}

async function synchroniseWithTypeorm() {
  const { DataSource, EntitySchema } = load("typeorm");
  const versions = [
    { id: { type: Number, primary: true, generated: true }, name: { type: String } },
    {
      id: { type: Number, primary: true, generated: true },
      name: { type: String, unique: true },
      made: { type: "timestamptz", createDate: true },
    },
    {
      id: { type: Number, primary: true, generated: true },
      title: { type: "text", nullable: true },
      key: { type: "uuid", generated: "uuid" },
    },
  ];
  for (const [index, columns] of versions.entries()) {
    const entity = new EntitySchema({ name: "orm_item", columns });
    const source = await new DataSource({ type: "postgres", url, entities: [entity], synchronize: true }).initialize();
    await source.getRepository(entity).insert({ [index < 2 ? "name" : "title"]: `row ${index}` });
    await source.destroy();
  }
}

(async () => {
  await migrateWithKnex();
  await synchroniseWithSequelize();
  await synchroniseWithTypeorm();
})();
