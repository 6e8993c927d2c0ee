import { statSync } from "node:fs";
import { resolve } from "node:path";
import { findReachableEngines } from "../docker/clusterContainers.ts";
import { connectionStringOf, deleteAllCopies, deleteCopy, listCopies, openCopy } from "../features/copies/copies.ts";
import { createCopy } from "../features/copies/createCopy.ts";
import { copyCommand, type PlanWithCopies } from "../features/copies/feature.ts";
import { rulesPath } from "../features/copies/rules.ts";
import { openStore } from "../features/copies/store.ts";
import { versionOf } from "../model/postgres/versions.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStdout } from "../util/output.ts";
import { createProgress, say } from "../util/progress.ts";
import { callerDir } from "../util/project.ts";
import { interruptibly } from "../util/signals.ts";
import { textTable } from "../util/textTable.ts";
import { formatMinute, formatSpan, pluralize } from "../util/units.ts";
import { UserError } from "../util/userError.ts";

type Optional<Names extends string, Value> = { readonly [Name in Names]?: Value };

/** See commands/copy.ts. */
type CopyOptions = { readonly stack: string } & Optional<"name" | "try" | "dump" | "image" | "archive", string> &
  Optional<"rules" | "refresh" | "delete" | "deleteAll" | "markdown" | "json", boolean> &
  Optional<"maxLock" | "timeout", number>;

type Result = readonly [text: string, json: object, exitCode?: number];

export async function copy(options: CopyOptions): Promise<number> {
  refuseMisplacedOptions(options);
  // The other actions need no cleanup, so Ctrl-C ends them at once.
  const result =
    options.try || options.dump
      ? await interruptibly((signal) =>
          run(options, signal).catch((error) => (signal.aborted ? Number(signal.reason) : Promise.reject(error))),
        )
      : await run(options, new AbortController().signal);
  if (typeof result === "number") return result;
  const [text, json, exitCode = 0] = result;
  writeStdout(`${options.json ? JSON.stringify(json, null, 2) : text}\n`);
  return exitCode;
}

function refuseMisplacedOptions(options: CopyOptions): void {
  const { name, rules, refresh, deleteAll, dump, maxLock, timeout, image, archive, markdown } = options;
  // An empty variable in a workflow must not run a pull request's code on this machine.
  if ([options.try, image, archive, dump].includes("")) throw new UserError("An option must not be empty.");
  if (!name && (options.try || options.delete)) throw new UserError("Which copy? Give its name, such as pr-42.");
  if (name && (rules || refresh || deleteAll || dump)) throw new UserError("This option takes no name of a copy.");
  if (!options.try && [maxLock, timeout, image, markdown].some((each) => each !== undefined))
    throw new UserError("--max-lock, --timeout, --image and --markdown need --try.");
  if (archive && !image) throw new UserError("--archive needs --image.");
}

async function run(options: CopyOptions, signal: AbortSignal): Promise<Result> {
  const { stack, name } = options;
  const declared = await loadPlan(stack);
  await prepare({ docker: "answers", cluster: stack, quiet: true });
  if (options.deleteAll) {
    const engines = await findReachableEngines(declared);
    const deleted = (await Promise.all(engines.map((engine) => deleteAllCopies(engine, stack)))).includes(true);
    return [deleted ? "Deleted all copies and their base." : "There is no base.", { deleted }];
  }
  if (!declared.copies) throw new UserError(`${stack} has no copies. Declare \`copies: { rules: copies.yaml }\`.`);
  const plan = { ...declared, copies: declared.copies };
  if (options.rules) {
    const { added, undrafted } = await (await import("../operations/copy/draftRules.ts")).draftRules(plan);
    const file = rulesPath(plan.copies);
    const lines = [
      added > 0 &&
        `Added ${pluralize(added, "rule")} to ${file}. Review them, and then: ${copyCommand(plan)} --refresh`,
      undrafted.length > 0 && `No mask fits these keys. Give each keep or { sql: "…" }: ${undrafted.join(", ")}`,
    ];
    return [lines.filter(Boolean).join("\n") || "No column lacks a rule.", { file, added, undrafted }];
  }
  if (options.refresh) {
    const { time } = await (await import("../operations/copy/refresh.ts")).refreshBase(plan);
    return [describeBase(time), { dataTime: time }];
  }
  if (options.dump) {
    const file = resolve(callerDir("copy"), options.dump);
    await (await import("../operations/copy/dump.ts")).dumpBase(plan, file, signal);
    const load = `pg_restore --no-owner --no-acl -d DATABASE ${options.dump}`;
    return [`Wrote ${file}. To load it, with pg_restore ${versionOf(plan)} or newer: ${load}`, { file }];
  }
  if (name === undefined) return list(plan);
  if (options.try) return tryCommand(plan, name, options, signal);
  if (!options.delete) return provide(plan, name);
  const deleted = await deleteCopy(plan, name);
  return [deleted ? `Deleted the copy ${name}.` : `There is no copy ${name}.`, { deleted }];
}

const describeBase = (time: number) => `The masked base has the data of ${formatMinute(time)}.`;

async function list(plan: PlanWithCopies): Promise<Result> {
  await using store = await openStore(plan);
  const [base, copies] = await Promise.all([store.readBase(), listCopies(plan), store.call("remove_leftovers")]);
  const rows = copies.map(({ name, dataTime, expiresAt }) => [name, formatMinute(dataTime), formatMinute(expiresAt)]);
  const table = rows.length > 0 ? textTable(["copy", "data of", "expires"], rows) : "There are no copies.";
  const text = base ? describeBase(base.time) : `There is no masked base: ${copyCommand(plan)} --refresh`;
  return [`${table}\n${text}`, { base: base && { dataTime: base.time }, copies }];
}

/** Prints only the connection string on stdout, also of a copy that exists already. */
async function provide(plan: PlanWithCopies, name: string): Promise<Result> {
  const create = () => createProgress().step(`Creating the copy ${name}`, () => createCopy(plan, name));
  const copy = (await openCopy(plan, name)) ?? (await create());
  const { dataTime, expiresAt } = copy;
  const age = formatSpan(Date.now() - dataTime);
  say(`${name} has the masked data of ${age} ago, and expires at ${formatMinute(expiresAt)}.`);
  return [connectionStringOf(copy), { name, connectionString: connectionStringOf(copy), dataTime, expiresAt }];
}

async function tryCommand(
  plan: PlanWithCopies,
  name: string,
  options: CopyOptions,
  signal: AbortSignal,
): Promise<Result> {
  const { tryMigration } = await import("../operations/copy/tryMigration.ts");
  const { hasPassed, isProven, renderTrial, renderTrialMarkdown } = await import("../operations/copy/report.ts");
  const { try: command = "", maxLock = 1, timeout = 3600, image, markdown } = options;
  const archive = options.archive && resolve(callerDir("copy"), options.archive);
  if (archive && !statSync(archive, { throwIfNoEntry: false })?.isFile()) throw new UserError(`${archive} is no file.`);
  const trial = await tryMigration(plan, { name, command, maxLock, timeout, image, archive, signal });
  const passed = hasPassed(trial);
  return [
    (markdown ? renderTrialMarkdown : renderTrial)(trial),
    { passed, proven: isProven(trial), ...trial },
    passed ? 0 : 1,
  ];
}
