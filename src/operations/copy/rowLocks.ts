import pg, { type Client } from "pg";
import type { Container } from "../../docker/container.ts";
import { connect } from "../../postgres/connections.ts";

// `pg_locks` has no row locks. The only way to see them all is to try to lock some rows.

/** No superuser, because planning runs immutable functions, which the migration may have written. */
const role = "postgres_cluster_probe";

/** A large part of a table. A migration tool locks the one row of its own table for as long as it runs. */
const large = { share: 0.1, rows: 10 };

/** A table that is locked as a whole, or that has been dropped or renamed, has no rows to probe. A late lock timeout is a cancellation. */
const tableUnavailable = ["55P03", "57014", "42P01", "3F000"];

export type RowLockProbe = Awaited<ReturnType<typeof startRowLockProbe>>;

/** `client`: a superuser's session in `database`. */
export async function startRowLockProbe(server: Container, client: Client, database: string) {
  await client.query(`create role ${role} login bypassrls in role pg_read_all_data, pg_write_all_data;
    alter role ${role} set track_counts = off`); // its scans are not the migration's
  const probe = await connect(server, database, role);
  await probe.query("set lock_timeout = 1; set jit = off");
  return {
    /** Whether a writer would wait for a large part of the table's rows. The probe itself never waits for a row. */
    async isLargelyLocked(oid: number): Promise<boolean> {
      const tableQuery = `select oid::regclass::text as name, 100.0 * 50 / greatest(relpages, 50) as percent
        from pg_class where oid = $1 and relkind = 'r' and relnamespace <> 'pg_catalog'::regnamespace`;
      try {
        const [table] = (await probe.query(tableQuery, [oid])).rows;
        if (!table) return false;
        const { rows } = await probe.query(`with sample("sampled rows") as materialized (
            select array(select ctid from only ${table.name} tablesample system (${table.percent}) order by random() limit 200))
          select cardinality("sampled rows") as sampled, (select count(*)::int from (
            select from only ${table.name} where ctid = any ("sampled rows") for no key update skip locked) rows) as free from sample`);
        const [{ sampled, free }] = rows;
        return sampled - free >= Math.max(large.rows, large.share * sampled);
      } catch (error) {
        if (error instanceof pg.DatabaseError && tableUnavailable.includes(error.code ?? "")) return false;
        throw error;
      }
    },
    [Symbol.asyncDispose]: () => probe.end(),
  };
}
