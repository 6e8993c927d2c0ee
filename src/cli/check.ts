import { spawn } from "node:child_process";
import { join } from "node:path";
import { projectDir } from "../util/project.ts";
import { awaitForegroundChild } from "../util/signals.ts";

/** Each check is a script, relative to node_modules, and its arguments. */
const checks = [
  ["typescript/bin/tsc", "--project", "tsconfig.json"],
  ["typescript/bin/tsc", "--project", "src/health/page/browser"],
  ["@biomejs/biome/bin/biome", "check"],
  ["pyright/index.js"],
  ["../tools/ruff.ts"],
  ["vitest/vitest.mjs", "run", "--project=unit", "--project=golden"],
] as const;

/** Checks types, lint and format, and runs the tests that need neither Docker nor Pulumi. Stops at the first failure. */
export async function check(): Promise<number> {
  for (const [script, ...args] of checks) {
    const command = join(projectDir, "node_modules", script);
    const code = await awaitForegroundChild(
      spawn(process.execPath, [command, ...args], { cwd: projectDir, stdio: "inherit" }),
    );
    if (code !== 0) return code;
  }
  return 0;
}
