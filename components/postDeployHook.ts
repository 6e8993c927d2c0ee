import * as pulumi from "@pulumi/pulumi";
import { provideCaFile } from "../src/cluster/pki/caFile.ts";
import { hashSchema } from "../src/features/logical/schemaFiles.ts";
import { loginsOf } from "../src/model/clusterPlan.ts";
import { specEnvironment } from "../src/plan/recordedSpec.ts";
import { renderSettings } from "../src/plan/settings.ts";
import { scriptPath } from "../src/util/project.ts";
import type { ClusterContext } from "./context.ts";
import type { Infrastructure } from "./createContainer.ts";
import type { Credentials } from "./credentials.ts";
import { runHook, taskCommand } from "./hook.ts";

/** The last step of `up`: reconciles settings, roles and databases, then verifies replication. Returns the one-line result. */
export function runPostDeployHook(
  { parent, spec, prefix, hosts, driftSummary, engineRecord }: ClusterContext,
  { images, files }: Infrastructure,
  { passwords, roles, caCertificate }: Credentials,
  containers: readonly pulumi.CustomResource[],
): pulumi.Output<string> {
  const host = hosts[0]!;
  const fileHooks = [...files.values()];
  const secrets = { ...passwords, caCertificate, ...(loginsOf(spec).length > 0 && { roles }) };
  const environment = {
    ...specEnvironment(spec),
    // A new release may change the default settings, which must rerun the hook although nothing was edited.
    DEFAULTS: renderSettings({ mode: spec.mode, parameters: {} }),
    FILES: pulumi.all(fileHooks.map(({ stdout }) => stdout)).apply((hashes) => hashes.join(" ")),
    IMAGE: images.get(host)!.main,
    FOUND: driftSummary,
    ...(engineRecord && { ENGINE: engineRecord.stdout }),
    ...(spec.logical && { SCHEMA_FILES: hashSchema(spec.logical.schema) }),
    CONTAINERS: pulumi.all(containers.map(({ id }) => id)).apply((ids) => ids.join(" ")),
    SECRETS: pulumi.secret(pulumi.jsonStringify(secrets)),
    ...host.environment,
  };
  const hook = runHook(
    `${prefix}convergence`,
    // Pulumi destroys this resource first, so it checks the lock and the Engine: on another one, all resources would look deleted.
    {
      task: "converge",
      environment,
      remove: engineRecord ? `exec node ${scriptPath("apply/sameEngine")}` : taskCommand("check-lock"),
    },
    { parent, dependsOn: [...fileHooks, ...containers] },
  );
  // The hook writes ca.crt too, but need not run in a fresh checkout.
  const summary = pulumi.all([hook.stdout, caCertificate]).apply(([stdout, pem]) => {
    provideCaFile(spec.stack, pem);
    return stdout;
  });
  // Pulumi marks the output as secret because the environment has secrets. The summary has none.
  return pulumi.unsecret(summary);
}
