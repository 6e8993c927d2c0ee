import pg from "pg";
import { setUpgradeState } from "../../cluster/upgradeState.ts";
import { publish, schema } from "../../features/upgrade/publish.ts";
import { type Link, linksOf, nameOf, openClientTools, type Pair, slotFor } from "../../features/upgrade/sides.ts";
import {
  catchUp,
  isReplicating,
  isSubscribed,
  ReplicationStalled,
  subscribe,
  unsubscribe,
} from "../../features/upgrade/stream.ts";
import { dropUnusedDelegates } from "../../postgres/delegates.ts";
import { type ClientTools, exportSnapshot } from "../../replication/clientTools.ts";
import { computeChecksums } from "../../replication/compareData.ts";
import { createSlotWithSnapshot } from "../../replication/snapshot.ts";
import type { Progress } from "../../util/progress.ts";
import { pluralize } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import {
  compareRows,
  compareSchemas,
  differingLines,
  findUnequalTables,
  readPublishedTables,
  readSchema,
} from "./compare.ts";
import { analyze, dump, restore } from "./copy.ts";
import { addRoles, createUpgradeRole } from "./globalObjects.ts";

/** Makes every database replicate. A database that is not replicating, or that differs between the two sides, is copied. */
export async function replicateDatabases(pair: Pair, progress: Progress): Promise<void> {
  const { from, to } = pair;
  await Promise.all([createUpgradeRole(from), createUpgradeRole(to)]);
  await addRoles(from, to);
  await dropStaleCopies(pair);
  // Monitoring tools expect their extensions in the database `postgres`, which is not copied.
  const extensions =
    "select format('create extension if not exists %I schema public cascade', extname) from pg_extension where extnamespace = to_regnamespace('public')";
  for (const statement of await from.values(extensions)) await to.rows(statement);
  for (const link of await linksOf(pair)) {
    await using tools = await openClientTools(link);
    if (await isSubscribed(to, link.database)) {
      const difference = await findDifference(link, tools, progress);
      if (difference === undefined) continue;
      progress.note(`${nameOf(link)} is copied again: ${difference}`);
    }
    await copyAndSubscribe(link, tools, progress);
  }
}

/** Drops the target's copies of databases that no longer exist on the source. */
export async function dropStaleCopies(pair: Pair): Promise<void> {
  const databases = await pair.from.databases();
  for (const database of await pair.to.databases())
    if (!databases.includes(database)) await dropCopy({ ...pair, database });
}

async function dropCopy(link: Link): Promise<void> {
  const { to, database } = link;
  const name = pg.escapeIdentifier(database);
  await unsubscribe(link);
  await to.disconnect(database);
  if ((await to.databases()).includes(database)) await to.rows(`alter database ${name} is_template false`);
  await to.rows(`drop database if exists ${name} with (force)`);
  await dropUnusedDelegates(await to.client());
}

/** Lists the schema changes that failed to replicate since both sides were last verified, oldest first. */
export const readDdlFailures = ({ to, database }: Link) =>
  to.rows<{ id: string; what: string }>(`select id, what from ${schema}.failures order by at`, database);

/** Describes how a database differs between the sides; undefined if it is replicating, with equal schema and rows. Needs no downtime. */
export async function findDifference(link: Link, tools: ClientTools, progress: Progress): Promise<string | undefined> {
  const { from, to, database } = link;
  if (!(await isReplicating(link))) return "the database is not replicating";
  const abbreviate = (names: readonly string[]) =>
    [...names.slice(0, 5), ...(names.length > 5 ? [`${names.length - 5} more`] : [])].join(", ");
  const compare = async (update: (detail: string) => void) => {
    await catchUp(link, update);
    const earlierFailures = (await readDdlFailures(link)).map(({ id }) => id);
    const objects = await compareSchemas(link, update);
    if (objects.length > 0) return `the schema differs between the two versions: ${abbreviate(objects)}`;
    const tables = await compareRows(link, tools, update);
    if (tables.length > 0) return `rows differ in ${abbreviate(tables)}`;
    for (const side of [from, to])
      await side.rows(`delete from ${schema}.failures where id = any($1)`, database, [earlierFailures]);
    return undefined;
  };
  const difference = await progress.step(`Comparing ${nameOf(link)}`, (update) =>
    compare(update).catch((error) => (error instanceof ReplicationStalled ? error.message : Promise.reject(error))),
  );
  const [failure] = await readDdlFailures(link);
  return difference && failure
    ? `${difference}\n  The first schema change that was not replicated: ${failure.what}`
    : difference;
}

/** Copies a database from the snapshot of a new slot. The subscription is created last, so it exists only for a complete copy. */
async function copyAndSubscribe(link: Link, tools: ClientTools, progress: Progress): Promise<void> {
  const { from, to, database } = link;
  const name = nameOf(link);
  await dropCopy(link);
  await publish(await from.watched(database, from.node, progress.note));
  await from.rows(`delete from ${schema}.failures; delete from ${schema}.wordings`, database);
  try {
    using slotSession = await tools.session("source", " replication=database");
    const slot = `${slotFor(database)} LOGICAL pgoutput (SNAPSHOT 'export', FAILOVER)`;
    const snapshot = await createSlotWithSnapshot(tools, slotSession, slot, progress.note);
    await addRoles(from, to);
    const tables = await readPublishedTables(tools, snapshot);
    const jobs = await tools.parallelJobCount();
    // In parallel, right away: a table that is rewritten or truncated later can no longer be read as of the snapshot.
    const [sourceSchema, sourceSums] = await progress.step(`Reading ${name}`, (update) =>
      Promise.all([
        readSchema(from, database, snapshot),
        computeChecksums(tools, "source", snapshot, tables, Math.ceil(jobs / 2)),
        dump(link, tools, update, snapshot),
      ]),
    );
    await slotSession.queryValue("select 1;"); // releases the snapshot, which holds back vacuum
    await progress.step(`Writing ${name}`, (update) => restore(link, tools, update));
    using snapshotSession = await tools.session("target");
    const targetSnapshot = await exportSnapshot(snapshotSession);
    const [targetSchema, targetSums] = await progress.step(`Comparing ${name}`, (update) =>
      Promise.all([
        readSchema(to, database),
        computeChecksums(tools, "target", targetSnapshot, tables, jobs, update),
        analyze(tools, "target"),
      ]),
    );
    const differing = findUnequalTables(tables, sourceSums, targetSums).map((table) => table.name);
    if (differing.length > 0)
      throw new UserError(
        `${name} differs from its copy in ${differing.join(", ")}. If a migration ran during the copy, repeat the command.`,
      );
    const wordings = [...differingLines(sourceSchema, targetSchema).keys()];
    await from.rows(`insert into ${schema}.wordings select unnest($1::text[])`, database, [wordings]);
    await setUpgradeState(
      await to.client(),
      "copied",
      (await to.values("select (extract(epoch from now()) * 1000)::bigint"))[0]!,
    );
    await subscribe(link);
    const rows = [...sourceSums.values()].reduce((all, { rows }) => all + rows, 0);
    // The upgrade drill recognizes this line by " is replicating: ".
    progress.note(
      `${name} is replicating: compared ${pluralize(tables.length, "table")} with ${pluralize(rows, "row")}, and all are equal.`,
    );
  } catch (error) {
    // An unused slot would retain WAL.
    await unsubscribe(link).catch((cleanupError) => Promise.reject(new AggregateError([error, cleanupError])));
    throw error;
  }
}
