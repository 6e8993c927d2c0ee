import type * as command from "@pulumi/command";
import type * as pulumi from "@pulumi/pulumi";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import type { HostSpec } from "../src/model/clusterSpec.ts";
import type { Rollout } from "../src/reconcile/rollout.ts";
import type { Declaration } from "./declaration.ts";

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
  /** Decides when each container may be replaced. Undefined in a preview. */
  readonly rollout: pulumi.Output<Rollout | undefined>;
  /** In a preview: what `up` would repair, and the impact of the edit. */
  readonly previewLines: pulumi.Output<readonly string[]>;
  /** Records the cluster's Docker Engine. Undefined if `hosts` is declared, since each Engine is then named explicitly. */
  readonly engineRecord: command.local.Command | undefined;
  /** Points hooks to the Engine of the program's own Docker provider, if there is one. */
  readonly providerEnvironment: { readonly DOCKER_HOST?: pulumi.Output<string> };
  /** The address of that Engine, known after preflight; undefined for the default Engine. */
  readonly dockerHost: pulumi.Output<string | undefined>;
}

/** One Docker host. A cluster that declares no `hosts` has a single one, without a name. */
export interface Host extends HostSpec {
  /** For Docker resources on this host. */
  readonly options: pulumi.CustomResourceOptions;
  /** For hooks that work on this host. */
  readonly environment: { readonly DOCKER_HOST?: pulumi.Input<string> };
  /** The address of the host's Engine, as in DOCKER_HOST; undefined for the default Engine. */
  readonly dockerHost: pulumi.Output<string | undefined>;
  /** In a preview: the machine does not exist yet, or will be replaced. */
  readonly isPending: boolean;
  /** Names a resource that exists once per host: `files`, `files-a`. */
  resourceName(base: string): string;
}
