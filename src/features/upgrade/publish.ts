import { readFileSync } from "node:fs";
import { dropEqualityOperators } from "../../replication/equality.ts";
import { maxLockWaitMs, type WatchedSession, withLockRetry } from "../../replication/lockWaits.ts";

/** The schema that an upgrade installs in each database (changes.sql). The subscription has the same name. */
export const schema = "postgres_cluster_upgrade";

export const publications = `${schema}, ${schema}_statements`;

const readSql = (file: string) => readFileSync(new URL(file, import.meta.url), "utf8");

const hasUpgradeSchema = async ({ client }: WatchedSession) =>
  (await client.query("select from pg_namespace where nspname = $1", [schema])).rowCount === 1;

/** Installs DDL capture in a database and publishes its tables. Must run before the database is copied. */
export async function publish(session: WatchedSession): Promise<void> {
  if (!(await hasUpgradeSchema(session))) {
    const common = readSql("../../replication/currentStatement.sql") + readSql("../../replication/ddlReplay.sql");
    const ddlCapture = readSql("changes.sql").replace("(SHARED)", () => `(${globalObjectsQuery()})`);
    await session.client.query(`create schema ${schema};
      ${common.replaceAll("postgres_cluster.", `${schema}.`)}
      ${ddlCapture.replaceAll(/\bupgrade\./g, `${schema}.`)}`);
  }
  await forEachTable(session, `select relation from ${schema}.tables`, `${schema}.publish(target)`);
}

/** Removes what `publish` installed. A table that another publication has added since keeps the replica identity that it needs there. */
export async function unpublish(session: WatchedSession): Promise<void> {
  if (!(await hasUpgradeSchema(session))) return;
  await dropEqualityOperators(session.client);
  await session.client.query(
    `drop function if exists ${schema}.send_change cascade; drop publication if exists ${publications}`,
  );
  const identified = `select distinct relation from ${schema}.identified join ${schema}.tables using (relation) where identity = 'f'
    and not exists (select from pg_publication, pg_get_publication_tables(pubname) published where (pubupdate or pubdelete)
      and (published.relid = relation or published.relid in (select relid from pg_partition_ancestors(relation))))`;
  await forEachTable(session, identified, `${schema}.identify(target, false)`);
  await withLockRetry(session, () => session.client.query(`drop schema ${schema} cascade`));
}

/** Runs `step` in one short transaction per table. An autovacuum that holds the lock is cancelled after `deadlock_timeout`. */
async function forEachTable(session: WatchedSession, tables: string, step: string): Promise<void> {
  const loop = `do $$ declare target regclass; begin
    for target in ${tables} loop
      set local deadlock_timeout = ${maxLockWaitMs / 2};
      set local synchronous_commit = off;
      perform ${step};
      commit;
    end loop;
  end $$`;
  await withLockRetry(session, () => session.client.query(loop), maxLockWaitMs);
}

export const globalObjectsQuery = (): string => readSql("globalObjects.sql");
