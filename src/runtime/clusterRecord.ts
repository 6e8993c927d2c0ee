import { statSync } from "node:fs";
import { clusterRecordCopyOf } from "../cluster/dataRecord.ts";
import { containerOf, findUnreachableHosts } from "../docker/clusterContainers.ts";
import { type Container, ignoreUnreachableHost } from "../docker/container.ts";
import { Shell } from "../docker/shell.ts";
import type { Declared } from "../model/change.ts";
import { type ClusterPlan, containersWithRole } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { paths } from "../model/paths.ts";
import { planCluster } from "../plan/planCluster.ts";
import { specEnvironment, specFromEnvironment } from "../plan/recordedSpec.ts";
import { readJsonFile } from "../util/jsonFile.ts";
import { replaceFile } from "../util/replaceFile.ts";

/**
 * The last applied spec, without secrets, stored in each arbiter's volume. It is read by commands that find no stack
 * file, and by the Pulumi program, which cannot read Pulumi's state.
 */
export interface ClusterRecord extends Declared {
  /** The faults found before the last verification; see `preflight`. */
  readonly found: string;
  /** In milliseconds since the epoch. An earlier release did not record it. */
  readonly writtenAt?: number;
}

const file = "cluster.json";

export async function writeClusterRecord({ plan, spec, found }: ClusterRecord): Promise<void> {
  const text = JSON.stringify({ ...specEnvironment(spec), FOUND: found, WRITTEN_AT: `${Date.now()}` });
  // `sync -f` includes Docker's own files of new containers and images, which Docker does not sync.
  const write = `cd ${paths.etcd} && printf %s "$1" > new && sync new && mv new ${file} && sync -f .`;
  const skipped = await findUnreachableHosts(plan);
  const writes = containersWithRole(plan, "arbiter").map(async ({ name, host }) => {
    if (skipped.has(host)) return;
    const arbiter = containerOf(plan, name);
    const result = await Shell.in(arbiter).run(write, text).catch(ignoreUnreachableHost);
    if (result) arbiter.stdoutOrThrow(["printf"], result);
  });
  await Promise.all(writes);
  replaceFile(clusterRecordCopyOf(plan.stack), text);
}

/** Undefined if the cluster does not exist, or an earlier release created it. The arbiter need not be running. */
export async function readClusterRecord(arbiter: Container): Promise<ClusterRecord | undefined> {
  const text = await arbiter.readFile(`${paths.etcd}/${file}`);
  if (text === undefined) return undefined;
  const environment = JSON.parse(text);
  const spec = specFromEnvironment(environment);
  return {
    spec,
    plan: planCluster(spec),
    found: environment.FOUND ?? "",
    writtenAt: Number(environment.WRITTEN_AT ?? 0),
  };
}

/** The newest record of the reachable arbiters. One that was down during the last `up` has an older one. */
export async function findClusterRecord({ plan }: Pick<Declared, "plan">): Promise<ClusterRecord | undefined> {
  const reads = containersWithRole(plan, "arbiter").map(({ name }) =>
    readClusterRecord(containerOf(plan, name)).catch(ignoreUnreachableHost),
  );
  const records = (await Promise.all(reads)).filter((record) => record !== undefined);
  return records.toSorted((a, b) => (b.writtenAt ?? 0) - (a.writtenAt ?? 0))[0];
}

/** When this checkout last wrote a record; undefined if it never has. */
export const readLastRecordTime = (stack: string): number | undefined =>
  statSync(clusterRecordCopyOf(stack), { throwIfNoEntry: false })?.mtimeMs;

/** What the last `up` declared for the existing data, even if the cluster has been destroyed or has lost etcd's volume since. */
export async function findLastAppliedSpec(plan: ClusterPlan): Promise<ClusterSpec | undefined> {
  const record = await findClusterRecord({ plan });
  if (record) return record.spec;
  const remedy = "remove the file; `up` then creates any missing database empty";
  const copy = readJsonFile<Record<string, string>>(clusterRecordCopyOf(plan.stack), remedy);
  return copy && specFromEnvironment(copy);
}
