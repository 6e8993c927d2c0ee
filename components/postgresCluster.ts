import type * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { planCluster } from "../src/plan/planCluster.ts";
import { loadSpec } from "../src/plan/stackFile/fromPulumi.ts";
import type { ClusterArgs } from "./args.ts";
import { writeConfigFiles } from "./configFiles.ts";
import { createContext } from "./context.ts";
import { Credentials, createCredentials } from "./credentials.ts";
import { type Declaration, readDeclaration, type SpecArgs } from "./declaration.ts";
import { createImages } from "./image.ts";
import { createNetworks } from "./network.ts";
import { createArbiters, createNodes } from "./nodes.ts";
import { buildOutputs, type Outputs } from "./outputs.ts";
import { runPostDeployHook } from "./postDeployHook.ts";
import { createProxyAndServices } from "./proxy.ts";
import { isMocked } from "./runtime.ts";
import { keepStateCopy } from "./stateCopy.ts";
import { createVolumes } from "./volumes.ts";

export type PostgresClusterArgs = ClusterArgs;

export interface PostgresCluster extends Outputs {}

/**
 * A replicated PostgreSQL cluster on Docker. The resource counts as created once replication is verified.
 *
 * Containers are named after the stack and this resource: `dev-orders-pg-1`.
 */
// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: the constructor assigns every output
export class PostgresCluster extends pulumi.ComponentResource {
  /** All outputs in one object, for a program that exports nothing else. */
  readonly outputs: Outputs;

  /** Creates the cluster that the stack file declares. */
  static async ofStack(options?: pulumi.ComponentResourceOptions): Promise<PostgresCluster> {
    const spec = await loadSpec();
    return new PostgresCluster(spec.stack, { spec }, options);
  }

  constructor(name: string, args: PostgresClusterArgs, options?: pulumi.ComponentResourceOptions);
  /** @internal */
  constructor(name: string, args: SpecArgs, options?: pulumi.ComponentResourceOptions);
  constructor(name: string, args: ClusterArgs | SpecArgs, options: pulumi.ComponentResourceOptions = {}) {
    super("postgres-cluster:index:PostgresCluster", name, {}, options);
    const declaration = readDeclaration(name, args);
    if (isMocked()) this.outputs = mockOutputs(this, declaration);
    else {
      const provider = this.getProvider("docker:index/container:Container") as docker.Provider | undefined;
      const cluster = createContext(this, declaration, provider); // runs the preflight checks

      const networks = createNetworks(cluster);
      const images = createImages(cluster);
      const volumes = createVolumes(cluster, images);
      const credentials = createCredentials(cluster);
      const files = writeConfigFiles(cluster, { volumes, images, credentials });
      const infrastructure = { networks, volumes, images, files };

      const arbiters = createArbiters(cluster, infrastructure);
      const nodes = createNodes(cluster, infrastructure, arbiters);
      const services = createProxyAndServices(cluster, infrastructure);
      const containers = [...arbiters, ...nodes, ...services];

      const verification = runPostDeployHook(cluster, infrastructure, credentials, containers);
      keepStateCopy(cluster, name, containers, verification);
      this.outputs = buildOutputs(cluster, credentials, networks.get(cluster.hosts[0]!)!.name, verification);
    }
    Object.assign(this, this.outputs);
    this.registerOutputs({});
  }
}

/** The outputs for a user's unit test. Contacts no Docker Engine, so a real cluster of the same name is not affected. */
function mockOutputs(parent: pulumi.Resource, { spec, prefix }: Declaration): Outputs {
  const plan = planCluster(spec);
  const credentials = new Credentials(prefix, spec, { parent });
  const cluster = { plan, spec, previewLines: pulumi.output<readonly string[]>([]) };
  return buildOutputs(cluster, credentials, pulumi.output(plan.network), pulumi.output(""));
}
