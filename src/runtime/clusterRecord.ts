import { statSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { clusterRecordCopyOf } from "../cluster/dataRecord.ts";
import type { Container } from "../docker/container.ts";
import { readHostRecords, writeHostRecord } from "../docker/hostRecord.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { paths } from "../model/paths.ts";
import { planCluster } from "../plan/planCluster.ts";
import { specEnvironment, specFromEnvironment } from "../plan/recordedSpec.ts";
import { describeTampering, findInvalidValue } from "../plan/untrustedSpec.ts";
import { readJsonFile } from "../util/jsonFile.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { UserError } from "../util/userError.ts";

/**
 * The last applied spec, without secrets, stored in each arbiter's volume. It is read by commands that find no stack
 * file, and by the Pulumi program, which cannot read Pulumi's state.
 */
export interface ClusterRecord extends Declared {
  /** The faults found before the last verification; see `preflight`. */
  readonly found: string;
  /** In milliseconds since the epoch. An earlier release did not record it. */
  readonly writtenAt?: number;
  /** The declarations that an `up` has begun to apply since. */
  readonly unfinished?: readonly Declared[];
}

/** The sync includes Docker's own files of new containers and images, which Docker does not sync. */
const record = { file: `${paths.etcd}/cluster.json`, syncsFileSystem: true };

export async function writeClusterRecord({ plan, spec, found }: ClusterRecord): Promise<void> {
  const text = JSON.stringify({ ...specEnvironment(spec), FOUND: found, WRITTEN_AT: `${Date.now()}` });
  await writeHostRecord(plan, record, text);
  replaceFile(clusterRecordCopyOf(plan.stack), text);
}

/** Adds an edit to the record before its first change. The post-deploy hook then writes a record without it. */
export async function recordUnfinished({ plan, spec }: Declared, last: ClusterRecord): Promise<void> {
  const [applied, ...unfinished] = [last, ...(last.unfinished ?? [])].map((each) => specEnvironment(each.spec));
  const edited = specEnvironment(specFromEnvironment(specEnvironment(spec))); // in the form in which a record is read
  if ([applied, ...unfinished].some((each) => isDeepStrictEqual(each, edited))) return;
  // With a new FOUND, the hooks run again even if the edit is reverted.
  const found = `an edit was begun at ${new Date().toISOString()}`;
  const text = JSON.stringify({
    ...applied,
    UNFINISHED: [...unfinished, edited],
    FOUND: found,
    WRITTEN_AT: `${Date.now()}`,
  });
  await writeHostRecord(plan, { file: record.file }, text);
}

/** Undefined if the cluster does not exist, or an earlier release created it. The arbiter need not be running. */
export async function readClusterRecord(stack: string, arbiter: Container): Promise<ClusterRecord | undefined> {
  const text = await arbiter.readFile(record.file);
  return text === undefined ? undefined : parseClusterRecord(stack, arbiter.name, text);
}

/** The newest record of the reachable arbiters. One that was down during the last `up` has an older one. */
export async function findClusterRecord({ plan }: Pick<Declared, "plan">): Promise<ClusterRecord | undefined> {
  const copies = [...(await readHostRecords(plan, record))];
  const records = copies.map(([arbiter, text]) => parseClusterRecord(plan.stack, arbiter, text));
  return records.toSorted((a, b) => (b.writtenAt ?? 0) - (a.writtenAt ?? 0))[0];
}

function parseClusterRecord(stack: string, arbiter: string, text: string): ClusterRecord {
  const environment = JSON.parse(text);
  const parse = (variables: Record<string, string>): Declared => {
    const spec = specFromEnvironment(variables);
    const invalid = findInvalidValue(spec, stack);
    if (invalid) throw new UserError(describeTampering(`The cluster record in ${arbiter}`, invalid));
    return { spec, plan: planCluster(spec) };
  };
  const { FOUND: found = "", WRITTEN_AT = 0, UNFINISHED = [] } = environment;
  return { ...parse(environment), found, writtenAt: Number(WRITTEN_AT), unfinished: UNFINISHED.map(parse) };
}

/** When this checkout last wrote a record; undefined if it never has. */
export const readLastRecordTime = (stack: string): number | undefined =>
  statSync(clusterRecordCopyOf(stack), { throwIfNoEntry: false })?.mtimeMs;

/**
 * What the last finished `up` and any later ones declared for the existing data, even if the cluster has been destroyed or has
 * lost etcd's volume since.
 */
export async function findAppliedSpecs(plan: ClusterPlan): Promise<ClusterSpec[]> {
  const record = await findClusterRecord({ plan });
  if (record) return [record, ...(record.unfinished ?? [])].map(({ spec }) => spec);
  const remedy = "remove the file; `up` then creates any missing database empty";
  const copy = readJsonFile<Record<string, string>>(clusterRecordCopyOf(plan.stack), remedy);
  return copy ? [specFromEnvironment(copy)] : [];
}
