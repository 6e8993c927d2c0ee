import { spawn } from "node:child_process";
import { syncFile } from "../util/replaceFile.ts";
import { awaitForegroundChild } from "../util/signals.ts";
import { runCommand } from "../util/subprocess.ts";
import { stackStateFile } from "./backend.ts";
import type { Prepared } from "./prepared.ts";
import type { ProgramVariables } from "./programVariables.ts";

/** Runs the Pulumi CLI on the user's terminal; returns its exit code (130 after Ctrl-C). */
export async function runPulumi(
  prepared: Prepared,
  args: readonly string[],
  variables: ProgramVariables = {},
): Promise<number> {
  const { pulumi, project } = prepared;
  if (pulumi === undefined) throw new Error("runPulumi needs prepare({ pulumi: true })");
  // Without a terminal, Pulumi would put a line of dots between any two events.
  const quiet = !process.stdout.isTTY && ["up", "destroy"].includes(args[0]!) ? ["--suppress-progress"] : [];
  const code = await awaitForegroundChild(
    spawn(pulumi.cli, [...args, ...quiet], { cwd: project, env: { ...process.env, ...variables }, stdio: "inherit" }),
  );
  // Pulumi does not sync its state, which has the only copy of the passwords and of the CA's key.
  const state = stackStateFile(prepared.backend, args[args.indexOf("--stack") + 1]!);
  if (state) syncFile(state);
  return code;
}

/** Runs the Pulumi CLI without a terminal; returns its stdout. Throws CommandError. */
export function capturePulumi(
  { pulumi, project }: Prepared,
  args: readonly string[],
  input?: string,
  variables: ProgramVariables = {},
): Promise<string> {
  if (pulumi === undefined) throw new Error(`pulumi ${args.join(" ")} needs prepare({ pulumi: true })`);
  return runCommand(pulumi.cli, args, {
    cwd: project,
    env: { ...process.env, ...variables },
    ...(input !== undefined && { input }),
  });
}
