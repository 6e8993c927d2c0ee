import { beforeEach } from "vitest";
import { collectLogs, forgetKeptLogs } from "../support/clusterLogs.ts";

beforeEach(({ task, onTestFailed }) => {
  forgetKeptLogs();
  onTestFailed(async () => {
    const logs = await collectLogs();
    if (logs) process.stderr.write(`Container logs of the failed test "${task.name}":\n${logs}\n`);
  });
});
