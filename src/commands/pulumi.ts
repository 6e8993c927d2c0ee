import { spawn } from "node:child_process";
import type { Prepared } from "../toolchain/prepare.ts";
import { inCharge } from "./signals.ts";

/** Runs the Pulumi CLI on the user's terminal; returns its exit code (130 after Ctrl-C). */
export async function runPulumi(prepared: Prepared, args: readonly string[]): Promise<number> {
  const { pulumi, project } = prepared;
  if (pulumi === undefined) throw new Error("runPulumi needs prepare({ pulumi: true })");
  // Without a terminal, Pulumi would put a line of dots between any two events.
  const quiet = !process.stdout.isTTY && ["up", "destroy"].includes(args[0]!) ? ["--suppress-progress"] : [];
  return inCharge(spawn(pulumi.cli, [...args, ...quiet], { cwd: project, env: process.env, stdio: "inherit" }));
}

/** Whether Pulumi can prompt the user. */
export const isInteractive = (): boolean => process.stdin.isTTY === true && process.stdout.isTTY === true;
