import { addressOfProvider, sshOptions } from "../../docker/ssh.ts";
import { allHosts } from "../../model/addresses.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { specFromEnvironment } from "../../plan/recordedSpec.ts";
import { findInvalidValue, isEngineAddress, isLocalEngine } from "../../plan/untrustedSpec.ts";
import { type RecordedResource, revealSecrets, secretSignature } from "../../pulumi/state.ts";
import { scriptPath } from "../../util/project.ts";
import { secretValues } from "../../util/redact.ts";

// Pulumi acts on what its state says: it downloads and configures a resource's provider, runs a hook's `delete` command
// in the recorded environment, and deletes each object that the program no longer declares. The state's copy comes from
// a database host, so only what this release would write itself is imported. See ADR 0098.

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape
type Properties = Record<string, any>;

/** The copy has something that no deployment writes. The message names it. */
export class UnexpectedContent extends Error {}

function check(condition: unknown, content: unknown): void {
  if (!condition) throw new UnexpectedContent(`${JSON.stringify(content)}`.slice(0, 200));
}

const pick = (properties: Properties, names: string): Properties =>
  Object.fromEntries(names.split(" ").flatMap((name) => (name in properties ? [[name, properties[name]]] : [])));

const resourceFields =
  "urn type custom id parent provider inputs outputs dependencies propertyDependencies deletedWith ignoreChanges replaceOnChanges additionalSecretOutputs protect retainOnDelete delete pendingReplacement initErrors created modified";

/** Returns the resources to import for the cluster `plan` in a Pulumi stack. Throws UnexpectedContent. */
export function safeResources(resources: readonly RecordedResource[], plan: ClusterPlan, pulumiStack: string) {
  return resources.map((each): RecordedResource => {
    const resource = pick(each, resourceFields);
    const { urn, type, custom, id } = resource;
    const [stackPart, , types] = String(urn).split("::");
    check(stackPart === `urn:pulumi:${pulumiStack}` && types?.split("$").at(-1) === type, urn);
    const revealed: Properties = revealSecrets(resource);
    // What keeps the signature is an asset, which names a file or a URL. Only single properties can be secret.
    check(!JSON.stringify(revealed).includes(secretSignature), urn);
    check(!(secretSignature in { ...resource.inputs, ...resource.outputs }), urn);
    const rebuild = (build: (values: Properties, recorded: Properties) => Properties) => {
      for (const part of ["inputs", "outputs"]) resource[part] &&= build(revealed[part], resource[part]);
    };
    if (/^pulumi:providers:(docker|command|random|tls)$/.test(type)) rebuild((...both) => providerOf(plan, ...both));
    else if (type === "command:local:Command") rebuild((...both) => hookOf(plan, ...both));
    else if (type === "docker:index/volume:Volume") check(id.startsWith(`${plan.stack}-`), id);
    else if (/^docker:index\/(container:Container|network:Network)$/.test(type)) check(/^[\da-f]{64}$/.test(id), id);
    else if (type === "docker:index/remoteImage:RemoteImage") check(revealed.outputs?.keepLocally === true, urn);
    else if (custom) check(/^(tls|random):index\//.test(type), urn);
    else check(!type.startsWith("pulumi:providers:") && !resource.provider, urn); // a component, which has no effect
    return resource as RecordedResource;
  });
}

function checkEngine(plan: ClusterPlan, address: string | undefined): void {
  if (!address) return;
  const isDeclared = allHosts(plan).some(({ docker }) => isLocalEngine(docker ?? process.env.DOCKER_HOST));
  check(isEngineAddress(address) && (isDeclared || !isLocalEngine(address)), address);
}

/** Leaves out the plugin's download address, and the settings that name programs or files. The next `up` sets the program's own. */
function providerOf(plan: ClusterPlan, values: Properties, recorded: Properties): Properties {
  check(/^(\d+\.\d+\.\d+)?$/.test(values.version ?? ""), values.version);
  const address = values.host && addressOfProvider(values);
  checkEngine(plan, address);
  const options = address?.startsWith("ssh://") && values.sshOpts && sshOptions(address);
  return {
    ...pick(recorded, "version host disableDockerDaemonCheck caMaterial certMaterial keyMaterial"),
    ...("__internal" in recorded && { __internal: {} }),
    ...(options && { sshOpts: Array.isArray(values.sshOpts) ? options : JSON.stringify(options) }),
  };
}

/** The variables of the two hooks that have a `delete` command. All other commands run in the environment that the program declares. */
const deleteVariables = new RegExp(
  `^(SPEC_\\w+|DEFAULTS|FILES|IMAGE|FOUND|ENGINE|SCHEMA_FILES|CONTAINERS|SECRETS|MACHINE|STACK|NETWORK|VOLUMES|DOCKER_HOST|${secretValues})$`,
);

function hookOf(plan: ClusterPlan, values: Properties, recorded: Properties): Properties {
  const environment: Properties = values.environment ?? {};
  const { STACK = plan.stack, NETWORK = plan.network, VOLUMES = plan.configVolume, DOCKER_HOST } = environment;
  check(STACK === plan.stack && NETWORK === plan.network, { STACK, NETWORK });
  for (const volume of VOLUMES.split(" ")) check(volume.startsWith(`${plan.stack}-`), volume);
  for (const name of values.delete ? Object.keys(environment) : []) check(deleteVariables.test(name), name);
  checkEngine(plan, DOCKER_HOST);
  if (environment.SPEC_stack || environment.PLAN) {
    const spec = specFromEnvironment(environment);
    const invalid = findInvalidValue(spec, plan.stack);
    if (invalid) throw new UnexpectedContent(invalid);
    for (const { docker } of allHosts(spec)) checkEngine(plan, docker);
  }
  const commands = Object.entries(pick(values, "create update delete")).map(([when, text]) => [when, commandOf(text)]);
  const data = pick(recorded, "environment triggers logging addPreviousOutputInEnv stdout stderr");
  return { ...data, ...Object.fromEntries(commands) };
}

/** The same command, with this checkout's path of the script. */
function commandOf(text: string): string {
  if (text === ":" || text === 'printf %s "$ENGINE"') return text;
  const pattern = /^exec node [^;]*?\/(apply\/(?:main|sameEngine|beginCluster))\.[jt]s'?((?: [\w.-]+)?(?: '[^']*')?)$/;
  const [, script, args] = pattern.exec(text) ?? [];
  check(script, text);
  return `exec node ${scriptPath(script!)}${args}`;
}
