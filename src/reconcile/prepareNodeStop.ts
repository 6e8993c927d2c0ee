import { readCloneProgress, withoutRate } from "../cluster/nodes/awaitMembers.ts";
import { awaitQuorumStandby, membersSeenBy, switchOver } from "../cluster/nodes/switchover.ts";
import { containerOf } from "../docker/clusterContainers.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { isRunningPrimary, isServing, parseStreamingStandbys, requestPatroni } from "../postgres/patroni.ts";
import { RecoveryWatch } from "../postgres/recoveryWatch.ts";
import { commandLine } from "../util/commandLine.ts";
import { until, untilOrTimeout } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { type DeployedContainer, stopDeployed } from "./deployedContainers.ts";
import { mayBePrimary } from "./losses.ts";

interface Update {
  readonly plan: ClusterPlan;
  readonly deployed: readonly DeployedContainer[];
  readonly say: (line: string) => void;
}

const stallTimeoutMs = 120_000;

/**
 * The gate of a rolling update: waits until enough of the `others` stream to carry the cluster without `node`, and makes sure
 * that no removed node takes over. A cluster without a primary is not waited for: new containers may be its repair.
 */
export async function prepareNodeStop(
  update: Update,
  node: DeployedContainer,
  others: readonly string[],
): Promise<void> {
  const { plan, deployed, say } = update;
  const findLeader = async () => (await membersSeenBy(node.container)).find(({ role }) => role.endsWith("leader"));
  const leader = await untilOrTimeout(findLeader, { timeout: 10_000, interval: 250 }); // an election may be under way
  const isPrimary = leader ? leader.name === node.name && leader.role === "leader" : await mayBePrimary(node.container);
  if (!isPrimary && leader?.role !== "leader") return;
  const standbys = others.filter((name) => name !== leader?.name);
  const needed = Math.min(standbys.length, (plan.synchronous?.number ?? 0) + (isPrimary ? 1 : 0));
  const [successor] = await awaitStandbys(update, node, standbys, needed);
  if (!isPrimary) return;

  const members = (await membersSeenBy(node.container)).map(({ name }) => name);
  const removed = deployed.filter(
    ({ name }) => members.includes(name) && !plan.nodes.some((each) => each.name === name),
  );
  if (removed.length === 0) return successor ? awaitQuorumStandby(node.container, successor) : undefined;
  if (successor) return say(`${await switchOver(node.container, node.name, successor, say)} is now the primary`);
  for (const each of removed) {
    say(`removing ${each.name}: stopping it now, so that it does not take over from ${node.name}`);
    await stopDeployed(each);
  }
}

/** Returns those of `standbys` that stream, once there are `needed` of them. */
async function awaitStandbys(
  { plan, say }: Update,
  node: DeployedContainer,
  standbys: readonly string[],
  needed: number,
): Promise<string[]> {
  const recovery = new RecoveryWatch();
  let state = "";
  const findStreaming = async () => {
    const members = await membersSeenBy(node.container);
    // A primary knows better than etcd, which still lists a stopped standby for some seconds.
    const isPrimary = members.find(isRunningPrimary)?.name === node.name;
    const connected = isPrimary
      ? parseStreamingStandbys(await requestPatroni(node.container, "GET", "/health"))
      : standbys;
    const streaming = standbys.filter(
      (name) => connected.includes(name) && members.some((each) => each.name === name && isServing(each)),
    );
    if (streaming.length >= needed) return streaming;

    const late = standbys.filter((name) => !streaming.includes(name));
    await recovery.poll(late.map((name) => containerOf(plan, name)));
    const states = late.map(async (name) => {
      const { state = "starting" } = members.find((each) => each.name === name) ?? {};
      return `${name} (${state === "creating replica" ? withoutRate(await readCloneProgress(containerOf(plan, name))) : state})`;
    });
    const current = (await Promise.all(states)).join(", ");
    if (current !== state) say(`${node.name} is replaced once enough standbys stream; waiting for ${current}`);
    state = current;
    return undefined;
  };
  const onTimeout = () =>
    new UserError(`${node.name} was not replaced, because too few standbys stream from the primary: no progress for ${stallTimeoutMs / 1000} s on ${state}.
\`${commandLine("status")} --stack ${plan.stack}\` shows the cause. Repair those nodes or remove them from \`nodes\`, and run \`up\` again.`);
  // A failing clone's error differs on each attempt.
  const progress = () => `${state.replaceAll(/: .*?; tries again after/gs, "")} ${recovery.progress}`;
  return until(findStreaming, { timeout: stallTimeoutMs, interval: 500, progress, onTimeout });
}
