import packageJson from "../../package.json" with { type: "json" };
import { formatEndpoints } from "../cluster/proxy/connectionString.ts";
import { probeAnyEndpoint } from "../cluster/proxy/endpointProbe.ts";
import { findPingError } from "../docker/clusterContainers.ts";
import { EngineUnreachable } from "../docker/dockerHost.ts";
import { engineAt } from "../docker/engine.ts";
import { recoveryUnknown } from "../health/impact.ts";
import { readStatus, renderStatus, type Status } from "../health/status.ts";
import { clientHost } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { fail } from "../model/finding.ts";
import { isLoopback } from "../model/guarantees.ts";
import { Connections } from "../postgres/connections.ts";
import { loadRunningPlan } from "../reconcile/loadPlan.ts";
import { checkLostVolumes } from "../reconcile/refusals.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStdout } from "../util/output.ts";
import { readPackageStatus } from "./packages.ts";

export interface StatusOptions {
  readonly stack: string;
  readonly json?: boolean;
}

const exitCodes = { healthy: 0, degraded: 1, down: 2 };

/** Prints the cluster's state, without Pulumi and without changing anything. Exit code: 0 healthy, 1 degraded, 2 down. */
export async function status({ stack, json }: StatusOptions): Promise<number> {
  const plan = await loadRunningPlan(stack);
  const current = await readCurrentStatus(plan);
  writeStdout(`${json ? JSON.stringify(current, null, 2) : renderStatus(current)}\n`);
  return exitCodes[current.health];
}

async function readCurrentStatus(plan: ClusterPlan): Promise<Status> {
  try {
    await prepare({ docker: "answers", cluster: plan.stack });
  } catch (error) {
    if (!(error instanceof EngineUnreachable)) throw error;
    return statusWithoutEngine(plan, error.message);
  }
  await using connections = new Connections();
  const current = await readStatus(plan, connections, readPackageStatus(plan, { queryApt: false }));
  const isAbsent = current.members.every(({ state }) => state === "absent");
  const lost = isAbsent && (await checkLostVolumes(undefined, plan));
  if (!lost) return current;
  const reason = lost.replaceAll("\n", "\n  ");
  return { ...current, down: [reason], clients: `Clients cannot write. ${reason}` };
}

/** A cluster may keep running while its Docker Engine is down. The only check left is whether clients can reach the primary. */
async function statusWithoutEngine(plan: ClusterPlan, engineError: string): Promise<Status> {
  const { stack, mode, publishAddress, port } = plan;
  const common = { stack, mode, version: packageJson.version, members: [], backups: [], recovery: recoveryUnknown };
  const isLocalEngine = !process.env.DOCKER_HOST || process.env.DOCKER_HOST.startsWith("unix:");
  // If the Engine is remote, a loopback port on this machine may belong to another cluster.
  const canProbe =
    (isLocalEngine || !isLoopback(clientHost(publishAddress))) && (await findPingError(engineAt())) !== undefined;
  const probe = canProbe ? await probeAnyEndpoint(plan, port) : undefined;
  if (probe === undefined || "noAnswer" in probe)
    return {
      ...common,
      health: "down",
      down: [engineError],
      clients: probe
        ? `Clients cannot connect. ${engineError}`
        : `Whether clients can write is unknown. ${engineError}`,
      faults: [],
    };
  const detail = `clients can connect at ${formatEndpoints(plan, port)}, but nothing else could be checked: ${engineError}`;
  const remedy =
    "start the Docker Engine: until then, the cluster can't be inspected, and containers that exit are not restarted";
  return {
    ...common,
    health: "degraded",
    clients: "Clients can connect",
    down: [],
    faults: [fail("host", detail, remedy)],
  };
}
