import { countClones, readCloneProgress, withoutRate } from "../cluster/nodes/awaitMembers.ts";
import { membersSeenBy } from "../cluster/nodes/switchover.ts";
import { awaitSlotsOnStandby } from "../cluster/nodes/syncedSlots.ts";
import { findPingError } from "../docker/clusterContainers.ts";
import { Container } from "../docker/container.ts";
import { engineAt } from "../docker/engine.ts";
import { describeContainerFailure } from "../docker/logErrors.ts";
import { isDamaged, isRunningPrimary, requestPatroni } from "../postgres/patroni.ts";
import { RecoveryWatch } from "../postgres/recoveryWatch.ts";
import { isDataLossAllowed } from "../pulumi/programVariables.ts";
import { requireEnv } from "../util/environment.ts";
import { say } from "../util/progress.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";

/** A node counts as stuck after this long without progress. */
const joinTimeoutMs = 300_000;

/**
 * In a rolling update: after a node's container was replaced, waits until the node has rejoined the cluster, so that the
 * next one may go down. Does not wait if the node may need the remaining nodes to rejoin: when none of them is running, or when
 * it has no usable data and there is no primary to clone from.
 */
export async function awaitJoined(): Promise<void> {
  const container = new Container(requireEnv("CONTAINER"));
  const node = requireEnv("NODE");
  const remaining = requireEnv("LATER").split(" ");
  const engines = (process.env.ENGINES ?? "").split(" ");
  const remainingInfo = await Promise.all(
    remaining.map(async (name, index) => {
      const engine = engineAt(engines[index] || undefined);
      // Containers on an unreachable host are not replaced.
      return engines[index] && (await findPingError(engine)) ? undefined : new Container(name, engine).inspect();
    }),
  );
  if (!remainingInfo.some((info) => info?.State.Running)) return;
  let state = "";
  const recovery = new RecoveryWatch();
  const failIfRecloned = countClones();
  const outcome = await until(
    async () => {
      await recovery.poll([container]);
      const response = await requestPatroni(container, "GET", "/patroni");
      const status = response && JSON.parse(response.body);
      failIfRecloned({ name: node, state: status?.state });
      const cloneProgress = status?.state === "creating replica" ? await readCloneProgress(container) : undefined;
      const current = status
        ? [status.role, cloneProgress ?? status.replication_state ?? status.state].join(", ")
        : "starting";
      // The state must be seen twice: a standby that the primary rejects also reports "streaming" briefly at each attempt.
      const isStable = current === state;
      if (!isStable) say(`${node}: ${current}`);
      state = current;
      if (status?.role === "uninitialized" && status.cluster_unlocked) return "empty";
      if (status && isDamaged(status)) return status.cluster_unlocked ? "damaged" : undefined;
      const joined =
        status?.state === "running" && (status.role === "primary" || status.replication_state === "streaming");
      return joined && isStable ? "joined" : undefined;
    },
    {
      timeout: joinTimeoutMs,
      interval: 200,
      progress: () => `${withoutRate(state)} ${recovery.progress}`,
      onTimeout: async () =>
        new UserError(
          `${node} has a new container, but has not rejoined the cluster: ${state}.\n${await describeContainerFailure(container)}`,
        ),
    },
  );
  if (outcome === "joined") await awaitSlotSync(container, node, remaining);
}

/** If the primary is still to be replaced, this node may be promoted, and then needs copies of the failover slots. */
async function awaitSlotSync(container: Container, node: string, remaining: readonly string[]): Promise<void> {
  const readMembers = async () => {
    const members = await membersSeenBy(container);
    return members.length > 0 ? members : undefined; // an answer lists at least this node
  };
  const onTimeout = () =>
    new UserError(`The rolling update stopped after ${node}, whose Patroni does not say which node is the primary.
Run \`up\` again when \`status\` shows that etcd is healthy.`);
  const members = await until(readMembers, { timeout: 60_000, interval: 250, onTimeout });
  const primary = members.find(isRunningPrimary)?.name;
  if (primary === undefined || primary === node || !remaining.some((name) => name.endsWith(`-${primary}`))) return;
  const missing = await awaitSlotsOnStandby(container, (line) => say(`${node}: ${line}`));
  if (missing === "" || isDataLossAllowed()) return;
  throw new UserError(
    `The rolling update stopped before replacing ${primary}, the primary: its replication slots are not synchronized to ${node} (${missing}), so CDC clients could miss changes.
${await describeContainerFailure(container)}
Let the CDC clients catch up, and run \`up\` again. If the slots are not needed: \`up --allow-data-loss\``,
  );
}
