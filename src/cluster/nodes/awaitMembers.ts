import { containerOf } from "../../docker/clusterContainers.ts";
import { type Container, ignoreNotRunning } from "../../docker/container.ts";
import { describeInodeShortage, isNearlyFull, readDiskSpace } from "../../docker/diskSpace.ts";
import { describeContainerFailure } from "../../docker/logErrors.ts";
import { Shell } from "../../docker/shell.ts";
import { type ClusterPlan, containersWithRole, repositoryContainers } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { readServerState } from "../../observe/server.ts";
import { Connections } from "../../postgres/connections.ts";
import {
  endMaintenance,
  isDamaged,
  isRunningPrimary,
  isServing,
  type Member,
  type Patroni,
} from "../../postgres/patroni.ts";
import { RecoveryWatch } from "../../postgres/recoveryWatch.ts";
import { say } from "../../util/progress.ts";
import { formatBytes } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { describeDataVolume, readDataVolume } from "./dataVolumeState.ts";
import { describeMisplacedMembers } from "./misplacedMembers.ts";
import { describeOutdated, findOutdated, mayNotLead, type OutdatedNode, outdatedRemedy } from "./outdatedData.ts";
import { describePendingPromotion } from "./promotion.ts";
import { readRecloneAdvice } from "./reclone.ts";
import { switchOver } from "./switchover.ts";
import { explainLoss } from "./volumes.ts";

/** The cluster counts as stalled after this long without progress on any member. */
const stallTimeoutMs = 120_000;

/**
 * Waits until the cluster has a primary and every declared node streams from it, and returns the primary's name.
 * Meanwhile prints each node's state and clone progress. Throws a UserError with the logs of the nodes that do not come
 * up.
 */
export async function awaitMembers(plan: ClusterPlan, patroni: Patroni): Promise<string> {
  const statusLines = new Map<string, string>();
  const seenLines = new Set<string>();
  const report = (node: string, status: string) => {
    const line = `${node}: ${status}`;
    if (statusLines.get(node) !== line) say(line);
    statusLines.set(node, line);
    // A failing clone's error may differ on each attempt, for example by a pid; that must not count as progress.
    seenLines.add(withoutRate(line).replace(/: .*; tries again after (\d+ s)$/s, ": $1"));
  };
  /** The nodes that do not stream from the primary yet, and the lowest value so far of their largest lag. */
  let behind: readonly string[] = [];
  let smallestLagBytes = Number.POSITIVE_INFINITY;
  const recovery = new RecoveryWatch();
  const failIfRecloned = countClones();
  return until(
    async () => {
      const members = (await patroni.members()) ?? [];
      const primary = members.find((each) => isRunningPrimary(each) && patroni.scope.nodes.includes(each.name));
      for (const member of members) {
        const { name, state, tags } = member;
        failIfRecloned(member);
        if (state === "creating replica") {
          const progress = await readCloneProgress(patroni.container(name));
          // An error that was already there at the first poll may have been fixed since.
          if (statusLines.has(name) && statusLines.get(name) !== `${name}: ${progress}`)
            failWithoutFreeSlot(name, progress);
          report(name, progress);
        } else if (tags?.waits_for) report(name, `waiting for ${tags.waits_for}`);
        else if (isDamaged(member)) report(name, "its WAL is damaged; waiting for it to be cloned again");
        else if (behind.includes(name) && state === "streaming") report(name, "catching up with the primary");
        else report(name, isRunningPrimary(member) ? "running as primary" : state);
      }
      // The container may only just have started, with Patroni still in maintenance mode.
      const stopped = members.find(({ name, state }) => state === "stopped" && patroni.scope.nodes.includes(name));
      if (stopped) await endMaintenance(patroni.container(stopped.name), (line) => report(patroni.scope.name, line));
      if (members.length > 0 && members.every(({ state }) => state === "stopped"))
        await reinitialiseIfEmpty(plan, patroni);
      await failOnFullDisk(patroni, members);
      await failIfAllOutdated(plan, patroni, members);
      const missing = patroni.scope.nodes.filter(
        (node) => !members.some((each) => each.name === node && isServing(each)),
      );
      const lagging = primary === undefined ? patroni.scope.nodes : missing.length > 0 ? missing : behind;
      await recovery.poll(lagging.map((node) => patroni.container(node)));
      if (primary === undefined) await switchFromRemovedNode(plan, patroni, members);
      if (primary === undefined || missing.length > 0) return undefined;
      // For a few seconds, Patroni may still list a node's previous container, and a standby may still stream from the
      // previous primary.
      const health = await Promise.all(patroni.scope.nodes.map((node) => patroni.request(node, "GET", "/health")));
      if (!health.every((answer) => answer?.status === 200)) return undefined;
      // Patroni lists a node as the leader before its promotion has ended. `/health` reports the server's own role.
      if (JSON.parse(health[patroni.scope.nodes.indexOf(primary.name)]!.body).role === "replica") {
        behind = [primary.name];
        return undefined;
      }
      const streaming = await patroni.streamingStandbys(primary.name);
      behind = patroni.scope.nodes.filter((node) => node !== primary.name && !streaming.includes(node));
      const lags = members.map(({ name, lag }) => (behind.includes(name) && typeof lag === "number" ? lag : 0));
      smallestLagBytes = Math.min(smallestLagBytes, Math.max(...lags));
      return behind.length === 0 ? primary.name : undefined;
    },
    {
      timeout: stallTimeoutMs,
      interval: 250,
      progress: () => `${seenLines.size} ${smallestLagBytes} ${recovery.progress}`,
      onTimeout: () => explainStall(plan, patroni, statusLines, behind),
    },
  );
}

/** A clone that starts again has another rate at the same percentage. */
export const withoutRate = (progress: string): string => progress.replace(/ % of .*/, " %");

/** Returns a function that throws a UserError once a standby has needed another clone for the third time. */
export function countClones(): (member: Pick<Member, "name" | "state">) => void {
  const started = new Set<string>();
  const clones = new Map<string, number>();
  return ({ name, state }) => {
    if (state === "starting" || state === "running") started.add(name);
    if (state !== "creating replica" || !started.delete(name)) return;
    clones.set(name, (clones.get(name) ?? 0) + 1);
    if (clones.get(name)! < 3) return;
    throw new UserError(`${name} had to be cloned three times: the primary removes WAL before ${name} has received it.
What to do: free space on the primary's disk, or raise \`max_slot_wal_keep_size\` in \`parameters\`; then run \`up\` again.`);
  };
}

/**
 * Switches over if a node that is being removed has become the primary again, as it can if a remaining node
 * fails meanwhile. The proxy routes no client to it, so this does not wait for new nodes.
 */
async function switchFromRemovedNode(plan: ClusterPlan, { scope }: Patroni, members: readonly Member[]): Promise<void> {
  const removed = members.find(isRunningPrimary)?.name;
  const candidate = members.find(({ name, state, role }) => {
    const isPromotable = plan.mode !== "quorum" || role !== "replica";
    return state === "streaming" && isPromotable && scope.nodes.includes(name);
  });
  const container = removed && containerOf(plan, removed);
  // With several hosts, the node may be unreachable.
  if (!container || !candidate || !(await container.inspect())?.State.Running) return;
  say(`removing ${removed}: ${await switchOver(container, removed, candidate.name, say)} is now the primary`);
}

/**
 * The progress of a node's clone. The node may have stopped, or not have begun yet. Throws a UserError if the clone
 * cannot start for lack of disk space, which the images of earlier releases call "no room".
 */
export async function readCloneProgress(node: Container): Promise<string> {
  const progress = await Shell.in(node).run(`cat ${paths.socketDirectory}/clone`).catch(ignoreNotRunning);
  if (progress && /^no (disk space|room)/.test(progress.stdout)) {
    throw new UserError(
      `${node.name}: ${progress.stdout}.\nFree disk space, or remove the node from \`nodes\`; then run \`up\` again.`,
    );
  }
  return progress?.stdout || "creating replica";
}

/** PostgreSQL's hint to raise the limit does not help by itself: parameters are applied only once all nodes are streaming. */
function failWithoutFreeSlot(node: string, progress: string): void {
  if (!progress.includes("all replication slots are in use")) return;
  throw new UserError(`${node} cannot be cloned: all replication slots on the primary are in use.
Drop an unused slot (\`verify\` lists them), and run \`up\` again. Or remove ${node} from \`nodes\`, raise \`max_replication_slots\` in \`parameters\`, run \`up\`, and then add it again.`);
}

/**
 * Patroni never initialises a cluster twice. If all nodes have lost their data, this reinitialises a subscriber; for
 * any other scope it throws a UserError, because the user must decide.
 */
async function reinitialiseIfEmpty(plan: ClusterPlan, patroni: Patroni): Promise<void> {
  const { logical } = plan;
  const { scope } = patroni;
  const first = patroni.container(scope.nodes[0]!);
  // The dynamic configuration exists in etcd only once the cluster has been initialised.
  if ((await patroni.requestAny("GET", "/config"))?.status !== 200) return;
  const containers = scope.nodes.map((node) => patroni.container(node));
  const results = await Promise.all(containers.map((each) => each.exec(["test", "-e", paths.data])));
  if (results.some(({ exitCode }) => exitCode === 0)) return;
  // `test` also fails in a folder that it may not enter, and a container does not see a disk that was mounted later.
  const volumes = await Promise.all(containers.map((each) => readDataVolume(plan.stack, each)));
  const doubts = volumes.flatMap((volume, index) =>
    volume?.state === "empty"
      ? []
      : `${scope.nodes[index]}: ${volume ? describeDataVolume(volume) : "it has stopped"}.`,
  );
  if (volumes.some((volume) => volume?.state === "present")) return;
  if (doubts.length > 0)
    throw new UserError([...doubts, "Check that the nodes' disks are mounted, and run `up` again."].join("\n"));
  if (!logical || scope.name === logical.publisher) {
    throw new UserError(explainLoss(plan, true));
  }
  say(`${scope.name}: the data is gone; reinitialising the subscriber`);
  for (const name of repositoryContainers(plan)) {
    const container = containerOf(plan, name);
    // The backup container's state refers to the lost data.
    await container.handle.restart();
    await container.run(["backup", "renew", scope.stanza]);
  }
  await first.run(["patronictl", "remove", scope.name], `${scope.name}\nYes I am aware\n`);
}

async function failIfAllOutdated(plan: ClusterPlan, patroni: Patroni, members: readonly Member[]): Promise<void> {
  const { nodes } = patroni.scope;
  if (findOutdated(members).filter(mayNotLead).length < Math.max(nodes.length, members.length)) return;
  // etcd may still have what a node reported before its restart.
  const reports = nodes.map(async (name) => {
    const response = await patroni.request(name, "GET", "/patroni");
    return { name, tags: response?.status === 200 ? JSON.parse(response.body).tags : undefined };
  });
  const outdated = findOutdated(await Promise.all(reports)).filter(mayNotLead);
  if (outdated.length === nodes.length) throw new UserError(explainOutdated(plan, outdated));
}

const explainOutdated = (plan: ClusterPlan, nodes: readonly OutdatedNode[]): string =>
  `There is no primary: ${describeOutdated(nodes)}.\nWhat to do: ${outdatedRemedy(plan, nodes)}`;

/** Explains what is wrong with the nodes' volumes. `clonable`: the nodes whose volume is known to be usable. */
async function examineVolumes(plan: ClusterPlan, patroni: Patroni, nodes: readonly string[]) {
  const faults: string[] = [];
  const clonable: string[] = [];
  for (const node of nodes) {
    const container = patroni.container(node);
    const volume = await readDataVolume(plan.stack, container);
    if (volume === undefined || volume.state === "empty") continue;
    if (volume.state !== "present") faults.push(`${node}: ${describeDataVolume(volume)}.`);
    else if (await readDiskSpace(container, paths.dataVolume)) clonable.push(node);
  }
  return { faults, clonable };
}

/** On a full disk, a server starts and crashes repeatedly, which would look like progress. */
async function failOnFullDisk(patroni: Patroni, members: readonly Member[]): Promise<void> {
  const crashed = members
    .filter(({ state }) => state === "crashed" || state === "start failed")
    .map(({ name }) => name);
  const disks = await describeFullDisks(patroni, crashed);
  if (disks.length > 0) throw new UserError([...disks, "Free disk space, and run `up` again."].join("\n"));
}

async function describeFullDisks(patroni: Patroni, nodes: readonly string[]): Promise<string[]> {
  const spaces = await Promise.all(nodes.map((node) => readDiskSpace(patroni.container(node), paths.dataVolume)));
  return nodes.flatMap((node, index) => {
    const space = spaces[index];
    return space && isNearlyFull(space)
      ? [`The disk of ${node} is full: ${formatBytes(space.free)} are free${describeInodeShortage(space)}.`]
      : [];
  });
}

/** Explains a stall: full disks, the arbiters' logs if Patroni responds on no node, and the logs of the failing nodes. */
async function explainStall(
  plan: ClusterPlan,
  patroni: Patroni,
  statusLines: ReadonlyMap<string, string>,
  behind: readonly string[],
): Promise<UserError> {
  const members = await patroni.members();
  const misplaced = describeMisplacedMembers(plan, members);
  if (misplaced.length > 0) return new UserError(misplaced.join("\n"));
  const healthy = members?.filter((each) => isServing(each) && !behind.includes(each.name)).map(({ name }) => name);
  const failing = patroni.scope.nodes.filter((node) => !healthy?.includes(node));
  const disks = await describeFullDisks(patroni, failing);
  const suspectArbiters = members === undefined ? containersWithRole(plan, "arbiter") : [];
  const arbiters = suspectArbiters.map(({ name }) => ({ line: name, container: containerOf(plan, name) }));
  const nodes = failing.map((node) => ({
    line: statusLines.get(node) ?? `${node}: not registered with Patroni`,
    container: patroni.container(node),
  }));
  const primary = members?.find(isRunningPrimary)?.name;
  await using connections = new Connections();
  const server =
    primary === undefined
      ? undefined
      : await connections.useIfUp(patroni.container(primary), (client) => readServerState(client, plan.database));
  const seconds = stallTimeoutMs / 1000;
  if (primary && server?.standby) {
    // No standby can stream before the promotion, so their logs would only mislead.
    const summary = `No progress for ${seconds} s: ${primary} ${describePendingPromotion(server)}.`;
    return new UserError(`${summary}\n${await describeContainerFailure(patroni.container(primary))}`);
  }
  const waitedFor =
    primary === undefined ? "a primary to be elected" : `${failing.join(", ") || "all nodes"} to join the cluster`;
  const summary = `No progress for ${seconds} s while waiting for ${waitedFor}.`;
  const volumes = await examineVolumes(plan, patroni, failing);
  const outdated = primary === undefined ? findOutdated(members ?? []).filter(mayNotLead) : [];
  const causes = [...disks, ...volumes.faults, ...(outdated.length > 0 ? [explainOutdated(plan, outdated)] : [])];
  // Nothing is known about the server of a node that has not registered.
  const isStandby = (node: string) => node !== primary && members?.some(({ name }) => name === node);
  const clonable = server && disks.length === 0 ? volumes.clonable.filter(isStandby) : [];
  const advice = clonable.map(
    async (node) =>
      `If the log above shows that ${node} cannot recover, ${await readRecloneAdvice(plan, patroni, node)}`,
  );
  const logs = [...arbiters, ...nodes].map(
    async ({ line, container }) => `${line}\n${await describeContainerFailure(container)}`,
  );
  return new UserError([[summary, ...causes].join("\n"), ...(await Promise.all([...logs, ...advice]))].join("\n\n"));
}
