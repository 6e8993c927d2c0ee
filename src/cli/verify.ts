import { renderReport } from "../health/report.ts";
import { verify as verifyCluster } from "../health/verify.ts";
import { Connections } from "../postgres/connections.ts";
import { appliedCluster, prepareApplied } from "../reconcile/appliedCluster.ts";
import { findClusterRecord } from "../runtime/clusterRecord.ts";
import { writeStdout } from "../util/output.ts";
import { readPackageStatus } from "./packages.ts";

export interface VerifyOptions {
  readonly stack: string;
  readonly json?: boolean;
}

/** Runs only the verification that ends `up`. Changes nothing but its own probe row. Exit code: 0 verified, 1 not. */
export async function verify({ stack, json }: VerifyOptions): Promise<number> {
  const applied = await appliedCluster(await prepareApplied(stack), stack);
  // Pulumi does not record an `up` whose verification failed, but the cluster record has what that `up` applied.
  const { plan } = (await findClusterRecord(applied)) ?? applied;
  const packages = await readPackageStatus(plan, { queryApt: true });
  await using connections = new Connections();
  const report = await verifyCluster(plan, applied.secrets, connections, { load: true, packages });
  writeStdout(`${json ? JSON.stringify(report, null, 2) : renderReport(report)}\n`);
  return report.ok ? 0 : 1;
}
