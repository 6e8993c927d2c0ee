import { refuseLossySwitchover, switchOver } from "../cluster/nodes/switchover.ts";
import { awaitSlotsForSwitchover } from "../cluster/nodes/syncedSlots.ts";
import { acknowledgesCommit } from "../cluster/nodes/testCommit.ts";
import { describeContainerFailure } from "../docker/logErrors.ts";
import { refuseUnknownRoutes } from "../features/clientHosts/lockout.ts";
import { awaitPendingSwitchover, switchSites } from "../features/sites/switchover.ts";
import { lockCluster } from "../lock/lockCluster.ts";
import { type ClusterPlan, isClientScope } from "../model/clusterPlan.ts";
import { hasTwoSites } from "../model/sites.ts";
import { Connections } from "../postgres/connections.ts";
import { type Member, Patroni } from "../postgres/patroni.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStdout } from "../util/output.ts";
import { say } from "../util/progress.ts";
import { untilOrTimeout } from "../util/until.ts";
import { UserError } from "../util/userError.ts";

export interface SwitchoverOptions {
  readonly stack: string;
  /** The node to promote; by default Patroni chooses the healthiest. */
  readonly to?: string;
  /** Proceed even if unlogged tables are emptied or replication slots are lost. */
  readonly allowDataLoss?: boolean;
  /** Proceed even if a host that has missed an `up` cannot reach the new primary. */
  readonly allowLockout?: boolean;
  /** Fail rather than terminate a transaction that came through the pooler. */
  readonly wait?: boolean;
}

/** Performs a planned change of the primary through Patroni, and waits until all standbys replicate from the new one. */
export async function switchover({ stack, to, allowDataLoss, allowLockout, wait }: SwitchoverOptions): Promise<number> {
  const plan = await loadPlanWithNode(stack, to);
  await using _lock = await lockCluster(plan, "switchover");
  if (hasTwoSites(plan)) await awaitPendingSwitchover(plan);
  const patroni = await findScope(plan, to);
  await using connections = new Connections();
  const members = (await patroni.members()) ?? [];
  const primary = members.find(({ role }) => role === "leader");
  if (primary === undefined) {
    throw new UserError(
      `${stack} has no primary: \`${commandLine("status")} --stack ${stack}\` shows the state of each node.`,
    );
  }
  if (primary.name === to) return succeed(`${to} is already the primary.`);
  const container = patroni.container(primary.name);
  if (!allowDataLoss) await refuseLossySwitchover(container, `${stack}${to ? ` --to ${to}` : ""}`);
  const site = patroni.siteOf(primary.name);
  const candidates = to
    ? [to]
    : members
        .filter(({ name, state }) => state === "streaming" && site.scope.nodes.includes(name))
        .map(({ name }) => name);
  if (!allowLockout) await refuseUnknownRoutes(plan, candidates);
  const missingSlots = await awaitSlotsForSwitchover(patroni, primary.name, candidates, connections, say);
  if (missingSlots && !allowDataLoss) {
    throw new UserError(
      `Can't switch over from ${primary.name} yet: no synchronized copy of slot ${missingSlots}, so its CDC client would miss changes. Let the client catch up, and try again. If the slot is not needed: --allow-data-loss`,
    );
  }
  const changesSite = to !== undefined && !site.scope.nodes.includes(to);
  if (changesSite) await switchSites(plan, primary.name, to, say, wait);
  const promoted = changesSite ? to : await switchOver(container, primary.name, to, say, wait);
  say(await describeWrites(patroni, promoted));
  const involved = changesSite ? patroni : site;
  const newPrimary = await involved.awaitStreaming({
    timeout: 60_000,
    explain: (behind) => replicationError(patroni, behind),
  });
  if (to !== undefined && !changesSite && newPrimary !== to) {
    throw new UserError(
      `${newPrimary} was promoted instead of ${to}, and the cluster accepts writes. Run the switchover again. For the cause: ${patroni.container(to).commands.logs}`,
    );
  }
  return succeed(
    `${newPrimary} is now the primary, and all standbys${involved === patroni ? "" : " of its site"} replicate from it.`,
  );
}

/** A promotion alone does not show that writes work: commits may need a standby. */
async function describeWrites(patroni: Patroni, primary: string): Promise<string> {
  const commits = async () => (await acknowledgesCommit(patroni.container(primary))) || undefined;
  return (await untilOrTimeout(commits, { timeout: 10_000, interval: 100 }))
    ? `${primary} is the primary, and writes work.`
    : `${primary} is the primary, but has not acknowledged a test commit; it may be waiting for a synchronous standby.`;
}

async function replicationError(
  patroni: Patroni,
  behind: readonly Pick<Member, "name" | "state">[],
): Promise<UserError> {
  const details = behind.map(
    async ({ name, state }) => `${name} (${state}):\n${await describeContainerFailure(patroni.container(name))}`,
  );
  const primary = await patroni.primary();
  const writes = primary ? await describeWrites(patroni, primary) : "No node is the primary.";
  return new UserError(
    `${writes}\nNot every standby replicates from the new primary:\n${(await Promise.all(details)).join("\n")}`,
  );
}

function succeed(line: string): number {
  writeStdout(`${line}\n`);
  return 0;
}

/** Throws a UserError if `node` is not declared. */
export async function loadPlanWithNode(stack: string, node: string | undefined): Promise<ClusterPlan> {
  await prepare({ docker: "answers", cluster: stack });
  const plan = await loadPlan(stack);
  if (node === undefined || plan.nodes.some(({ name }) => name === node)) return plan;
  throw new UserError(`${stack} has no node ${node}; it has ${plan.nodes.map(({ name }) => name).join(", ")}.`);
}

/**
 * Returns the Patroni cluster of `node`, or else the one that clients reach (in mode logical, the publisher's). Includes members
 * that are no longer declared, since they take part until `up` has removed them.
 */
export async function findScope(plan: ClusterPlan, node: string | undefined): Promise<Patroni> {
  const scope = plan.scopes.find(({ name, nodes }) =>
    node === undefined ? isClientScope(plan, name) : nodes.includes(node),
  )!;
  const members = (await new Patroni(plan, scope).members()) ?? [];
  const undeclared = members.map(({ name }) => name).filter((name) => !scope.nodes.includes(name));
  return new Patroni(plan, { ...scope, nodes: [...scope.nodes, ...undeclared] });
}
