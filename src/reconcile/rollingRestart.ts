import { prepareStop } from "../cluster/nodes/switchover.ts";
import { describeContainerFailure } from "../docker/logErrors.ts";
import { standbyLimits } from "../model/keys/parameters.ts";
import type { Connections } from "../postgres/connections.ts";
import { isServing, type Member, type Patroni, pendingChanges } from "../postgres/patroni.ts";
import { RecoveryWatch } from "../postgres/recoveryWatch.ts";
import { commandName } from "../util/commandLine.ts";
import { say } from "../util/progress.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";

/** How long a node may make no progress while it catches up, or restarts and streams again. */
const timeoutMs = 120_000;

/** Restarts, one by one, the nodes that have parameters pending a restart. */
export async function restartPending(patroni: Patroni, connections: Connections): Promise<void> {
  for (;;) {
    const next = nextToRestart(await listPendingRestarts(patroni));
    if (next === undefined) return;
    if (next.role !== "leader" && lowersLimit(next)) await awaitLimitsReplayed(patroni, connections, next.name);
    await restart(patroni, next);
  }
}

/** Leaves out the nodes that are no longer declared, which run until the end of `up`. */
export async function listPendingRestarts(patroni: Patroni): Promise<readonly Member[]> {
  return ((await patroni.members()) ?? []).filter(
    ({ name, pending_restart }) => pending_restart && patroni.scope.nodes.includes(name),
  );
}

/** Until a standby has replayed the primary's restart, Patroni starts that standby with the old limits from its control file. */
async function awaitLimitsReplayed(patroni: Patroni, connections: Connections, standby: string): Promise<void> {
  let target: string | undefined;
  let bytesLeft: number | undefined;
  const hasReplayed = async () => {
    const flushed = "select pg_current_wal_flush_lsn() as lsn";
    target ??= (await patroni.queryPrimary(connections, (client) => client.query(flushed)))?.rows[0].lsn;
    if (target === undefined) return undefined;
    const left = "select ($1 - pg_last_wal_replay_lsn())::float8 as bytes";
    const result = await connections.useIfUp(patroni.container(standby), (client) => client.query(left, [target]));
    bytesLeft = result?.rows[0].bytes;
    return (bytesLeft !== undefined && bytesLeft <= 0) || undefined;
  };
  const onTimeout = () =>
    new UserError(
      `${standby} was not restarted: it must first replay the primary's restart, and replay has not advanced for ${timeoutMs / 1000} s. \`${commandName("status")}\` shows the cause. Then run \`${commandName("up")}\` again.`,
    );
  const timer = setTimeout(() => say(`${standby}: waiting for WAL replay before its restart`), 2_000);
  const waited = until(hasReplayed, { timeout: timeoutMs, interval: 200, progress: () => bytesLeft, onTimeout });
  await waited.finally(() => clearTimeout(timer));
}

async function restart(patroni: Patroni, member: Member): Promise<void> {
  const node = member.name;
  say(`${node}: restarting to apply ${pendingChanges(member).join(", ")}`);
  if (member.role === "leader") await prepareStop(patroni.container(node), node, say);
  const readMember = async () => (await patroni.members())?.find(({ name }) => name === node);
  // Patroni refuses for about a second while it reloads settings, because it does not know yet that a restart is pending.
  const { response, notNeeded } = await until(
    async () => {
      const response = await patroni.request(node, "POST", "/restart", { restart_pending: true });
      if (response?.status === 503 && response.body.includes("already in progress")) return undefined;
      if (response?.status !== 503 || !response.body.includes("conditions are not satisfied")) return { response };
      return (await readMember())?.pending_restart ? undefined : { response, notNeeded: true };
    },
    { timeout: timeoutMs, interval: 200, onTimeout: () => new UserError(`${node}: Patroni refuses to restart it`) },
  );
  if (notNeeded) return;
  const readLogErrors = () => describeContainerFailure(patroni.container(node));
  // Patroni also reports an error for a restart that merely takes longer than a minute, so the state decides.
  if (response?.status !== 200 && ((await readMember())?.state ?? "failed").includes("failed")) {
    throw new UserError(
      `${node} was not restarted: ${response?.body ?? "Patroni is not responding"}\n${await readLogErrors()}`,
    );
  }
  let state: string | undefined;
  const recovery = new RecoveryWatch();
  await until(
    async () => {
      const latest = await readMember();
      if (!latest || !isServing(latest)) await recovery.poll([patroni.container(node)]);
      state = latest?.pending_restart
        ? `${latest.state}, and still needs a restart for ${pendingChanges(latest).join(", ")}`
        : latest?.state;
      return (latest && isServing(latest) && !latest.pending_restart) || undefined;
    },
    {
      timeout: timeoutMs,
      progress: () => `${state} ${recovery.progress}`,
      onTimeout: async () =>
        new UserError(`${node} has not become ready after its restart: ${state}\n${await readLogErrors()}`),
    },
  );
}

type Pending = Pick<Member, "role" | "lag" | "pending_restart_reason">;

/**
 * Chooses the next node to restart. Standbys go first, so that they are ready when the primary restarts. If a limit is lowered, the
 * primary goes first: a standby keeps the higher value until it has replayed the lower one.
 * The most lagged standby precedes the others, so that the best candidate for a failover risks the new settings last.
 */
export function nextToRestart<M extends Pending>(pending: readonly M[]): M | undefined {
  const primary = pending.find(({ role }) => role === "leader");
  if (primary && lowersLimit(primary)) return primary;
  const standbys = pending.filter((each) => each !== primary);
  return standbys.toSorted((a, b) => lagOf(b) - lagOf(a))[0] ?? primary;
}

/** In bytes. An unknown lag counts as the largest. */
const lagOf = ({ lag }: Pending): number => (typeof lag === "number" ? lag : Number.MAX_SAFE_INTEGER);

const lowersLimit = ({ pending_restart_reason: reason = {} }: Pending) =>
  standbyLimits.some((name) => name in reason && Number(reason[name]!.new_value) < Number(reason[name]!.old_value));
