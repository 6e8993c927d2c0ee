import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { say } from "../../src/util/progress.ts";
import { UserError } from "../../src/util/userError.ts";
import { changedSince, selectByChanges } from "./changes.ts";
import { readDurations, recordDurations } from "./durations.ts";
import { containerTests } from "./features.ts";
import { type Options, readOptions } from "./options.ts";
import { closingLine, type Results, unexpectedSkips } from "./results.ts";
import { shardsOf } from "./shards.ts";

// `npm test` and `npm run test:all`: chooses test files, runs vitest, and ends with one line of counts.

const withoutDocker = ["--project=unit", "--project=golden"];

/** Vitest's arguments that select the tests; undefined if there is none to run. */
function selection({ all, shard, changed }: Options): readonly string[] | undefined {
  if (shard === undefined && changed === undefined) return all ? [] : [...withoutDocker, "--project=smoke"];
  let files = containerTests();
  if (changed !== undefined) {
    const { selected, shared } = selectByChanges(changedSince(changed), files);
    if (shared.length > 0)
      say(
        `Changed, and shared by all features: ${shared.join(", ")}. These select the smoke tests, and the features that import them.`,
      );
    files = selected;
  }
  if (shard !== undefined) files = shardsOf(files, readDurations(), shard.count)[shard.number - 1]!;
  say(files.length > 0 ? `Selected:\n  ${files.join("\n  ")}` : "No test on containers is selected.");
  return files.length > 0 ? files : undefined;
}

async function main(options: Options): Promise<number> {
  const selected = selection(options);
  if (selected === undefined) return 0;
  using folder = mkdtempDisposableSync(join(tmpdir(), "postgres-cluster-test-"));
  const resultFile = join(folder.path, "results.json");
  const reporter = options.forVitest.some((each) => each.startsWith("--reporter")) ? [] : ["--reporter=default"];
  const args = [...reporter, "--reporter=json", `--outputFile.json=${resultFile}`, ...selected, ...options.forVitest];
  const vitest = spawn(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...args], { stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => vitest.kill(signal));
  const exitCode: number = (await once(vitest, "exit"))[0] ?? 130;
  if (!existsSync(resultFile)) {
    say("vitest ended without results, so no test counts as passed.");
    return exitCode || 1;
  }
  const results: Results = JSON.parse(readFileSync(resultFile, "utf8"));
  if (options.record) recordDurations(results);
  const skipped = options.filtersByName ? [] : unexpectedSkips(results);
  for (const test of skipped) say(`Skipped, and not listed in tests/runner/results.ts: ${test}`);
  process.stdout.write(`${closingLine(results, exitCode)}\n`);
  return exitCode || (skipped.length > 0 ? 1 : 0);
}

try {
  process.exitCode = await main(readOptions(process.argv.slice(2)));
} catch (error) {
  if (!(error instanceof UserError)) throw error;
  say(error.message);
  process.exitCode = 2;
}
