import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { type Guards, pass, refuse, type TargetContext, type Verdict } from "../../cluster/guard.ts";
import type { Changes } from "../../model/change.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { commandLine } from "../../util/commandLine.ts";
import { projectDir } from "../../util/project.ts";
import { dayMs, formatAgo } from "../../util/units.ts";
import { readBackups } from "./readBackups.ts";

/** Starts the first line of a stack file whose restore has not finished. The command that resumes the restore comes next. */
export const pendingRestoreMarker = "# To be restored: ";

export const backupGuards: Guards = {
  target: [
    { subject: "whether a restore is unfinished", check: checkPendingRestore },
    { subject: "which host has the backups", check: warnOfDefaultHost },
  ],
};

/** A host without a node is often a small one, which is only meant to vote in etcd. */
function warnOfDefaultHost({ spec: { backups, nodes } }: TargetContext): Verdict {
  if (!backups?.isHostDefault || nodes.some(({ host }) => host === backups.host)) return pass();
  return pass([
    `The backup container is on host ${backups.host}, because that is the last of \`hosts\`. This host has no node, but needs the disk and the memory to restore the database after each backup. To choose a host, or to confirm this one, set \`backups.host\`.`,
  ]);
}

/** Refuses a stack that is still waiting for its restore, because `up` would create an empty database. */
async function checkPendingRestore({ plan: { stack } }: TargetContext): Promise<Verdict> {
  const file = stackConfigPath(stack);
  if (!existsSync(join(projectDir, file))) return pass(); // a cluster in a user's Pulumi program has no stack file
  const [firstLine] = (await readFile(join(projectDir, file), "utf8")).split("\n");
  if (!firstLine!.startsWith(pendingRestoreMarker)) return pass();
  return refuse(
    `Stack ${stack} is waiting for its restore to finish: ${firstLine!.slice(pendingRestoreMarker.length)}. To start with an empty database instead, remove the first line of ${file}.`,
  );
}

/** Returns a warning if an edit replaces or removes nodes, and some scope has had no successful restore test for a day. */
export async function warnOfUntestedBackups(plan: ClusterPlan, { list }: Changes): Promise<string[]> {
  const [risk] = list.filter(({ cost }) => cost === "remove" || cost === "replace");
  if (risk === undefined || !plan.backups) return [];
  const scopes = await readBackups(plan).catch((error: Error) => error.message);
  if (typeof scopes === "string")
    return [`This edit replaces or removes nodes, and the backups can't be read: ${scopes}`];
  const testedAt = Math.min(...scopes.map(({ backups }) => Math.max(0, ...backups.map(({ proof }) => proof?.at ?? 0))));
  if (Date.now() - testedAt < dayMs) return [];
  const reason =
    testedAt === 0
      ? "no backup has passed a restore test yet"
      : `the last successful restore test was ${formatAgo(Date.now(), new Date(testedAt).toISOString())}`;
  return [
    `This edit replaces or removes nodes, and ${reason}. To take and test a backup first: ${commandLine("backup")} --stack ${plan.stack}`,
  ];
}
