import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Packages, readImagePackages, recordUpdateCheck } from "../docker/packages.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { prepare } from "../toolchain/prepare.ts";
import type { Progress } from "../util/progress.ts";
import { ifFileExists, privateDir, projectDir } from "../util/project.ts";
import { replaceFile } from "../util/replaceFile.ts";

const noProgress: Progress = { note: () => {}, step: (_, work) => work(() => {}) };

/** Checks with apt for updates of the cluster's packages. Takes a few seconds; the result is cached for a day. */
export async function checkForPackageUpdates(stack: string): Promise<Packages | undefined> {
  const findPlan = async () => {
    await prepare({ docker: "answers", cluster: stack }, { progress: noProgress });
    return loadPlan(stack);
  };
  return readPackageStatus(findPlan(), { queryApt: true });
}

/** Reads the age of the cluster's packages; undefined if that fails. With `queryApt`, also checks for updates. */
export async function readPackageStatus(
  cluster: ClusterPlan | Promise<ClusterPlan>,
  { queryApt }: { readonly queryApt: boolean },
): Promise<Packages | undefined> {
  try {
    const plan = await cluster;
    const file = join(privateDir(projectDir), plan.stack, "packages.json");
    const text = ifFileExists(() => readFileSync(file, "utf8"));
    const cached: Packages | undefined = text && JSON.parse(text);
    const packages = await readImagePackages(plan, cached, queryApt);
    if (packages === undefined || packages === cached) return packages;
    replaceFile(file, JSON.stringify(packages));
    await recordUpdateCheck(plan, packages);
    return packages;
  } catch {
    return undefined; // the command's main work runs into the same error, and reports it
  }
}
