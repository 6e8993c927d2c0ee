import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { ifFileExists } from "../util/project.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { caFileOf } from "./pki/caFile.ts";

/**
 * A file next to the clients' CA file, which records that a cluster has data and the name of its database. After
 * `destroy`, it is the only evidence of that data if the volumes are removed.
 */
const fileOf = (stack: string) => join(dirname(caFileOf(stack)), "database");

export const recordData = (stack: string, database: string): void => replaceFile(fileOf(stack), database);

/** The name of the cluster's database; undefined if this checkout has no record of one. */
export const recordedData = (stack: string): string | undefined =>
  ifFileExists(() => readFileSync(fileOf(stack), "utf8"));

/** This checkout's copy of the cluster record. `destroy` removes the original with the arbiters' volumes, but keeps the data. */
export const clusterRecordCopyOf = (stack: string): string => join(dirname(fileOf(stack)), "cluster.json");

/** Called when the user has deleted the data on purpose. */
export function forgetData(stack: string): void {
  for (const file of [clusterRecordCopyOf(stack), fileOf(stack)]) rmSync(file, { force: true });
}
