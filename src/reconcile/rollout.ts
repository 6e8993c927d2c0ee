import { containerOf, withoutUnreachableNodes } from "../docker/clusterContainers.ts";
import { findHost } from "../model/addresses.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan, ContainerPlan } from "../model/clusterPlan.ts";
import { allContainers } from "../model/clusterPlan.ts";
import { onSameSite } from "../model/sites.ts";
import { findReplacements } from "../plan/containerShapes.ts";
import type { DeployedContainer } from "./deployedContainers.ts";
import { readDeployedContainers, stopDeployed } from "./deployedContainers.ts";
import { createMovedVolumes } from "./movedVolumes.ts";
import { awaitPromotion } from "./orderedStop.ts";
import { prepareNodeStop } from "./prepareNodeStop.ts";
import { prepareNodes } from "./prepareNodes.ts";

interface RolloutOptions {
  readonly applied: ClusterPlan | undefined;
  readonly say: (line: string) => void;
  /** Pulumi may skip a container that differs from its declaration, as with `--target`. None is stopped in advance then. */
  readonly isPartial: boolean;
}

/** Decides when Pulumi may create or replace each container. Its own dependencies cannot say that: see ADR 0108. */
export interface Rollout {
  /** The nodes that are deployed at once, because they serve nobody. The others follow one at a time, in declared order. */
  readonly earlyNodes: readonly string[];
  /** Resolves when the container may be stopped, and the ports of its replacement are free. */
  awaitTurn(planned: ContainerPlan): Promise<void>;
  /** To be called when Pulumi has created, replaced or skipped the container. */
  markDeployed(name: string): void;
}

/** Takes the steps that must precede any new config file or container. */
export async function beginRollout(declared: Declared, { applied, say, isPartial }: RolloutOptions): Promise<Rollout> {
  const { plan } = declared;
  const [deployed, reachable] = await Promise.all([readDeployedContainers(plan), withoutUnreachableNodes(plan)]);
  if (applied) deployed.push(...(await findNodesOnRemovedHosts(plan, applied, deployed)));
  if (applied) await createMovedVolumes(applied, plan);
  const replaced = Object.keys(findReplacements(deployed, declared));
  const { earlyNodes, startAfter } = await prepareNodes({
    declared,
    plan: reachable,
    deployed,
    replaced,
    isPartial,
    say,
  });
  const signals = new Map(allContainers(plan).map(({ name }) => [name, Promise.withResolvers<void>()]));
  const awaitDeployed = (names: readonly string[]) => Promise.all(names.map((name) => signals.get(name)!.promise));

  const portHoldersOf = ({ name, host, ports }: ContainerPlan) =>
    deployed.filter(
      (old) =>
        old.name !== name &&
        old.host === host &&
        old.ports.some((held) => ports.some(({ external }) => external === held.external)),
    );
  /** The nodes that give up a port of `planned` in their own turn. In a plan, all other containers follow the nodes. */
  const predecessorsOf = (planned: ContainerPlan) =>
    plan.nodes
      .slice(
        0,
        allContainers(plan).findIndex(({ name }) => name === planned.name),
      )
      .map(({ name }) => name)
      .filter((name) => !earlyNodes.includes(name) && portHoldersOf(planned).some((old) => old.name === name));

  async function prepareStopOf(old: DeployedContainer): Promise<void> {
    const node = plan.nodes.find(({ name }) => name === old.name);
    if (!node || earlyNodes.includes(node.name)) return;
    const others = onSameSite(plan, node, reachable.nodes)
      .filter((each) => each !== node && each.scope === node.scope)
      .filter((each) => !earlyNodes.includes(each.name) || predecessorsOf(each).length === 0)
      .map(({ name }) => name)
      .filter((name) => !isPartial || deployed.some((each) => each.name === name));
    await awaitDeployed(others.filter((name) => earlyNodes.includes(name)));
    await prepareNodeStop({ plan, deployed, say }, old, others);
  }

  return {
    earlyNodes,
    markDeployed: (name) => signals.get(name)!.resolve(),
    async awaitTurn(planned) {
      const { name } = planned;
      await awaitDeployed(predecessorsOf(planned));
      const formerPrimary = startAfter.get(name);
      if (formerPrimary) {
        await awaitDeployed([formerPrimary]);
        await awaitPromotion(containerOf(plan, formerPrimary), say);
      }
      if (replaced.includes(name)) await prepareStopOf(deployed.find((old) => old.name === name)!);
      for (const holder of isPartial ? [] : portHoldersOf(planned)) {
        if (predecessorsOf(planned).includes(holder.name)) continue;
        say(`${holder.name}: stopping its container now, because ${name} needs its port`);
        await stopDeployed(holder);
      }
    },
  };
}

/** A node that moves away from a removed host is not new: it may be serving there, even as the primary. */
async function findNodesOnRemovedHosts(
  plan: ClusterPlan,
  applied: ClusterPlan,
  found: readonly DeployedContainer[],
): Promise<DeployedContainer[]> {
  const moving = applied.nodes
    .filter(({ host }) => host && !findHost(plan.hosts, host))
    .filter(({ name }) => plan.nodes.some((each) => each.name === name) && !found.some((each) => each.name === name));
  if (moving.length === 0) return [];
  return (await readDeployedContainers(applied)).filter(({ name }) => moving.some((each) => each.name === name));
}
