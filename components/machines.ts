import type * as command from "@pulumi/command";
import * as pulumi from "@pulumi/pulumi";
import { isMultiHost } from "../src/model/addresses.ts";
import { commonVolumes } from "../src/model/clusterPlan.ts";
import type { HostSpec } from "../src/model/clusterSpec.ts";
import { surveyMachines } from "../src/operations/machines/survey.ts";
import { planCluster } from "../src/plan/planCluster.ts";
import { exportStackState } from "../src/pulumi/recover.ts";
import type { ClusterArgs } from "./args.ts";
import type { ClusterContext } from "./context.ts";
import type { Declaration, Survey } from "./declaration.ts";
import { runHook, taskCommand } from "./hook.ts";
import { type Inputs, unknownOutput } from "./inputs.ts";
import { isInline, log, qualifiedStackName } from "./runtime.ts";

/** In an update, waits for new machines. `hasDependencies`: the cluster has the option `dependsOn`. */
export async function surveyProgram(
  { spec, prefix }: Declaration,
  { args: { hosts = [] }, late, unknown }: Inputs<ClusterArgs>,
  hasDependencies: boolean,
): Promise<Survey> {
  const state = await exportStackState(qualifiedStackName(), isInline());
  if (!isMultiHost(spec)) return { state, unknown, machines: [] };
  const addressesOf = (host: string, values: typeof late) => {
    const at = `hosts[${hosts.findIndex(({ name }) => name === host)}]`;
    return values.filter(({ path }) => path === `${at}.address` || path === `${at}.docker`).map(({ output }) => output);
  };
  const createsMachines = hasDependencies || late.some(({ path }) => path.startsWith("hosts"));
  const machines = await surveyMachines(planCluster(spec), {
    resources: state.resources,
    prefix,
    unknown: hosts.map(({ name }) => name).filter((name) => addressesOf(name, unknown).length > 0),
    onUnreachable: !createsMachines ? "leave" : pulumi.runtime.isDryRun() ? "postpone" : "wait",
    say: (line) => void log("info", line),
  });
  return { state, unknown, machines: machines.map((each) => ({ ...each, sources: addressesOf(each.host, late) })) };
}

/**
 * Returns the hook that removes the cluster from a machine. It is replaced when the host gets another machine, and before Pulumi
 * deletes the previous one.
 */
export function createReleaseHook(
  { plan, driftSummary, childOptions }: Omit<ClusterContext, "hosts">,
  resourceName: (base: string) => string,
  host: HostSpec,
  { generation, sources }: Survey["machines"][number],
): command.local.Command {
  const disposable = plan.containers.flatMap((each) =>
    each.host === host.name && each.volumeMount && !each.volumeMount.isRetained ? each.volumeMount.volume : [],
  );
  const environment = {
    STACK: driftSummary.apply(() => plan.stack),
    DOCKER_HOST: host.docker!,
    NETWORK: plan.network,
    VOLUMES: [...commonVolumes(plan), ...disposable].join(" "),
  };
  const trigger = pulumi.unsecret(pulumi.all([...sources]).apply(() => pulumi.output(generation ?? unknownOutput())));
  // The SDK's own `triggers[*]` does not match when Pulumi asks what the deletion of a machine would replace.
  const onAnyTrigger: pulumi.ResourceTransformation = ({ props, opts }) => ({
    props,
    opts: { ...opts, replaceOnChanges: ["triggers"] },
  });
  const options = { ...childOptions, deleteBeforeReplace: true, transformations: [onAnyTrigger] };
  // Two resources, because `deletedWith` has no effect if it names the one with which a replacement starts.
  const machine = runHook(resourceName("machine"), { environment, triggers: [trigger] }, options);
  const hook = { remove: taskCommand("release-machine"), environment, triggers: [machine.urn.apply(() => "machine")] };
  return runHook(resourceName("release"), hook, options);
}

/** Options for Docker resources that are replaced with `release`, and removed by it. `replaceWith` would not follow a machine's deletion. */
export function releasedBy(release: pulumi.Resource): pulumi.CustomResourceOptions {
  const deriveName: pulumi.ResourceTransformation = ({ props, opts }) => ({
    props: { ...props, name: pulumi.all([props.name, release.urn]).apply(([name]) => name) },
    opts: { ...opts, ignoreChanges: (opts.ignoreChanges ?? []).filter((each) => each !== "name") },
  });
  return { deletedWith: release, transformations: [deriveName] };
}
