import { hostname } from "node:os";
import { readHostRecords, readUnmountedRecords, writeHostRecord } from "../docker/hostRecord.ts";
import { type ClusterPlan, stateVolume } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { commandLine } from "../util/commandLine.ts";
import { runCommand } from "../util/subprocess.ts";
import { formatMinute } from "../util/units.ts";
import { UserError } from "../util/userError.ts";
import { lacksPassphrase, passphraseAdvice } from "./passphrase.ts";
import type { RecordedResource } from "./state.ts";
import { withoutResources } from "./unreachableHosts.ts";

/** A cluster's part of Pulumi's state, with its secrets in plain text. Each database host has one, for `adopt`: see ADR 0098. */
export interface StateCopy {
  /** The copy with the highest revision counts. */
  readonly revision: number;
  readonly machine: string;
  readonly savedAt: number;
  /** The URN of the PostgresCluster. */
  readonly cluster: string;
  readonly resources: readonly RecordedResource[];
}

const copyRecord = ({ stack }: ClusterPlan) => ({ file: `${paths.etcd}/state.json`, volume: stateVolume(stack) });

/**
 * Says who has saved the copy, and has no secrets: of `resources`, only an adopted id. Earlier releases have the whole copy here.
 * An in-place restore empties this volume, except for hidden files.
 */
const headerRecord = { file: `${paths.etcd}/.pulumi-state.json` };
type Header = Omit<StateCopy, "cluster" | "resources"> & {
  readonly resources: readonly Pick<RecordedResource, "id">[];
};

const newestFirst = (texts: Iterable<readonly [arbiter: string, text: string]>) =>
  [...texts].map(([arbiter, text]) => ({ ...JSON.parse(text), arbiter })).toSorted((a, b) => b.revision - a.revision);

const readHeader = async (plan: ClusterPlan): Promise<Header | undefined> =>
  newestFirst(await readHostRecords(plan, headerRecord))[0];

/** `arbiter`: the container on the host that has this copy. Its content is not checked here: `adopt` does that. */
export async function readStateCopy(
  plan: ClusterPlan,
): Promise<(StateCopy & { readonly arbiter: string }) | undefined> {
  const records = await Promise.all([
    readUnmountedRecords(plan, copyRecord(plan)),
    readHostRecords(plan, headerRecord),
  ]);
  return newestFirst(records.flatMap((each) => [...each])).find(({ cluster }) => cluster !== undefined);
}

/** The stack's current resources, with their secrets. */
export async function exportResources(stack: string, cwd = process.cwd()): Promise<readonly RecordedResource[]> {
  const args = ["stack", "export", "--show-secrets", "--non-interactive", "--stack", stack];
  const text = await runCommand("pulumi", args, { cwd }).catch((error) => {
    throw lacksPassphrase(error) ? new UserError(passphraseAdvice) : error;
  });
  return JSON.parse(text).deployment.resources ?? [];
}

/** `name`: that of the PostgresCluster. A host that is down keeps its previous copy. Throws if no host has taken this one. */
export async function saveStateCopy(
  plan: ClusterPlan,
  name: string,
  state: readonly RecordedResource[],
): Promise<void> {
  const cluster = state.find(({ urn }) => urn.endsWith(`postgres-cluster:index:PostgresCluster::${name}`))?.urn;
  if (!cluster) return;
  const resources = selectCluster(state, cluster);
  const saved = { revision: ((await readHeader(plan))?.revision ?? 0) + 1, machine: hostname(), savedAt: Date.now() };
  const copy: StateCopy = { ...saved, cluster, resources };
  if (!(await writeHostRecord(plan, copyRecord(plan), JSON.stringify(copy))))
    throw new UserError(`No reachable host has an arbiter of ${plan.stack} to keep the copy.`);
  const { id } = resources.find((each) => adoptionSuffix.test(each.id ?? "")) ?? {};
  const header: Header = { ...saved, resources: id ? [{ id }] : [] };
  await writeHostRecord(plan, headerRecord, JSON.stringify(header));
}

/** The URNs of a resource and its descendants. In a state, parents precede their children. */
export function subtreeOf(state: readonly RecordedResource[], root: string): Set<string> {
  const urns = new Set([root]);
  for (const { urn, parent } of state) if (urns.has(parent!)) urns.add(urn);
  return urns;
}

/** A cluster's resources, their providers, and the names of their ancestors. A program's other resources may have other secrets. */
export function selectCluster(state: readonly RecordedResource[], cluster: string): readonly RecordedResource[] {
  const whole = subtreeOf(state, cluster);
  const ancestors = new Set<string | undefined>();
  for (const { urn, parent, provider } of state.toReversed()) {
    if (whole.has(urn) && provider) whole.add(provider.slice(0, provider.lastIndexOf("::")));
    if (whole.has(urn) || ancestors.has(urn)) ancestors.add(parent);
  }
  const others = new Set(state.map(({ urn }) => urn).filter((urn) => !whole.has(urn) && !ancestors.has(urn)));
  return withoutResources(state, others).map((each) =>
    whole.has(each.urn) ? each : { urn: each.urn, type: each.type, ...(each.parent && { parent: each.parent }) },
  );
}

// Each adoption appends a new token to the ids of the hooks. An id has no meaning for a hook, and stays in the state for good.
const adoptionSuffix = /-adopted-\w+$/;

export const withAdoption = (resources: readonly RecordedResource[], token: string): RecordedResource[] =>
  resources.map((each) =>
    each.type === "command:local:Command"
      ? { ...each, id: `${each.id!.replace(adoptionSuffix, "")}-adopted-${token}` }
      : each,
  );

/** Returns a refusal if another state has adopted the cluster after this one. */
export async function describeLaterAdoption(
  plan: ClusterPlan,
  state: readonly RecordedResource[],
): Promise<string | undefined> {
  const copy = await readHeader(plan);
  const [suffix] = copy?.resources.flatMap(({ id = "" }) => adoptionSuffix.exec(id) ?? []) ?? [];
  if (!copy || !suffix || state.some(({ id }) => id?.endsWith(suffix))) return undefined;
  return `Another checkout has adopted ${plan.stack}, and last worked on it at ${formatMinute(copy.savedAt)}, on ${copy.machine}. This checkout could undo its changes.
Pull those changes from version control, then take the cluster over: ${commandLine("adopt")} --stack ${plan.stack}`;
}
