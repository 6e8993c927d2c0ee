import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Client } from "pg";
import type { Repair } from "../../cluster/runtimeFeature.ts";
import type { Server } from "../../postgres/server.ts";
import { dropEqualityOperators } from "../../replication/equality.ts";
import {
  dropOthersFunctionsSql,
  hasInternalSchema,
  readSchemaOwner,
  sharedDdlReplicationSql,
} from "../../replication/internalSchema.ts";
import { maxLockWaitMs, type WatchedSession, withLockRetry } from "../../replication/lockWaits.ts";
import { say } from "../../util/progress.ts";

/** The schema that an upgrade installs in each database (changes.sql). The subscription has the same name. */
export const schema = "postgres_cluster_upgrade";

export const publications = `${schema}, ${schema}_statements`;

const readSql = (file: string) => readFileSync(new URL(file, import.meta.url), "utf8");

const isInstalled = async (client: Client) => (await readSchemaOwner(client, schema))?.isSuperuser === true;

const inSchema = (file: string) => readSql(file).replaceAll(/\bupgrade\./g, `${schema}.`);

function functionsSql(): { sql: string; version: string } {
  const capture = inSchema("changes.sql").replace("(SHARED)", () => `(${globalObjectsQuery()})`);
  const sql = `${dropOthersFunctionsSql(schema)}; ${sharedDdlReplicationSql(schema)}\n${capture}`;
  const version = hash("sha256", sql);
  return { sql: `${sql}; comment on schema ${schema} is '${version}'`, version };
}

/** Replaces the functions that another release has installed, in each database of an upgrade's side. */
export async function updateDdlCapture(
  server: Server,
  repair: Repair = async (_, work) => void (await work()),
): Promise<void> {
  const { sql, version } = functionsSql();
  const query = `select obj_description('${schema}'::regnamespace, 'pg_namespace')`;
  for (const database of await server.databases()) {
    const session = await server.watched(database, server.container.name, say);
    if (!(await isInstalled(session.client)) || (await server.values(query, database))[0] === version) continue;
    await repair(`update the upgrade's functions in ${database}`, () =>
      withLockRetry(session, () => session.client.query(sql), maxLockWaitMs),
    );
  }
}

/** Installs DDL capture in a database and publishes its tables. Must run before the database is copied. */
export async function publish(session: WatchedSession): Promise<void> {
  if (!(await hasInternalSchema(session.client, schema)))
    await session.client.query(`create schema ${schema}; ${inSchema("tables.sql")} ${functionsSql().sql}`);
  await forEachTable(session, `select relation from ${schema}.tables`, `${schema}.publish(target)`);
}

/** Removes what `publish` installed. A table that another publication has added since keeps the replica identity that it needs there. */
export async function unpublish(session: WatchedSession): Promise<void> {
  if (!(await isInstalled(session.client))) return;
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
