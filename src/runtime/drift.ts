import { setTimeout as delay } from "node:timers/promises";
import { reconcileCpuLimit } from "../cluster/nodes/cpuLimit.ts";
import type { Repair } from "../cluster/runtimeFeature.ts";
import { containerOf } from "../docker/clusterContainers.ts";
import { ignoreUnreachableHost } from "../docker/container.ts";
import type { ClusterPlan, ScopePlan } from "../model/clusterPlan.ts";
import type { Finding } from "../model/finding.ts";
import { type Evidence, type GatherOptions, type NoAnswer, noAnswer, writableNodes } from "../observe/evidence.ts";
import type { Connections } from "../postgres/connections.ts";
import { reconcilePrimary } from "./reconcilePrimary.ts";

/** Finds what `up` would repair on a scope's primary, by a dry run of the same code. */
export async function findDrift(
  plan: ClusterPlan,
  scope: ScopePlan,
  servers: Evidence["servers"],
  connections: Connections,
  secrets: GatherOptions["secrets"],
): Promise<readonly (string | Finding)[] | NoAnswer> {
  const [primary] = writableNodes({ servers }, scope);
  if (primary === undefined) return [];
  const drift: (string | Finding)[] = [];
  const record: Repair = async (description, _work, fault) => void drift.push(fault ?? description);
  const dryRun = Promise.all([
    reconcilePrimary(plan, scope, containerOf(plan, primary), connections, secrets, record),
    ...plan.nodes
      .filter((node) => node.scope === scope.name)
      .map((node) => reconcileCpuLimit(containerOf(plan, node.name), node, record).catch(ignoreUnreachableHost)),
  ]);
  // The server may be frozen, or a catalogue locked.
  const seconds = 20 + 2 * plan.databases.length;
  const timeout = delay(1000 * seconds, { noAnswer: `timed out after ${seconds} s` }, { ref: false });
  return Promise.race([dryRun.then(() => drift, noAnswer), timeout]);
}
