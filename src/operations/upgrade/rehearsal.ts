import { upgradeRole } from "../../cluster/config/patroni.ts";
import { JobContainer } from "../../docker/job.ts";
import { restoreTemporaryCopy } from "../../features/backups/temporaryCopy.ts";
import { publish, schema } from "../../features/upgrade/publish.ts";
import type { Side } from "../../features/upgrade/sides.ts";
import { pinnedEncoding } from "../../features/upgrade/sides.ts";
import { paths } from "../../model/paths.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import { Server } from "../../postgres/server.ts";
import { ClientTools } from "../../replication/clientTools.ts";
import { oidColumns } from "../../replication/compareData.ts";
import type { Progress } from "../../util/progress.ts";
import { formatBytes, pluralize } from "../../util/units.ts";
import { userMessage } from "../../util/userError.ts";
import { analyze, dump, restore } from "./copy.ts";
import { addRoles, createUpgradeRole } from "./globalObjects.ts";
import { comparePlans, readBusiestStatements } from "./plans.ts";
import { type DatabasePair, syncUnreplicatedData } from "./unreplicatedData.ts";

export interface Rehearsal {
  /** How long the initial copy takes, and the synchronization of unreplicated data while writes are paused. */
  readonly copyMs: number;
  readonly pauseMs: number;
  readonly obstacles: readonly string[];
  readonly notes: readonly string[];
}

/** Server options for the rehearsal: the settings that affect query plans, and those that extensions and the copy need. */
const optionsQuery = `select format('--%s=%s', name, reset_val) from pg_settings where source = 'configuration file' and (category like 'Query Tuning%'
    or name in ('shared_preload_libraries', 'cron.database_name', 'work_mem', 'maintenance_work_mem'))
  union all select format('--%s=%s', name, setting) from pg_settings where name in ('max_locks_per_transaction', 'max_connections', 'max_prepared_transactions')`;

const addresses = { source: "127.0.0.1", target: "127.0.0.2" } as const;

/** Restores the latest state of `live` from its backups, and copies it to a server of `image` as an upgrade would. `live` is only read. */
export async function rehearse(live: Side, version: number, image: string, progress: Progress): Promise<Rehearsal> {
  const { plan, scope } = live;
  const { stack } = plan;
  await using restored = await progress.step("Rehearsal: restoring the newest backup", (update) =>
    restoreTemporaryCopy(plan, scope, update),
  );
  const { engine, name } = restored.container;
  const network = `container:${name}`;
  await using empty = await JobContainer.start(
    { stack, purpose: "rehearsal", image, network, scratch: paths.dataVolume },
    engine,
  );
  const newerImage = version > live.version ? image : (await restored.container.inspect())!.Image;
  await using tools = await ClientTools.open(stack, newerImage, network, engine);
  const options = [...(await live.values(optionsQuery)), "--wal_level=logical"];
  await startIsolatedServer(restored.container, options, addresses.source);
  await startIsolatedServer(empty.container, options, addresses.target);
  await using from = new Server(restored.container);
  await using to = new Server(empty.container);
  await createUpgradeRole(from);
  await addRoles(from, to);
  const statements = await readBusiestStatements(live);
  const result = { copyMs: 0, pauseMs: 0, obstacles: [] as string[], notes: [] as string[] };
  if (!statements)
    result.notes.push(
      "query plans were not compared: declare the extension pg_stat_statements, and let it collect statistics for a day",
    );
  for (const database of await from.databases()) {
    for (const side of ["source", "target"] as const)
      await tools.define(side, {
        host: addresses[side],
        dbname: database,
        user: upgradeRole,
        sslmode: "disable",
        ...pinnedEncoding,
      });
    try {
      const { copyMs, pauseMs } = await progress.step(`Rehearsal: copying ${database}`, (update) =>
        timeCopy({ from, to, database }, tools, update),
      );
      result.copyMs += copyMs;
      result.pauseMs += pauseMs;
    } catch (error) {
      result.obstacles.push(
        `${database}: the copy failed; change or drop this object first:\n${userMessage(error).replaceAll(/^/gm, "    ")}`,
      );
      continue;
    }
    const busiest = statements?.filter((each) => each.database === database) ?? [];
    if (busiest.length > 0) await analyze(tools, "source");
    const planNotes: string[] = [];
    for (const statement of busiest) planNotes.push((await comparePlans(tools, statement)) ?? "");
    if (busiest.length > 0 && !planNotes.some(Boolean))
      planNotes.push(`no query plan gets worse (compared ${pluralize(busiest.length, "busy statement")})`);
    const unreplicated = await describeUnreplicated(live, from, database);
    result.pauseMs += unreplicated.pauseMs;
    result.notes.push(...[...unreplicated.notes, ...planNotes.filter(Boolean)].map((note) => `${database}: ${note}`));
  }
  return result;
}

async function timeCopy(pair: DatabasePair, tools: ClientTools, update: (detail: string) => void) {
  const { from, database } = pair;
  const rollbacks =
    "select format('rollback prepared %L', gid) from pg_prepared_xacts where database = current_database()";
  for (const rollback of await from.values(rollbacks, database)) await from.rows(rollback, database);
  await publish(await from.watched(database, "rehearsal", update));
  const start = performance.now();
  await dump(pair, tools, update);
  await restore(pair, tools, update);
  await analyze(tools, "target");
  const copyMs = performance.now() - start;
  const finalSync = await syncUnreplicatedData(pair, tools);
  const pausedAt = performance.now();
  await finalSync();
  return { copyMs, pauseMs: performance.now() - pausedAt };
}

/** The assumed copy rate of a table with its indexes. It cannot be measured, because a backup has no rows of unlogged tables. */
const unloggedBytesPerMs = 20_000;

async function describeUnreplicated(live: Side, restored: Server, database: string) {
  const names = await restored.values(`select relation::text from ${schema}.tables where not is_sent`, database);
  const tables = await live.rows<{ name: string; bytes: number; isUnlogged: boolean }>(
    `select name, pg_total_relation_size(oid)::float8 as bytes, relpersistence = 'u' as "isUnlogged"
       from unnest($1::text[]) name join pg_class on oid = to_regclass(name) order by bytes desc`,
    database,
    [names],
  );
  const list = (all: readonly string[], label: string) =>
    all.length === 0
      ? []
      : [`${label}: ${all.slice(0, 10).join(", ")}${all.length > 10 ? `, and ${all.length - 10} more` : ""}`];
  const listQuery = async (query: string, label: string) => list(await restored.values(query, database), label);
  const sized = (unlogged: boolean) =>
    tables
      .filter(({ isUnlogged }) => isUnlogged === unlogged)
      .map(({ name, bytes }) => `${name} (${formatBytes(bytes)})`);
  return {
    pauseMs: tables.reduce((sum, { bytes, isUnlogged }) => sum + (isUnlogged ? bytes / unloggedBytesPerMs : 0), 0),
    notes: [
      ...list(sized(true), "unlogged tables, which are copied while writes are paused"),
      ...list(
        sized(false),
        "tables with a generated column in their replica identity, which are copied while writes are paused",
      ),
      ...(await listQuery(
        "select count(*)::text from pg_largeobject_metadata having count(*) > 0",
        "large objects, which are scanned while writes are paused",
      )),
      ...(await listQuery(
        `select relation::text from ${schema}.identified where relation::text !~ '^postgres_cluster\\.'`,
        "tables without a primary key, whose updates and deletes replicate slowly",
      )),
      ...(await listQuery(oidColumns.query, oidColumns.why)),
      ...(await listQuery(
        "select pubname from pg_publication where puballtables",
        `CDC clients of these publications also receive rows of the schema ${schema}`,
      )),
      ...(await listQuery(
        "select distinct spcname from pg_class join pg_tablespace t on t.oid = reltablespace where spcname !~ '^pg_'",
        "the new nodes use the default tablespace instead of these",
      )),
    ],
  };
}
