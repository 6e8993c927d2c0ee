import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Container } from "../../docker/container.ts";
import { type ClusterSpec, stackConfigPath } from "../../model/clusterSpec.ts";
import { otherVersionOf } from "../../model/postgres/versions.ts";
import { loadSpecFromFile } from "../../plan/stackFile/fromFile.ts";
import { projectDir } from "../../util/project.ts";
import { pendingRestoreLine } from "./restoredStack.ts";
import { restorePaths } from "./restoreJob.ts";

/**
 * The state of the stack that a restore goes into. No phase is stored: it follows from the stack's file and its data volumes.
 *
 * - `undeclared`: there is no stack file.
 * - `awaitingData`: the stack file is marked as waiting for this restore. `up` refuses such a stack.
 * - `awaitingOtherVersion`: the same, but an earlier attempt wrote the file for another PostgreSQL version.
 * - `hasData`: the stack file is still marked, but the data volume already holds a database.
 * - `established`: an ordinary stack. An in-place restore has no phases of its own: it restores beside the current data, and then swaps
 *   the two in one step. So an interruption leaves an ordinary stack, with either the old data or the restored data.
 * - `upgrading`: the stack has nodes of two PostgreSQL versions.
 */
export type Phase = "undeclared" | "awaitingData" | "awaitingOtherVersion" | "hasData" | "established" | "upgrading";

/** `--as NEW` or `--in-place`. */
export type Action = "asNew" | "inPlace";

export type Step =
  | "writeStackFile"
  | "restoreData"
  | "restoreAndSwap"
  | "refuseNameTaken"
  | "refuseExistingData"
  | "refuseUpgrading";

/** Has every phase that `readPhase` can return for the action. */
const transitions: Readonly<Record<Action, Readonly<Partial<Record<Phase, Step>>>>> = {
  asNew: {
    undeclared: "writeStackFile",
    awaitingOtherVersion: "writeStackFile",
    awaitingData: "restoreData",
    hasData: "refuseExistingData",
    established: "refuseNameTaken",
  },
  inPlace: {
    established: "restoreAndSwap",
    upgrading: "refuseUpgrading",
  },
};

export const nextStep = (phase: Phase, action: Action): Step => transitions[action][phase]!;

export interface Destination {
  /** The stack whose backups are restored. */
  readonly source: ClusterSpec;
  /** The name of the new stack; undefined for an in-place restore. */
  readonly as?: string | undefined;
  readonly local?: boolean | undefined;
  /** A job container with a data volume of the new stack. One can only start once the stack is declared and has its image. */
  readonly volumeJob?: Pick<Container, "exec">;
}

export async function readPhase({ source, as, local, volumeJob }: Destination, directory = projectDir): Promise<Phase> {
  if (!as) return otherVersionOf(source) ? "upgrading" : "established";
  if (volumeJob)
    return (await volumeJob.exec(["test", "-e", restorePaths.data])).exitCode === 0 ? "hasData" : "awaitingData";
  const file = join(directory, stackConfigPath(as));
  if (!existsSync(file)) return "undeclared";
  if (!readFileSync(file, "utf8").includes(pendingRestoreLine(source.stack, as, local))) return "established";
  const { postgres } = await loadSpecFromFile(directory, as);
  return postgres === source.postgres ? "awaitingData" : "awaitingOtherVersion";
}
