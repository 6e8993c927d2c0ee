import { availableParallelism } from "node:os";
import { defineConfig } from "vitest/config";
import { LongestFirst } from "./tests/runner/sequencer.ts";

const minute = 60_000;
const setupFiles = ["tests/runner/isolate.ts"];

/** Without Docker. Some start a process, which can be slow on a busy machine. Files share what is loaded: starting takes longest. */
const pure = (name: string) => ({
  test: { name, include: [`tests/${name}/**/*.test.ts`], setupFiles, testTimeout: minute, isolate: false },
});

/** With real Docker and real Pulumi, each file on a cluster of its own. */
const onContainers = (name: string) => ({
  test: {
    name,
    include: [`tests/${name}/**/*.test.ts`],
    setupFiles: [...setupFiles, "tests/runner/printLogs.ts"],
    env: { TEST_USES_DOCKER: "1" },
    // Some restore a cluster five times, on a machine that has other things to do.
    testTimeout: 20 * minute,
    hookTimeout: 10 * minute,
    expect: { poll: { interval: 500 } },
    // With three files on two cores, little time is saved, and pauses that tests rule out become real.
    maxWorkers: Math.max(2, availableParallelism()),
    sequence: { groupOrder: 1 },
  },
});

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: [pure("unit"), pure("golden"), onContainers("smoke"), onContainers("e2e")],
  },
});
