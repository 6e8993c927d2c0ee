import { Container } from "../docker/container.ts";
import { currentDockerHost, engineAt } from "../docker/engine.ts";
import { isMultiHost } from "../model/addresses.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import { planCluster } from "../plan/planCluster.ts";
import { loadSpecFromFile } from "../plan/stackFile/fromFile.ts";
import { isLocalEngine, listLocalTargets } from "../plan/untrustedSpec.ts";
import { listStacks, readStackConfig } from "../pulumi/stack.ts";
import { type ClusterRecord, findClusterRecord, readClusterRecord } from "../runtime/clusterRecord.ts";
import { prepare } from "../toolchain/prepare.ts";
import { writeStderr } from "../util/output.ts";
import { projectDir } from "../util/project.ts";
import { UserError } from "../util/userError.ts";
import { findSpecInState } from "./appliedCluster.ts";
import { findProgramSpec } from "./programSpec.ts";

/** Plans the cluster from its stack file. A cluster of a user's own program has none, so its plan comes from the cluster record. */
export async function loadPlan(stack: string): Promise<ClusterPlan> {
  return planCluster(await loadSpec(stack));
}

export const loadSpec = (stack: string): Promise<ClusterSpec> =>
  hasStackFile(stack) ? loadSpecFromFile(projectDir, stack) : loadProgramSpec(stack);

/** False for a cluster that a user's own program declares. */
export const hasStackFile = (name: string): boolean => listStacks(projectDir).includes(name);

/** The spec of a program's cluster: as last applied or, if the cluster has no record, as last declared. */
export async function loadProgramSpec(name: string): Promise<ClusterSpec> {
  const declared = findProgramSpec(name);
  if (declared && isMultiHost(declared)) {
    const record = await findClusterRecord({ plan: planCluster(declared) });
    return record && isMultiHost(record.spec) ? refuseLocalTargets(record.spec, declared) : declared;
  }
  const onEngine = prepare({ docker: "answers", quiet: true }).then(() => findLocalRecord(name));
  // In a checkout that has not deployed the cluster, only Pulumi's state has its hosts.
  const mayBeElsewhere = !declared && listStacks(projectDir).length === 0 && !(await onEngine.catch(() => undefined));
  const applied = mayBeElsewhere ? await findSpecInState(name) : undefined;
  const spec = applied && isMultiHost(applied) ? applied : ((await onEngine)?.spec ?? declared);
  if (spec === undefined) readStackConfig(projectDir, name); // throws an error that lists the stacks
  return spec!;
}

/**
 * `loadPlan` for commands that are needed during an incident: a mistake in the stack file must not hide the running cluster.
 * Reports such a mistake on stderr, and returns the plan of the last `up`.
 */
export async function loadRunningPlan(stack: string): Promise<ClusterPlan> {
  try {
    return await loadPlan(stack);
  } catch (error) {
    if (!(error instanceof UserError) || !hasStackFile(stack)) throw error;
    await prepare({ docker: "answers", quiet: true }).catch(() => Promise.reject(error));
    const record = await findLocalRecord(stack);
    if (record === undefined) throw error;
    writeStderr(
      `${error.message}\n\n\`up\` would refuse that stack file. Using the configuration of the last \`up\`.\n`,
    );
    return record.plan;
  }
}

/** Reads the cluster record from an arbiter on the Engine in use. With `hosts`, arbiters are named like `arbiter-a`. */
async function findLocalRecord(stack: string): Promise<ClusterRecord | undefined> {
  const filters = { label: [`${labels.stack}=${stack}`, labels.node] };
  const containers = await engineAt().listContainers({ all: true, filters });
  for (const { Id, Labels } of containers) {
    const record = Labels[labels.node]!.startsWith("arbiter") && (await readClusterRecord(stack, new Container(Id)));
    if (!record) continue;
    if (!isLocalEngine(currentDockerHost())) refuseLocalTargets(record.spec, findProgramSpec(stack));
    return record;
  }
  return undefined;
}

/** Another machine's record must not direct commands to an Engine or a file of this one, unless this checkout has declared that. */
function refuseLocalTargets(recorded: ClusterSpec, declared: ClusterSpec | undefined): ClusterSpec {
  const known = declared ? listLocalTargets(declared) : [];
  const target = listLocalTargets(recorded).find((each) => !known.includes(each));
  if (target === undefined) return recorded;
  throw new UserError(
    `The record on the hosts of ${recorded.stack} names ${target} on this machine, which this checkout has not declared. If your program declares it, run \`pulumi up\` here first.`,
  );
}
