import type * as command from "@pulumi/command";
import type * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { withDockerHost } from "../src/docker/engine.ts";
import { allHosts, isMultiHost } from "../src/model/addresses.ts";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import { planCluster } from "../src/plan/planCluster.ts";
import type { Declaration } from "./declaration.ts";
import { recordEngine, refuseEngineMismatch } from "./dockerEngine.ts";
import { createHost, type Host } from "./hosts.ts";
import { runPreflight } from "./preflight.ts";
import { abort } from "./runtime.ts";

/** What every step of `PostgresCluster` knows about the cluster. */
export interface ClusterContext extends Pick<Declaration, "spec" | "secrets" | "prefix" | "survey"> {
  readonly parent: pulumi.Resource;
  /**
   * For resources that a later `up` may replace or remove, which must not inherit `protect`. The post-deploy hook does inherit
   * it and depends on them all, which is enough to keep Pulumi from destroying a protected cluster.
   */
  readonly childOptions: { readonly parent: pulumi.Resource; readonly protect: false };
  readonly plan: ClusterPlan;
  readonly hosts: readonly Host[];
  /** The drift that preflight found. Every resource waits for this output, so none is created before preflight has passed. */
  readonly driftSummary: pulumi.Output<string>;
  /** In a preview: what `up` would repair, and the impact of the edit. */
  readonly previewLines: pulumi.Output<readonly string[]>;
  /** Records the cluster's Docker Engine. Undefined if `hosts` is declared, since each Engine is then named explicitly. */
  readonly engineRecord: command.local.Command | undefined;
  /** Points hooks to the Engine of the program's own Docker provider, if there is one. */
  readonly providerEnvironment: { readonly DOCKER_HOST?: pulumi.Output<string> };
  /** The address of that Engine, known after preflight; undefined for the default Engine. */
  readonly dockerHost: pulumi.Output<string | undefined>;
}

/** Runs the preflight checks and records the Docker Engine. `provider`: the program's own Docker provider, if any. */
export function createContext(
  parent: pulumi.Resource,
  { spec, secrets, survey, ...identity }: Declaration,
  provider: docker.Provider | undefined,
): ClusterContext {
  const plan = planCluster(spec);
  const providerEnvironment = provider ? { DOCKER_HOST: provider.host.apply((host) => host ?? "") } : {};
  const check = async () => {
    if (!isMultiHost(spec)) await refuseEngineMismatch(provider).catch(abort);
    return runPreflight({ spec, plan }, identity, survey);
  };
  const providerHost = pulumi.output(isMultiHost(spec) ? undefined : providerEnvironment.DOCKER_HOST);
  const preflight = providerHost.apply((host) => withDockerHost(host, check));
  const driftSummary = preflight.apply((result) => result.driftSummary);
  const base = {
    parent,
    childOptions: { parent, protect: false } as const,
    spec,
    plan,
    secrets,
    survey,
    prefix: identity.prefix,
    driftSummary,
    previewLines: preflight.apply((result) => result.previewLines ?? []),
    providerEnvironment,
    dockerHost: driftSummary.apply(() =>
      pulumi.output(providerEnvironment.DOCKER_HOST).apply((host) => host || undefined),
    ),
  };
  const context = { ...base, engineRecord: isMultiHost(spec) ? undefined : recordEngine(base) };
  return { ...context, hosts: allHosts(spec).map((host) => createHost(context, host)) };
}
