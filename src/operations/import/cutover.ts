import { describeError } from "../../docker/describeError.ts";
import { heldLock } from "../../lock/lockCluster.ts";
import { fromUserTables } from "../../replication/catalogQueries.ts";
import { type ClientTools, exportSnapshot, type PsqlSession, type Side } from "../../replication/clientTools.ts";
import {
  type Comparison,
  compareChecksums,
  computeChecksums,
  largeObjectsChecksumQuery,
  listChecksumItems,
} from "../../replication/compareData.ts";
import { dropEqualityOperators } from "../../replication/equality.ts";
import { advanceSequences, readSequenceValues } from "../../replication/subscription.ts";
import { psqlCommand } from "../../util/commandLine.ts";
import { formatDuration } from "../../util/progress.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { withoutKeywordQuotes } from "./differences.ts";
import type { Step } from "./phase.ts";
import {
  closeForWrites,
  reopenCommand,
  reopenSource,
  replicationName,
  requireClosableSource,
} from "./sourceObjects.ts";
import {
  beginAsynchronousApply,
  catchUp,
  countLateChanges,
  disableSubscription,
  restoreSynchronousApply,
  type Subscription,
  stopReplication,
} from "./subscribe.ts";
import { asSuperuser, createImporter, dropImporter, type ImportContext, openForWrites, type Target } from "./target.ts";

export interface CutoverResult extends Comparison {
  /** The write downtime, in milliseconds. Undefined if an earlier, interrupted run did the cutover. */
  readonly paused?: number;
  /** The number of changes written to the source after it was made read-only. The target lacks them. */
  readonly late: number;
}

/** Cuts over, unless an earlier run has, then compares both databases as of the cutover and removes the replication. */
export async function finish(
  context: ImportContext,
  step: Step<"finish">,
  subscription: Subscription,
): Promise<CutoverResult> {
  const { tools, target, progress, jobs } = context;
  await createImporter(tools, target, false);
  using targetSession = await tools.session("target");
  const { snapshot: targetSnapshot, ...pause } =
    step === "cutOver"
      ? await cutOver(context, subscription, targetSession)
      : await resumeCutover(context, targetSession);
  progress.note(`Your application can write to ${target.plan.stack} now.`);
  await asSuperuser(target, dropEqualityOperators);
  await heldLock(target.plan.stack)?.beginCopy(); // the comparison reads all rows
  using sourceSession = await tools.session("source");
  const items = await listChecksumItems(tools);
  const snapshot = await exportSnapshot(sourceSession);
  const [sourceSums, targetSums] = await progress.step("Comparing every row", (update) =>
    Promise.all([
      computeChecksums(tools, "source", snapshot, items, Math.ceil(jobs / 2)),
      computeChecksums(tools, "target", targetSnapshot, items, Math.ceil(jobs / 2), update),
    ]),
  );
  const late = await countLateChanges(tools, target);
  await stopReplication(tools, target);
  await dropImporter(target);
  return { ...compareChecksums(sourceSums, targetSums), ...pause, late };
}

interface Cutover {
  readonly paused: number;
  /** A snapshot of the target from before the application's first write. Valid while the session that exported it is open. */
  readonly snapshot: string;
}

async function cutOver(
  context: ImportContext,
  subscription: Subscription,
  targetSession: PsqlSession,
): Promise<Cutover> {
  const { tools, target, progress } = context;
  await requireClosableSource(tools);
  await requireUnchangedSchema(tools, target);
  await requirePublishedTables(tools, target);
  using session = await tools.session("source");
  await requireSameLargeObjects(session, targetSession); // also connects both sessions before writes pause
  await beginAsynchronousApply(target, subscription);
  try {
    await progress.step("Catching up", (update) => awaitLowLag(target, session, update));
    const cutover = await progress.step("Cutting over", () =>
      switchWrites(context, subscription, session, targetSession),
    );
    progress.note(`Writes paused for ${formatDuration(cutover.paused)}.`);
    return cutover;
  } catch (error) {
    // If this fails too, the recorded timeline stays, and the next run sees an interrupted cutover.
    await restoreSynchronousApply(target, subscription).catch((rollbackError) =>
      progress.note(describeError(rollbackError)),
    );
    throw error;
  }
}

/** The earlier run may have been killed while both databases were read-only, so writes must not wait for the comparison. */
async function resumeCutover(
  { target, progress }: ImportContext,
  targetSession: PsqlSession,
): Promise<Pick<Cutover, "snapshot">> {
  progress.note("An earlier run has done the cutover. Rows written since then will be reported as differences.");
  const snapshot = await exportSnapshot(targetSession);
  await openForWrites(target);
  return { snapshot };
}

/** The highest replication lag at which a cutover begins: the remaining changes are applied while writes are paused. */
const maxLagMs = 500;

async function awaitLowLag(target: Target, session: PsqlSession, update: (detail: string) => void): Promise<void> {
  const isLagLow = async () => {
    const start = performance.now();
    await catchUp(target, session, update);
    return performance.now() - start < maxLagMs || undefined;
  };
  const tooFast = `The source writes faster than ${target.plan.stack} applies the changes, so the cutover would pause writes for too long. Nothing was changed. Try again when the load is lower.`;
  await until(isLagLow, { timeout: 120_000, onTimeout: () => new UserError(tooFast) });
}

/**
 * The write pause: makes the source read-only, applies its last changes and sequence values, and makes the target writable. On
 * failure, makes the source writable again.
 */
async function switchWrites(
  { tools, target }: ImportContext,
  { address, source: { dbname = "" } }: Subscription,
  session: PsqlSession,
  targetSession: PsqlSession,
): Promise<Cutover> {
  const start = performance.now();
  try {
    await closeForWrites(session, dbname);
    await requireSameLargeObjects(session, targetSession); // they may have changed while catching up
    await catchUp(target, session, () => {});
    const sequences = await readSequenceValues((sql) => session.queryValue(sql));
    await asSuperuser(target, (client) => advanceSequences(client, sequences));
    await disableSubscription(target);
    const snapshot = await exportSnapshot(targetSession);
    await openForWrites(target);
    return { paused: Math.round(performance.now() - start), snapshot };
  } catch (error) {
    await tools.resume();
    await reopenSource(tools, dbname).catch((rollbackError) => {
      const stillReadOnly = new UserError(
        `The source is still read-only. To make it writable: ${reopenCommand(address, dbname)}`,
      );
      throw new AggregateError([error, rollbackError, stillReadOnly]);
    });
    throw error;
  }
}

/** Each table with its column names and types, sorted by name: inherited columns may be in another order on the target. */
const columnsOfTables = `select format('%I.%I', nspname, relname) as name,
  (select string_agg(quote_ident(attname) || ' ' || format_type(atttypid, atttypmod), ', ' order by attname)
     from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped) as columns ${fromUserTables}`;

/** Logical replication does not carry DDL. Throws a UserError that names the tables changed since the initial copy. */
async function requireUnchangedSchema(tools: ClientTools, { container, database }: Target): Promise<void> {
  const read = async (side: Side) => {
    const rows = await tools.rows<{ name: string; columns: string | null }>(side, columnsOfTables);
    return new Map(rows.map(({ name, columns }) => [withoutKeywordQuotes(name), withoutKeywordQuotes(columns ?? "")]));
  };
  const [source, target] = await Promise.all([read("source"), read("target")]);
  const faults = diffTables(source, target);
  if (faults.length === 0) return;
  throw new UserError(`The schema of the source has changed since the initial copy, and logical replication does not carry DDL. Nothing was changed.
${faults.map((fault) => `- ${fault}`).join("\n")}
If a column was added, add it to the target too, and run this command again:
  ${psqlCommand(container.commands.psql, database, ["alter table … add …"], " options=-cdefault_transaction_read_only=off")}
Otherwise start over: --abandon, and then --from … --follow.`);
}

/** Throws a UserError if a table is not in the publication. A dropped and recreated one passes the schema comparison. */
async function requirePublishedTables(tools: ClientTools, target: Target): Promise<void> {
  const unpublished = await tools.values(
    "source",
    `select format('%I.%I', nspname, relname) as name ${fromUserTables} and c.oid not in
       (select prrelid from pg_publication_rel join pg_publication p on p.oid = prpubid where pubname = '${replicationName(target)}') order by 1`,
  );
  if (unpublished.length === 0) return;
  throw new UserError(`These tables were recreated on the source after the initial copy, and are not replicated: ${unpublished.join(", ")}. Nothing was changed.
Start over: --abandon, and then --from … --follow.`);
}

/** Large objects are not replicated. Throws a UserError if they differ; their contents are read only if the counts match. */
async function requireSameLargeObjects(source: PsqlSession, target: PsqlSession): Promise<void> {
  const queryBoth = (query: string) => Promise.all([source.queryValue(`${query};`), target.queryValue(`${query};`)]);
  const [inSource, inTarget] = await queryBoth("select count(*) from pg_largeobject_metadata");
  if (inSource === inTarget && new Set(await queryBoth(largeObjectsChecksumQuery)).size === 1) return;
  throw new UserError(`Large objects were created, changed or removed on the source since the initial copy, and PostgreSQL does not replicate them: the source has ${inSource}, the target has ${inTarget}. The cutover was not done, and the source is writable.
If your application uses them: run this with --abandon, stop the application, and import again without --follow. That import prints the command that empties this copy first.${
    inTarget === "0"
      ? "\nIf they are not needed, remove them on the source, and run this command again: select lo_unlink(oid) from pg_largeobject_metadata;"
      : ""
  }`);
}

/** One line for each table that differs. Both maps hold the column list by table name. */
export function diffTables(source: ReadonlyMap<string, string>, target: ReadonlyMap<string, string>): string[] {
  return [...new Set([...source.keys(), ...target.keys()])].sort().flatMap((name) => {
    const [inSource, inTarget] = [source.get(name), target.get(name)];
    if (inSource === inTarget) return [];
    if (inTarget === undefined) return [`table ${name} is new, and is not replicated`];
    if (inSource === undefined) return [`table ${name} exists only in the target`];
    return [`table ${name} has the columns ${inSource || "none"}; in the target: ${inTarget || "none"}`];
  });
}
