import { pass, refuse, type TargetContext, type Verdict } from "../cluster/guard.ts";
import { engineOf, findReachableEngines, findUnreachableHosts } from "../docker/clusterContainers.ts";
import type { Changes, Declared } from "../model/change.ts";
import { allContainers, type ClusterPlan, type ContainerPlan, dockerCommandOnHost } from "../model/clusterPlan.ts";
import { withReplacedContainers } from "../plan/changes/containerImpact.ts";
import { compareWithState, otherProjectAdvice } from "../pulumi/recover.ts";
import { adoptAdvice, lostStateAdvice } from "../pulumi/stack.ts";
import type { RecordedResource, StackState } from "../pulumi/state.ts";
import { shellQuote } from "../util/commandLine.ts";
import { commandToAcceptLoss } from "./losses.ts";

const compareReachableHosts = async (plan: ClusterPlan, state: StackState) =>
  compareWithState(plan.stack, await findReachableEngines(plan), state);

/** Refuses if the state knows none of the cluster's containers. They would get its certificates and passwords. */
export async function checkUnknownCluster({ plan, state, pulumi }: TargetContext): Promise<Verdict> {
  const { unknownContainers, knowsSome } = await compareReachableHosts(plan, await state);
  if (knowsSome || unknownContainers.length === 0) return pass();
  // Without a stack file, the `destroy` command can't help.
  const isInProgram = pulumi?.inProgram !== undefined;
  const backend = process.env.PULUMI_BACKEND_URL?.replace(/\?.*/, "").replace(/\/\/[^/]*@/, "//");
  const lines = [
    `${plan.stack} has containers that Pulumi's state does not know: ${unknownContainers.toSorted().join(", ")}. Nothing was changed.`,
    ...(isInProgram ? [] : [otherProjectAdvice(plan.stack)]),
    "Their state is elsewhere, or it was lost. PULUMI_BACKEND_URL or `pulumi login` select the backend that holds it.",
    ...(backend ? [`The current backend is ${backend}.`] : []),
  ];
  return refuse(
    [...lines, ...(isInProgram ? await manualRecoverySteps(plan) : lostStateAdvice(plan.stack))].join("\n"),
  );
}

async function manualRecoverySteps(plan: ClusterPlan): Promise<readonly string[]> {
  const unreachableHosts = await findUnreachableHosts(plan);
  const commands = plan.hosts
    .filter(({ name }) => !unreachableHosts.has(name))
    .map(async (host) => {
      const { unknownContainers } = await compareWithState(plan.stack, [engineOf(plan, host.name)], emptyState);
      const names = unknownContainers.toSorted().join(" ");
      const steps = [
        ...(names ? [dockerCommandOnHost(host, "stop", names), dockerCommandOnHost(host, "rm", names)] : []),
        dockerCommandOnHost(host, "network rm", plan.network),
      ];
      return `  ${steps.join(" && ")}`;
    });
  // Without a stack file and a state, `adopt` does not know the hosts.
  const engine = plan.hosts.find(({ name }) => !unreachableHosts.has(name))?.docker;
  return [
    `If the state is lost, ${adoptAdvice(plan.stack, engine && `DOCKER_HOST=${shellQuote(engine)} `)}`,
    "If these containers belong to another project with the same stack and cluster names, rename this cluster.",
    "Only if `adopt` is not possible, run the following. `pulumi up` then adopts the data, with new passwords and certificates:",
    ...(await Promise.all(commands)),
  ];
}

const emptyState: StackState = { resources: [], pending: [] };

/** Finds containers that another tool, such as Watchtower, has recreated in a cluster that the state knows. `up` replaces them. */
export async function findForeignContainers(plan: ClusterPlan, state: StackState): Promise<readonly ContainerPlan[]> {
  const { unknownContainers, knowsSome } = await compareReachableHosts(plan, state);
  return allContainers(plan).filter(({ container }) => knowsSome && unknownContainers.includes(container));
}

/** Adds the impact of replacing foreign containers. */
export function withForeign(changes: Changes, plan: ClusterPlan, foreign: readonly ContainerPlan[]): Changes {
  const reasons = foreign.map(({ name }) => [name, ["recreated by another tool than Pulumi"]]);
  return withReplacedContainers(changes, plan, Object.fromEntries(reasons));
}

/** The running cluster, according to its own record. */
interface RunningCluster extends Declared {
  /** Prefix of its resource names. */
  readonly prefix: string;
  /** Names of its containers that the state does not know. */
  readonly unknown: readonly string[];
}

/** Lists the harm that `up` would do if the state is an outdated copy. Empty if the state is current, or harmlessly old. Pure. */
export function staleStateRisks(resources: readonly RecordedResource[], cluster: RunningCluster): readonly string[] {
  const { spec, plan, prefix, unknown } = cluster;
  const names = resources.flatMap(({ urn }) => {
    const name = urn.split("::").at(-1)!;
    return name.startsWith(prefix) ? [name.slice(prefix.length)] : [];
  });
  if (!names.includes("convergence")) return [];
  const lacksGeneration = (generation: number, pattern: RegExp) =>
    generation > 1 && !names.some((name) => Number(pattern.exec(name)?.[1]) >= generation);
  // An interrupted `up` leaves at most one unknown node.
  const nodes = plan.nodes.filter(({ container }) => unknown.includes(container)).map(({ name }) => name);
  return [
    nodes.length > 1 &&
      `the containers of ${nodes.join(", ")}: they would all be recreated at once, which empties unlogged tables`,
    lacksGeneration(spec.rotation.passwords, /^owner-password-(\d+)$/) &&
      "the current passwords: new ones would lock clients out",
    lacksGeneration(spec.rotation.ca, /^ca-(\d+)-key$/) && "the current CA: clients would need a new ca.crt",
  ].filter((each) => each !== false);
}

/** Refuses if an outdated state would harm the cluster. */
export async function checkStaleState(context: TargetContext): Promise<Verdict> {
  if (context.allowsDataLoss) return pass();
  const [state, record] = await Promise.all([context.state, context.record]);
  const prefix = context.pulumi?.prefix ?? "";
  // Without a record, the containers still show an outdated state. The generations of the secrets are not known.
  const rotation = { ...context.spec.rotation, passwords: 1, ca: 1 };
  const running = record ?? { plan: context.plan, spec: { ...context.spec, rotation } };
  const { stack } = running.plan;
  const { unknownContainers } = await compareReachableHosts(running.plan, state);
  const risks = staleStateRisks(state.resources, { ...running, prefix, unknown: unknownContainers });
  if (risks.length === 0) return pass();
  return refuse(
    [
      `Pulumi's state is older than ${stack}: it may be an outdated copy, or another tool has recreated containers. Nothing was changed. The state lacks:`,
      ...risks.map((risk) => `  ${risk}`),
      "The newest state is where the last `up` ran: run `pulumi stack export --file FILE` there, and `pulumi stack import --file FILE` here.",
      `If that state is lost, ${adoptAdvice(stack)}`,
      `As a last resort, recreate what the state lacks: ${commandToAcceptLoss(context)}`,
    ].join("\n"),
  );
}
