import pg from "pg";
import { Connections } from "../../postgres/connections.ts";
import { setDelegatePassword } from "../../postgres/delegates.ts";
import type { ArchiveEntry } from "../../replication/archive.ts";
import { listOf, readArchive, splitData } from "../../replication/archive.ts";
import { type ClientTools, sharedDir, withProgressPolling } from "../../replication/clientTools.ts";
import { watchDump } from "../../replication/dumpProgress.ts";
import { withSchemaRestore } from "../../replication/restoreSchema.ts";
import { withThrottle } from "../../replication/throttle.ts";
import { startMeter } from "../../util/meter.ts";
import { type DatabasePair, extensionTables, syncTables } from "./unreplicatedData.ts";

type Update = (detail: string) => void;

/**
 * Dumps the source database, as of `snapshot` if given. Uses the source's own pg_dump, because one from an earlier minor release, even of a
 * higher major version, may not know all that the server has.
 */
export async function dump(
  { from, database }: DatabasePair,
  tools: ClientTools,
  update: Update,
  snapshot?: string,
): Promise<void> {
  const script = `rm -rf ${sharedDir}/dump; pg_dump -d service=source --format=directory --compress=lz4 --no-sync -f ${sharedDir}/dump \\
    --no-subscriptions "$@"`;
  const exclusions = await from.values(
    `select '--exclude-table-data=' || relation from (${extensionTables}) tables`,
    database,
  );
  const readSize = watchDump(tools.container, `${sharedDir}/dump`, (sql) => from.rows(sql, database));
  const jobs = await tools.parallelJobCount();
  await using sourceTools = await tools.withProgramsOf((await from.container.inspect())!.Config.Image);
  await withProgressPolling(readSize, update, () =>
    sourceTools.run(script, `--jobs=${jobs}`, ...exclusions, ...(snapshot ? [`--snapshot=${snapshot}`] : [])),
  );
}

const pgRestore = `pg_restore --exit-on-error --no-tablespaces ${sharedDir}/dump`;

/** Creates the dumped database on the target, with its locale, objects, owners and privileges. */
export async function restore(pair: DatabasePair, tools: ClientTools, update: Update): Promise<void> {
  const { from, to, database } = pair;
  await tools.run(`${pgRestore} --create -L /dev/null -d "service=target dbname=postgres"`);
  // The non-superuser that loads the rows would be subject to the database's connection limit.
  await to.rows(`alter database ${pg.escapeIdentifier(database)} connection limit -1`);
  const sizeOn = async (server: typeof to) =>
    (await server.values<number>("select pg_database_size($1)::float8", "postgres", [database]))[0]!;
  const [total, describe] = [await sizeOn(from), startMeter()];
  const readSize = async () => describe(await sizeOn(to), total);
  const jobs = await tools.parallelJobCount();
  const [source, target] = await Promise.all([from.client(database), to.client(database)]);
  const entries = await readArchive(tools.container, `${sharedDir}/dump`, source);
  await using connections = new Connections();
  await withSchemaRestore({ source, target, entries }, async (schema) => {
    await schema.restoreSection("pre-data");
    await restoreExtensionOwners(pair);
    await syncTables(pair, tools, extensionTables);
    const load = async (awaitReceivers: () => Promise<void>) => {
      const { tables, others } = splitData(entries);
      for (const [owner, own] of Map.groupBy(tables, ({ owner }) => owner)) {
        const login = await setDelegatePassword(target, await schema.delegateOf(owner));
        await restoreData(tools, own, jobs, await tools.addLogin(login));
      }
      await restoreData(tools, others, jobs);
      await schema.restoreAfterRows({
        jobs,
        withSession: (work) => awaitReceivers().then(() => connections.use(to.container, work, database)),
      });
    };
    await withProgressPolling(readSize, update, () => withThrottle(to.container, tools.container, load));
  });
  await tools.run(`rm -r ${sharedDir}/dump`);
}

async function restoreData(
  tools: ClientTools,
  entries: readonly ArchiveEntry[],
  jobs: number,
  login = "",
): Promise<void> {
  await tools.write(`${sharedDir}/list`, listOf(entries));
  await tools.run(`${pgRestore} -L ${sharedDir}/list --jobs=${jobs} -d "service=target${login}"`);
}

/** A dump omits the owners of extensions, and no statement changes them. They matter, because an owner may update or drop the extension. */
async function restoreExtensionOwners({ from, to, database }: DatabasePair): Promise<void> {
  const owners = await from.rows(
    "select extname as name, extowner::regrole as owner from pg_extension where extowner <> 'postgres'::regrole",
    database,
  );
  await to.rows(
    `with given as (update pg_extension set extowner = owner from json_to_recordset($1) wanted(name name, owner regrole)
       where extname = name returning tableoid as class, oid as id, extowner)
     insert into pg_shdepend select oid, class, id, 0, 'pg_authid'::regclass, extowner, 'o' from given, pg_database where datname = current_database()`,
    database,
    [JSON.stringify(owners)],
  );
}

/** Without planner statistics, the first queries would be slow. A plain `analyze` also covers partitioned tables. */
export const analyze = (tools: ClientTools, side: "source" | "target"): Promise<string> => tools.text(side, "analyze");
