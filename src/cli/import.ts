import { describeError } from "../docker/describeError.ts";
import { heldLock, lockCluster } from "../lock/lockCluster.ts";
import { abandon } from "../operations/import/abandon.ts";
import { describeWhyNotReplicating } from "../operations/import/applyWorker.ts";
import { NewerSourceError, readSource } from "../operations/import/checks.ts";
import { type CutoverResult, finish } from "../operations/import/cutover.ts";
import { describeDifferences } from "../operations/import/differences.ts";
import { runInitialCopy } from "../operations/import/initialCopy.ts";
import { buildNewerTools } from "../operations/import/newerTools.ts";
import { openSource } from "../operations/import/openSource.ts";
import { nextStep } from "../operations/import/phase.ts";
import { describeRowSecurityBypass } from "../operations/import/privileges.ts";
import { describeSortOrderChange } from "../operations/import/settings.ts";
import { blockConnectionsSql, reopenCommand } from "../operations/import/sourceObjects.ts";
import { defineSubscribedSource } from "../operations/import/subscribe.ts";
import { findTarget, type ImportContext, type Target, withImportLock } from "../operations/import/target.ts";
import { Connections } from "../postgres/connections.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { ClientTools } from "../replication/clientTools.ts";
import type { Comparison } from "../replication/compareData.ts";
import { type Conninfo, isUrl, parseUrl, withPassword } from "../replication/conninfo.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr, writeStdout } from "../util/output.ts";
import { createProgress, type Progress } from "../util/progress.ts";
import { interruptibly } from "../util/signals.ts";
import { formatCount, pluralize } from "../util/units.ts";
import { UserError } from "../util/userError.ts";

export interface ImportOptions {
  readonly stack: string;
  /** The source: a connection URL, the path of a dump, or `volume:NAME`. */
  readonly from?: string;
  /** The target database; by default the application's. */
  readonly into?: string;
  readonly follow?: boolean;
  readonly finish?: boolean;
  readonly abandon?: boolean;
  readonly json?: boolean;
}

/** Imports an external database into a cluster. Exit code 0 if every row has arrived, 1 if not, 130 after Ctrl-C. */
export async function importDatabase(options: ImportOptions): Promise<number> {
  const { stack, from, into } = options;
  validateOptions(options);
  const address = from !== undefined && isUrl(from) ? await withPassword(parseUrl(from)) : undefined;
  await prepare({ docker: "answers", cluster: stack });
  const plan = await loadPlan(stack);
  if (plan.logical && (into ?? plan.database) === plan.database)
    throw new UserError(
      `Cannot import into ${plan.database}: in mode logical, its tables are created by the \`schema\` files and published to the subscribers. Nothing was changed.
To import into a separate database on ${plan.logical.publisher}, which is not published, add: --into NAME`,
    );
  await using connections = new Connections();
  const target = await findTarget(plan, connections, into ?? plan.database);
  return await withImportLock(target, () =>
    interruptibly(async (interrupted) => {
      await using _lock = await lockCluster(plan, "import");
      if (from !== undefined) await heldLock(stack)?.beginCopy();
      const runWithImage = async (image: string) => {
        // `host` is the Docker Engine's network. On Linux, it reaches every address that the user reaches.
        await using tools = await ClientTools.open(
          stack,
          image,
          address ? "host" : plan.network,
          target.container.engine,
        );
        const progress = interruptibleProgress(interrupted, tools);
        const context = { target, tools, progress, jobs: await tools.parallelJobCount() };
        if (from !== undefined) return await startImport(context, options, from, address);
        return await (options.abandon ? abandonImport(context) : finishImport(context, options));
      };
      try {
        return await runWithImage(target.image).catch(async (error) => {
          if (!(error instanceof NewerSourceError)) throw error;
          return await runWithImage(await buildNewerTools(target, error, createProgress()));
        });
      } catch (error) {
        if (!interrupted.aborted) throw error;
        const next = from === undefined ? "continue" : "start over";
        writeStderr(`Interrupted. Run the same command to ${next}.\n`);
        return interrupted.reason;
      }
    }),
  );
}

function validateOptions({ from, follow, finish, abandon }: ImportOptions): void {
  if ([from, finish, abandon].filter(Boolean).length !== 1)
    throw new UserError(
      "Give exactly one of --from (copy a database; with --follow, keep replicating it), --finish (cut over to the copy) and --abandon (cancel the import).",
    );
  if (follow && !(from && isUrl(from)))
    throw new UserError("--follow needs a running server as the source: --from postgres://user@host:5432/database");
}

/** On Ctrl-C, kills the programs in the client tools container, and starts no further step. */
function interruptibleProgress(interrupted: AbortSignal, tools: ClientTools): Progress {
  const progress = createProgress();
  interrupted.addEventListener("abort", () => void tools.interrupt());
  return {
    note: progress.note,
    step: (label, work) => {
      interrupted.throwIfAborted();
      return progress.step(label, work);
    },
  };
}

async function startImport(
  context: ImportContext,
  options: ImportOptions,
  from: string,
  address: Conninfo | undefined,
): Promise<number> {
  const { tools, target, progress } = context;
  await using source = await openSource(context, from, address);
  await readSource(tools); // fails with a diagnosis if the source cannot be read
  for (const warning of await describeBehaviorChanges(tools, target)) progress.note(warning);
  const comparison = await runInitialCopy({ ...context, source, follow: options.follow === true });
  const others = await compareSchemaAndSettings(context);
  const fault = options.follow && (await describeWhyNotReplicating(target));
  if (fault) {
    printResult(options, comparison, others, "The copy is kept, and the source retains its WAL for it.");
    throw new UserError(`${target.database} is not replicating from ${source.name}. ${fault}
Replication starts by itself once that is fixed. To cancel the import instead: ${importCommand(options, "--abandon")}`);
  }
  const next = options.follow
    ? `${target.database} is replicating from ${source.name}. When your application is ready for the cutover: ${importCommand(options, "--finish")}
Before the cutover, stop clients that use \`begin read write\`, such as Go's lib/pq: they could keep writing to the source.`
    : `The source, ${source.name}, was only read and is unchanged.`;
  return printResult(options, comparison, others, next);
}

/** Warnings about queries that behave differently on the target: row-level security and sort order. */
async function describeBehaviorChanges(tools: ClientTools, target: Target): Promise<string[]> {
  const warnings = [await describeRowSecurityBypass(tools, target), await describeSortOrderChange(tools, target)];
  return warnings.filter((each) => each !== undefined);
}

/** Lists the differences other than rows. Runs after the rows are copied, so an error here does not fail the import. */
async function compareSchemaAndSettings({ tools, target, progress }: ImportContext): Promise<string[]> {
  const compare = async () => [
    ...(await describeBehaviorChanges(tools, target)),
    ...(await describeDifferences(tools, target)),
  ];
  return progress
    .step("Comparing schema and settings", compare)
    .catch((error) => [`Only rows were compared; comparing schema and settings failed: ${describeError(error)}`]);
}

async function abandonImport({ target, tools }: ImportContext): Promise<number> {
  writeStdout(`${(await abandon(tools, target)).join("\n")}\n`);
  return 0;
}

async function finishImport(context: ImportContext, options: ImportOptions): Promise<number> {
  const { tools, target } = context;
  const { step, subscription } = await nextStep(target, "finish");
  const { source, address } = subscription!; // every phase that allows --finish has one
  await defineSubscribedSource(tools, target, source);
  await readSource(tools); // fails with a diagnosis if the source is unreachable
  const others = await compareSchemaAndSettings(context); // first: the cutover removes the relay to the source
  const result = await finish(context, step, subscription!);
  const next = `The source is now read-only, except for clients that use \`begin read write\`. To block all clients, run in another database of the source server: ${blockConnectionsSql(source.dbname!)}
To make the source writable again, if you roll back: ${reopenCommand(address, source.dbname!)}`;
  return printResult(options, result, others, next);
}

const importCommand = ({ stack, into }: ImportOptions, option: string) =>
  `${commandLine("import")} --stack ${stack}${into ? ` --into ${into}` : ""} ${option}`;

/** Prints the result and returns the exit code. `others`: the differences in schema and settings. */
function printResult(
  { json }: ImportOptions,
  result: Comparison & Partial<CutoverResult>,
  others: readonly string[],
  next: string,
): number {
  const { tables, rows, largeObjects, differences, late = 0 } = result;
  const objects = largeObjects > 0 ? ` and ${pluralize(largeObjects, "large object")}` : "";
  const verdict =
    differences.length > 0
      ? `${differences.length} ${differences.length === 1 ? "differs" : "differ"}`
      : "all are equal";
  const lines = [
    ...differences.map(
      ({ table, source, target }) =>
        `${table} DIFFERS: ${pluralize(source, "row")} in the source, ${formatCount(target)} in the target`,
    ),
    ...(late > 0
      ? [
          `NOT IN THE TARGET: ${pluralize(late, "change")} written to the source after the cutover, by a session that overrode read-only mode.`,
        ]
      : []),
    `Compared ${pluralize(tables, "table")} with ${pluralize(rows, "row")}${objects}: ${verdict}.`,
    ...(others.length > 0 ? ["Other differences from the source:", ...others.map((each) => `- ${each}`)] : []),
    next,
  ];
  writeStdout(`${json ? JSON.stringify({ ...result, others, next }, null, 2) : lines.join("\n")}\n`);
  return differences.length + late > 0 ? 1 : 0;
}
