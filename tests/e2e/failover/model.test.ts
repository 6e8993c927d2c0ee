import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { projectDir } from "../../../src/util/project.ts";
import { pythonEnv } from "../../unit/image/sources.ts";

/** Model checking of the rules that decide which node, and which site, may write. Needs no Docker, but minutes. */

const run = promisify(execFile);

test.each([
  ["three nodes", "fast_failover_model.py", 3],
  ["two sites", "site_model.py", 6],
])("no order of events on %s causes a fault, and removing any safeguard causes one", async (_, file, safeguards) => {
  const search = join(projectDir, "tests/unit/image", file);
  const { stdout } = await run("python3", [search], { env: pythonEnv });
  const lines = stdout.trim().split("\n");
  const [complete, without] = [
    lines.filter((line) => !line.startsWith("without")),
    lines.filter((line) => line.startsWith("without")),
  ];
  expect(complete.length).toBe(2);
  for (const line of complete) expect(line).toMatch(/ states, no fault$/);
  expect(without.length).toBe(safeguards);
  for (const line of without) expect(line).not.toContain("no fault");
});
