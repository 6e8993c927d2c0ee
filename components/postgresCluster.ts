import type * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import { isMultiHost } from "../src/model/addresses.ts";
import { planCluster } from "../src/plan/planCluster.ts";
import { loadSpec } from "../src/plan/stackFile/fromPulumi.ts";
import { UserError } from "../src/util/userError.ts";
import type { ClusterArgs } from "./args.ts";
import { writeConfigFiles } from "./configFiles.ts";
import { createContext } from "./createContext.ts";
import { Credentials, createCredentials } from "./credentials.ts";
import { type Declaration, readDeclaration, registeredInputs, type SpecArgs } from "./declaration.ts";
import { createImages } from "./image.ts";
import { Inputs } from "./inputs.ts";
import { surveyProgram } from "./machines.ts";
import { createNetworks } from "./network.ts";
import { createArbiters, createNodes } from "./nodes.ts";
import { buildOutputs, lateOutputs, type Outputs } from "./outputs.ts";
import { runPostDeployHook } from "./postDeployHook.ts";
import { createProxyAndServices } from "./proxy.ts";
import { abort, isMocked } from "./runtime.ts";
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
  private readonly declared: Promise<pulumi.Inputs> = Promise.resolve({});

  /** Creates the cluster that the stack file declares. */
  static async ofStack(options?: pulumi.ComponentResourceOptions): Promise<PostgresCluster> {
    const spec = await loadSpec();
    return new PostgresCluster(spec.stack, { spec }, options);
  }

  constructor(name: string, args: PostgresClusterArgs, options?: pulumi.ComponentResourceOptions);
  /** @internal */
  constructor(name: string, args: SpecArgs, options?: pulumi.ComponentResourceOptions);
  constructor(name: string, args: ClusterArgs | SpecArgs, options: pulumi.ComponentResourceOptions = {}) {
    const inputs = "spec" in args ? undefined : new Inputs(args, `PostgresCluster "${name}"`);
    const transformations = [...(inputs ? [inputs.transformation] : []), ...(options.transformations ?? [])];
    super("postgres-cluster:index:PostgresCluster", name, registeredInputs(args), { ...options, transformations });
    const declaration = readDeclaration(name, inputs?.args ?? args);
    if (inputs && (inputs.late.length > 0 || isMultiHost(declaration.spec))) {
      const declared = declareWhenResolved(this, name, inputs, options.dependsOn !== undefined);
      this.outputs = lateOutputs(declaration.spec, (key) => declared.then((outputs) => inputs.mark(outputs[key])));
      this.declared = declared.then(() => ({}));
    } else this.outputs = declareResources(this, name, declaration);
    Object.assign(this, this.outputs);
    this.registerOutputs(this.declared);
  }

  /** Pulumi waits for this before it looks for the children of a component in `dependsOn`. */
  protected override async initialize(): Promise<unknown> {
    await Promise.resolve(); // the base class calls this before the constructor has ended
    return this.declared;
  }
}

/** Unlike an `apply`, this also declares the resources in a preview with unknown values. */
async function declareWhenResolved(
  parent: pulumi.Resource,
  name: string,
  inputs: Inputs<ClusterArgs>,
  hasDependencies: boolean,
): Promise<Outputs> {
  try {
    await Promise.all([inputs.resolve(), new Promise((resolve) => parent.urn.apply(resolve))]);
    if (inputs.unknown.length > 0 && !pulumi.runtime.isDryRun())
      throw new UserError(
        `PostgresCluster "${name}" needs ${inputs.unknown[0]!.path}, whose resource has failed or is not among the targets.`,
      );
    const declaration = readDeclaration(name, inputs.args);
    const survey = isMocked() ? undefined : await surveyProgram(declaration, inputs, hasDependencies);
    return declareResources(parent, name, { ...declaration, survey });
  } catch (error) {
    return error instanceof UserError || error instanceof pulumi.RunError ? abort(error) : Promise.reject(error);
  }
}

function declareResources(parent: pulumi.Resource, name: string, declaration: Declaration): Outputs {
  if (isMocked()) return mockOutputs(parent, declaration);
  const provider = parent.getProvider("docker:index/container:Container") as docker.Provider | undefined;
  const cluster = createContext(parent, declaration, provider); // runs the preflight checks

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
  return buildOutputs(cluster, credentials, networks.get(cluster.hosts[0]!)!.name, verification);
}

/** The outputs for a user's unit test. Contacts no Docker Engine, so a real cluster of the same name is not affected. */
function mockOutputs(parent: pulumi.Resource, { spec, prefix }: Declaration): Outputs {
  const plan = planCluster(spec);
  const credentials = new Credentials(prefix, spec, { parent });
  const cluster = { plan, spec, previewLines: pulumi.output<readonly string[]>([]) };
  return buildOutputs(cluster, credentials, pulumi.output(plan.network), pulumi.output(""));
}
