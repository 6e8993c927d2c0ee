import type * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { withDockerHost } from "../src/docker/engine.ts";
import { allHosts, isMultiHost } from "../src/model/addresses.ts";
import { planCluster } from "../src/plan/planCluster.ts";
import type { ClusterContext } from "./context.ts";
import type { Declaration } from "./declaration.ts";
import { recordEngine, refuseEngineMismatch } from "./dockerEngine.ts";
import { createHost } from "./hosts.ts";
import { runPreflight } from "./preflight.ts";
import { abort } from "./runtime.ts";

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
    rollout: preflight.apply((result) => result.rollout),
    providerEnvironment,
    dockerHost: driftSummary.apply(() =>
      pulumi.output(providerEnvironment.DOCKER_HOST).apply((host) => host || undefined),
    ),
  };
  const context = { ...base, engineRecord: isMultiHost(spec) ? undefined : recordEngine(base) };
  return { ...context, hosts: allHosts(spec).map((host) => createHost(context, host)) };
}
