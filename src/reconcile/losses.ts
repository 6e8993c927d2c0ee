import { type Deployment, editGuard, type Guards, pass, refuse } from "../cluster/guard.ts";
import { listSwitchoverLosses, readDatabases } from "../cluster/nodes/unreplicatedData.ts";
import { containerOf } from "../docker/clusterContainers.ts";
import { type Container, ignoreUnreachableHost } from "../docker/container.ts";
import type { Change } from "../model/change.ts";
import type { ClusterPlan, ScopePlan } from "../model/clusterPlan.ts";
import { renderChanges } from "../plan/changes/review.ts";
import { Patroni } from "../postgres/patroni.ts";
import { runsAsPrimary } from "../postgres/readings.ts";
import { allowDataLoss } from "../pulumi/programVariables.ts";
import { commandLine, commandName } from "../util/commandLine.ts";
import { Unreadable, UserError } from "../util/userError.ts";

export const lossGuards: Guards = {
  edit: [
    editGuard("whether this edit loses data", async (context) => {
      const list = await context.losses;
      if (list.length === 0 || context.allowsDataLoss || context.showsLosses) return pass();
      return refuse(describeRefusedLosses(list, commandToAcceptLoss(context)));
    }),
  ],
};

export const describeRefusedLosses = (list: readonly Change[], command: string): string =>
  `${renderChanges({ list })}Nothing was changed. To accept this data loss: ${command}`;

export const commandToAcceptLoss = ({ plan, pulumi }: Deployment): string =>
  pulumi ? `${allowDataLoss}=1 pulumi up` : `${commandLine("up")} --stack ${plan.stack} --allow-data-loss`;

interface LossOptions {
  /** The user has accepted any loss, so a primary that cannot be read is listed as one instead of being an error. */
  readonly allowsDataLoss: boolean;
  /** The last applied plan, in which a node may be on another host. */
  readonly previous?: ClusterPlan;
  /** Whether a node's container is replaced or removed. By default, all are. */
  readonly isAffected?: (node: string) => Promise<boolean>;
}

/**
 * Lists the data that is lost when a primary's container is replaced: unlogged tables and unsynchronized slots. Either another node
 * is promoted, or the same data directory starts as a standby. A mere restart of PostgreSQL loses nothing.
 */
export async function findLossesOnPrimaries(plan: ClusterPlan, options: LossOptions): Promise<readonly Change[]> {
  const { allowsDataLoss, previous = plan, isAffected = async () => true } = options;
  const findOnScope = async (scope: ScopePlan) => {
    const leader = await new Patroni(plan, scope).leader();
    // Patroni may name no leader while a server accepts writes, or the primary may be the only node left to ask.
    const candidates = leader ? [leader] : previous.nodes.filter((node) => node.scope === scope.name);
    const perNode = candidates.map(async ({ name }) => {
      if (!(await isAffected(name))) return [];
      const oldContainer = containerOf(previous, name);
      const exists = await oldContainer.inspect().catch(ignoreUnreachableHost);
      if (!leader && !(exists && (await mayBePrimary(oldContainer)))) return [];
      const includeSlots = scope.nodes.some((node) => node !== name);
      return findLossesOnNode(name, exists ? oldContainer : containerOf(plan, name), { includeSlots, allowsDataLoss });
    });
    return (await Promise.all(perNode)).flat();
  };
  return (await Promise.all(plan.scopes.filter(({ replicatesFrom }) => !replicatesFrom).map(findOnScope))).flat();
}

/** True also for a running server that fails to answer. `findLossesOnNode` then reports why. */
export const mayBePrimary = (container: Container): Promise<boolean> => runsAsPrimary(container).catch(() => true);

/**
 * Lists those losses for one primary. `includeSlots`: another node will be promoted; otherwise the server keeps its
 * slots. Throws Unreadable if the server does not answer, unless data loss is allowed.
 */
export async function findLossesOnNode(
  node: string,
  container: Container,
  { includeSlots, allowsDataLoss }: { readonly includeSlots: boolean; readonly allowsDataLoss: boolean },
): Promise<readonly Change[]> {
  const change = (text: string, danger: string): Change => ({ cost: "loss", nodes: [node], text, danger });
  try {
    const databases = await readDatabases(container);
    const losses = databases.flatMap((each) =>
      listSwitchoverLosses(includeSlots ? each : { ...each, slots: [] }, container.commands.psql),
    );
    return losses.map(({ what, keep }) => change(what, `to keep them: ${keep}`));
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    if (allowsDataLoss) return [change("its unlogged tables and slots can't be listed", error.message)];
    throw new Unreadable(
      `${node} would be stopped, and its unlogged tables and slots can't be listed: ${error.message}`,
      `fix that error, and run this command again; \`${commandName("status")}\` shows the node's faults`,
    );
  }
}
