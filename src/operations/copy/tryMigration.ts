import { join, relative } from "node:path";
import { stripVTControlCharacters } from "node:util";
import type { Client } from "pg";
import { createCopy, type NewCopy } from "../../features/copies/createCopy.ts";
import type { PlanWithCopies } from "../../features/copies/feature.ts";
import { parseRules, type Rules, readRules, rulesPath } from "../../features/copies/rules.ts";
import { connect } from "../../postgres/connections.ts";
import { createProgress, say } from "../../util/progress.ts";
import { callerDir, projectDir } from "../../util/project.ts";
import { planBusiestQueries } from "./busiestQueries.ts";
import { examineLocks, examineOutcome, examineTables, type Finding, finding } from "./findings.ts";
import { examineMaskedReads, readDefinitions } from "./maskedReads.ts";
import { readRelations, sampleUntil } from "./observeCopy.ts";
import { startRowLockProbe } from "./rowLocks.ts";
import { archiveFolder, type CommandOptions, inContainer, onThisMachine, type Runner } from "./runMigration.ts";
import { finishLogging, loggingOptions, startLogging } from "./statementLog.ts";
import { describeStatements, type Statement } from "./statements.ts";

/** `maxLock`: the seconds for which a table may be blocked. `signal`: Ctrl-C. */
export type TryOptions = CommandOptions & Readonly<{ name: string; maxLock: number; signal: AbortSignal }>;

/** What a migration did to a fresh copy. `--json` prints these fields. */
export interface Trial {
  readonly copy: string;
  /** Of the copy's data, in milliseconds since the epoch. */
  readonly dataTime: number;
  readonly seconds: number;
  readonly findings: readonly Finding[];
  readonly statements: readonly Statement[];
  /** The last lines that the command has printed. */
  readonly output: readonly string[];
}

const lost = "the copy has stopped, as it does if less than 15 % of its disk is free, or if it exceeds `copies.memory`";

/** Replaces the copy with a fresh one, and runs a command on it. The copy stays, as the command has left it. */
export async function tryMigration(plan: PlanWithCopies, options: TryOptions): Promise<Trial> {
  const { name, image, archive } = options;
  const progress = createProgress();
  const copy = await progress.step(`Creating the copy ${name}`, () => createCopy(plan, name, loggingOptions));
  const { server, database, base, dataTime } = copy;
  const runner = image
    ? await progress.step(`Preparing a container of ${image}`, () => inContainer(plan, copy, options))
    : onThisMachine(copy, options);
  const rules = (archive && (await readRulesInArchive(plan, copy))) || readRules(plan);
  const compareQueries = await planBusiestQueries(plan, server);
  const client = await connect(server, database);
  await using _session = { [Symbol.asyncDispose]: () => client.end() };
  await client.query("set lock_timeout = '60s'"); // a prepared transaction keeps its locks
  const before = await readRelations(client);
  const definitions = await readDefinitions(client);
  await startLogging(client, database);
  const { samples, failure, seconds, output } = await runAndSample(client, runner, copy, options);
  if (typeof samples === "string")
    return { copy: name, dataTime, seconds, findings: [finding("failed", samples)], statements: [], output };
  // The statistics of a session appear when it ends, and one that is left over would keep its locks.
  await client.query("select pg_terminate_backend(pid, 10000) from pg_stat_activity where usename = $1", [database]);
  const logged = await finishLogging(server, client, database);
  const [statements, after] = [describeStatements(logged, samples, before), await readRelations(client)];
  const findings = [
    ...examineOutcome(failure, statements),
    ...examineLocks(statements, base, options.maxLock),
    ...examineTables(before, after, base, rules),
    ...examineMaskedReads(logged, { base, before, after, definitions }),
    ...(await compareQueries()),
  ];
  return { copy: name, dataTime, seconds, findings, statements, output };
}

/** If the sampling fails, `samples` is the reason. */
async function runAndSample(client: Client, runner: Runner, copy: NewCopy, { timeout, signal }: TryOptions) {
  const output: string[] = [];
  const onLine = (line: string) => {
    const shown = stripVTControlCharacters(line).replaceAll(copy.password, "***");
    say(`| ${shown}`); // with the prefix, GitHub Actions takes no line for a workflow command
    if (output.push(shown.slice(0, 500)) > 20) output.shift();
  };
  await using probe = await startRowLockProbe(copy.server, client, copy.database);
  signal.throwIfAborted();
  const [ended, timedOut, start] = [new AbortController(), AbortSignal.timeout(1000 * timeout), performance.now()];
  const sampling = sampleUntil(client, probe, ended.signal).catch((error) => {
    ended.abort();
    return error.severity === "ERROR" ? `the locks on the copy cannot be observed: ${error.message}` : lost;
  });
  const exitCode = await runner(onLine, AbortSignal.any([signal, timedOut, ended.signal])).finally(() => ended.abort());
  const seconds = Math.round(performance.now() - start) / 1000;
  const failure = timedOut.aborted
    ? `the command was stopped after ${timeout} s; --timeout sets that limit`
    : exitCode !== 0 && `the command ended with exit code ${exitCode}`;
  const samples = await sampling;
  signal.throwIfAborted();
  return { samples, failure, seconds, output };
}

/** A pull request may bring the rules for its new columns. They serve only for the report; a refresh never reads them. */
async function readRulesInArchive(plan: PlanWithCopies, { server }: NewCopy): Promise<Rules | undefined> {
  const path = relative(callerDir("copy"), join(projectDir, rulesPath(plan.copies)));
  const { exitCode, stdout } = await server.exec(["timeout", "5", "head", "-c", "10M", join(archiveFolder, path)]);
  return exitCode === 0 ? parseRules(stdout, `${path} of the archive`) : undefined;
}
