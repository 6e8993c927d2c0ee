import { caFileOf } from "../cluster/pki/caFile.ts";
import { connectionString } from "../cluster/proxy/connectionString.ts";
import type { Declared } from "../model/change.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import type { Secrets } from "../model/secrets.ts";
import { features } from "../plan/features.ts";
import { planCluster } from "../plan/planCluster.ts";
import { specFromEnvironment } from "../plan/recordedSpec.ts";
import type { Prepared } from "../pulumi/prepared.ts";
import { capturePulumi } from "../pulumi/runPulumi.ts";
import { diagnoseSecretsFailure, listStacks, readStackConfig } from "../pulumi/stack.ts";
import type { RecordedResource } from "../pulumi/state.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { projectDir } from "../util/project.ts";
import { UserError } from "../util/userError.ts";
import { findProgramSpec } from "./programSpec.ts";

/** A cluster as last applied, read from the inputs of the post-deploy hook in Pulumi's state. */
export interface AppliedCluster {
  readonly spec: ClusterSpec;
  readonly plan: ClusterPlan;
  readonly secrets: Secrets;
  readonly image: string;
  /** For clients on this machine, password included. The first routes to the primary, the second to any standby. */
  readonly connectionString: string;
  readonly readOnlyConnectionString: string;
  /** For the endpoints that features add, by name, such as `pooled`. */
  readonly connectionStrings: Readonly<Record<string, string>>;
}

/** The post-deploy hook as of its last successful run, if any. `prefix`: of the names of a program's resources. */
export const findPostDeployHook = (resources: readonly RecordedResource[], prefix = "") =>
  resources.find(({ urn }) => urn.endsWith(`::${prefix}convergence`));

/** The last applied spec and plan, without secrets; undefined before the first successful `up`. */
export function readLastApplied(resources: readonly RecordedResource[], prefix = ""): Declared | undefined {
  const environment = findPostDeployHook(resources, prefix)?.inputs?.environment;
  const spec = environment && specFromEnvironment(environment);
  return spec && { spec, plan: planCluster(spec) };
}

/** Prepares Docker and Pulumi for `appliedCluster`. `name`: a stack, or a cluster in a user's own program. */
export const prepareApplied = (name: string, { quiet = false } = {}): Promise<Prepared> =>
  prepare({
    quiet,
    ...(listStacks(projectDir).includes(name) ? { stack: name, docker: "answers" } : { pulumi: true }),
  });

/** Reads the last applied cluster, with its secrets. Throws a UserError if no `up` has completed. */
export async function appliedCluster(prepared: Prepared, stack: string): Promise<AppliedCluster> {
  const environment = await readHookEnvironment(prepared, stack);
  if (environment === undefined) {
    const command = listStacks(prepared.project).includes(stack)
      ? `${commandLine("up")} --stack ${stack}`
      : "pulumi up";
    throw new UserError(`No \`up\` of stack ${stack} has completed with this Pulumi state, so it has no passwords.
For a new cluster, run \`${command}\`.
For one that was created elsewhere, use its state (PULUMI_BACKEND_URL) and passphrase, or: ${commandLine("adopt")} --stack ${stack}`);
  }
  const spec = specFromEnvironment(environment);
  const plan = planCluster(spec);
  const secrets = JSON.parse(environment.SECRETS!);
  const caFile = caFileOf(stack, prepared.project);
  const stringTo = (port: number) => connectionString(plan, port, secrets.owner, caFile);
  const endpoints = features.flatMap((each) => each.endpoints?.(spec) ?? []);
  return {
    spec,
    plan,
    secrets,
    image: environment.IMAGE!,
    connectionString: stringTo(plan.port),
    readOnlyConnectionString: stringTo(plan.readOnlyPort),
    connectionStrings: Object.fromEntries(endpoints.map(({ name, port }) => [name, stringTo(port)])),
  };
}

export async function findSpecInState(name: string): Promise<ClusterSpec | undefined> {
  const environment = await readHookEnvironment(await prepareApplied(name, { quiet: true }), name);
  return environment && specFromEnvironment(environment);
}

/** Undefined if the stack is not deployed. */
export async function readAppliedSecrets(prepared: Prepared, stack: string): Promise<Secrets | undefined> {
  const environment = await readHookEnvironment(prepared, stack);
  return environment && JSON.parse(environment.SECRETS!);
}

/** The post-deploy hook's environment. In a user's program, `name` is the stack's name plus the resource's: `dev-orders`. */
async function readHookEnvironment(prepared: Prepared, name: string): Promise<Record<string, string> | undefined> {
  if (listStacks(prepared.project).includes(name)) {
    return hookEnvironment(JSON.parse(await exportState(prepared, name)), "convergence");
  }
  const stacks: readonly { name: string }[] = JSON.parse(await capturePulumi(prepared, ["stack", "ls", "--json"]));
  for (const { name: stack } of stacks.filter((each) => name.startsWith(`${each.name}-`))) {
    const resource = `${name.slice(stack.length + 1)}-convergence`;
    const environment = hookEnvironment(JSON.parse(await exportState(prepared, stack)), resource);
    if (environment) return environment;
  }
  if (!findProgramSpec(name)) readStackConfig(prepared.project, name); // throws an error that lists the stacks
  return undefined;
}

async function exportState(prepared: Prepared, stack: string): Promise<string> {
  try {
    return await capturePulumi(prepared, ["stack", "export", "--show-secrets", "--stack", stack]);
  } catch (error) {
    if (listStacks(prepared.project).includes(stack)) await diagnoseSecretsFailure(prepared, stack);
    else if (/incorrect passphrase/.test((error as Error).message)) {
      throw new UserError(
        `The passphrase from ${prepared.passphrase.source} is wrong for stack ${stack}. Set PULUMI_CONFIG_PASSPHRASE, or PULUMI_CONFIG_PASSPHRASE_FILE, as for \`pulumi up\`.`,
      );
    }
    throw error;
  }
}

interface ExportedState {
  readonly deployment?: {
    readonly resources?: readonly RecordedResource[];
  };
}

function hookEnvironment({ deployment }: ExportedState, name: string): Readonly<Record<string, string>> | undefined {
  return environmentOf(deployment?.resources?.find(({ urn }) => urn.endsWith(`::${name}`)));
}

/** A hook's environment. Pulumi exports a secret value as an object whose `plaintext` holds the value's JSON. */
export function environmentOf(hook: RecordedResource | undefined): Readonly<Record<string, string>> | undefined {
  const environment = hook?.inputs?.environment;
  if (environment === undefined) return undefined;
  const unwrap = (value: string | { plaintext: string }): string =>
    typeof value === "string" ? value : unwrap(JSON.parse(value.plaintext));
  return Object.fromEntries(Object.entries(environment).map(([name, value]) => [name, unwrap(value)]));
}
