import { adviseOnPingError, findPingError } from "../docker/clusterContainers.ts";
import { engineAt } from "../docker/engine.ts";
import { addressOfProvider } from "../docker/ssh.ts";
import { nameOnHost } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { createProgress } from "../util/progress.ts";
import type { Prepared } from "./prepared.ts";
import { capturePulumi } from "./runPulumi.ts";
import { type RecordedResource, resourceNameOf } from "./state.ts";

/** An unreachable Docker host in Pulumi's state: its provider (`urn`) and the resources on it (`urns`). */
export interface UnreachableHost {
  /** The provider's name: `host-b`. */
  readonly provider: string;
  readonly docker: string;
  readonly urn: string;
  readonly urns: readonly string[];
}

export async function findUnreachableProviders(
  resources: readonly RecordedResource[],
): Promise<readonly UnreachableHost[]> {
  const perProvider = resources
    .filter(({ type, inputs }) => type === "pulumi:providers:docker" && inputs?.host !== undefined)
    .map(async ({ urn, inputs }) => {
      const docker = addressOfProvider(inputs!);
      if ((await findPingError(engineAt(docker))) === undefined) return [];
      const urns = resources.flatMap((each) => (each.provider?.startsWith(`${urn}::`) ? each.urn : []));
      return [{ provider: resourceNameOf(urn), docker, urn, urns }];
    });
  return (await Promise.all(perProvider)).flat();
}

/** Returns a refusal if a host that has no resources yet, or a new Engine address, is unreachable: Pulumi can only skip resources that exist. */
export async function describeUnreachableNewHosts(
  { hosts }: ClusterPlan,
  resources: readonly RecordedResource[],
  prefix = "",
): Promise<string | undefined> {
  const perHost = hosts.map(async (host) => {
    const { name, docker } = host;
    const providerName = `::${prefix}${nameOnHost("host", host)}`;
    const hasResources = resources.some(({ provider }) => provider?.includes(`${providerName}::`));
    const recorded = resources.find(({ urn }) => urn.endsWith(providerName))?.inputs;
    if (!docker || (hasResources && (!recorded?.host || addressOfProvider(recorded) === docker))) return [];
    const error = await findPingError(engineAt(docker));
    if (error === undefined) return [];
    return `Cannot reach the Docker Engine of the new host ${name}: ${error}\n  ${adviseOnPingError(docker, error)}`;
  });
  const problems = (await Promise.all(perHost)).flat();
  return problems.length > 0 ? problems.join("\n") : undefined;
}

/** Arguments that make Pulumi skip the resources on these hosts, where it would fail. */
export const excludeHostArgs = (hosts: readonly UnreachableHost[]): readonly string[] =>
  hosts.flatMap(({ urns }) => urns.flatMap((urn) => ["--exclude", urn]));

/** Removes permanently lost hosts, and the resources on them, from Pulumi's state. */
export async function removeHostsFromState(
  prepared: Prepared,
  stack: string,
  hosts: readonly UnreachableHost[],
): Promise<void> {
  if (hosts.length === 0) return;
  const names = hosts.map(({ provider }) => provider).join(", ");
  await createProgress().step(`Removing the resources on ${names} (unreachable) from Pulumi's state`, async () => {
    const state = JSON.parse(await capturePulumi(prepared, ["stack", "export", "--stack", stack]));
    const urns = new Set(hosts.flatMap((each) => [each.urn, ...each.urns]));
    const deployment = { ...state.deployment, resources: withoutResources(state.deployment.resources, urns) };
    await capturePulumi(prepared, ["stack", "import", "--stack", stack], JSON.stringify({ ...state, deployment }));
  });
}

interface Dependent {
  readonly urn: string;
  readonly dependencies?: readonly string[];
  readonly propertyDependencies?: Readonly<Record<string, readonly string[] | null>>;
}

/** Removes resources from a state's list, along with every dependency on them. */
export function withoutResources<R extends Dependent>(
  resources: readonly R[],
  removed: ReadonlySet<string>,
): readonly R[] {
  const remaining = (urns: readonly string[] | null) => urns?.filter((urn) => !removed.has(urn)) ?? null;
  return resources
    .filter(({ urn }) => !removed.has(urn))
    .map((each) => ({
      ...each,
      ...(each.dependencies && { dependencies: remaining(each.dependencies) }),
      ...(each.propertyDependencies && {
        propertyDependencies: Object.fromEntries(
          Object.entries(each.propertyDependencies).map(([name, urns]) => [name, remaining(urns)]),
        ),
      }),
    }));
}
