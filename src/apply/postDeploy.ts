import { provideCaFile } from "../cluster/pki/caFile.ts";
import { renderReport, summariseReport } from "../health/report.ts";
import type { Secrets } from "../model/secrets.ts";
import { planCluster } from "../plan/planCluster.ts";
import { specFromEnvironment } from "../plan/recordedSpec.ts";
import { Connections } from "../postgres/connections.ts";
import { isDataLossAllowed } from "../pulumi/programVariables.ts";
import { reconcileCluster } from "../reconcile/reconcile.ts";
import { writeClusterRecord } from "../runtime/clusterRecord.ts";
import { requireEnv } from "../util/environment.ts";
import { writeStdout } from "../util/output.ts";
import { say } from "../util/progress.ts";
import { UserError } from "../util/userError.ts";

/** The last step of `up`: reconciles and verifies the cluster. Pulumi runs it if its input differs from the last successful run. */
export async function postDeploy(): Promise<void> {
  const secrets: Secrets = JSON.parse(requireEnv("SECRETS"));
  const spec = specFromEnvironment(process.env);
  const plan = planCluster(spec);
  provideCaFile(plan.stack, secrets.caCertificate);
  await using connections = new Connections();
  const recreateLost = isDataLossAllowed();
  const report = await reconcileCluster(plan, secrets, requireEnv("IMAGE"), connections, { recreateLost });
  // The next preflight passes this value on as FOUND, so a failure makes the hooks run again.
  const found = report.ok ? requireEnv("FOUND") : "the last verification failed";
  await writeClusterRecord({ plan, spec, found });
  say(renderReport(report));
  if (!report.ok)
    throw new UserError("The cluster is not verified: the causes are listed above. Start with the first remedy.");

  writeStdout(summariseReport(report));
}
