import { ignoreNotFound } from "../docker/container.ts";
import { type DockerHost, EngineUnreachable } from "../docker/dockerHost.ts";
import { engineAt } from "../docker/engine.ts";
import { commandLine } from "../util/commandLine.ts";
import type { Prepared } from "./prepared.ts";
import type { RecordedResource } from "./state.ts";

/**
 * Identifies an Engine as the state records it: by its ID and its machine's name, since cloned machines share the ID.
 * `host`: as in DOCKER_HOST; by default the current Engine.
 */
export async function readEngineIdentity(host?: string): Promise<string> {
  try {
    const { ID, Name } = await engineAt(host, { timeout: 10_000 }).info();
    return `${ID} (${Name})`;
  } catch (error) {
    throw new EngineUnreachable(`The Docker Engine does not answer: ${(error as Error).message}`, { cause: error });
  }
}

/** The Engine that the cluster was created on; undefined before its first `up`, and for a cluster of an earlier version. */
export const recordedEngine = (resources: readonly RecordedResource[], name = "engine"): string | undefined =>
  resources.find(({ urn }) => urn.endsWith(`::${name}`))?.inputs?.environment?.ENGINE;

/**
 * Throws EngineUnreachable if the state's `resources` are on another Engine than the current one, where they would
 * appear to be deleted. Also throws if the Engine does not respond, unless the caller does not need it (`mayBeDown`).
 */
export async function refuseOtherEngine(
  { dockerHost }: Pick<Prepared, "dockerHost">,
  stack: string,
  resources: readonly RecordedResource[],
  { name = "engine", mayBeDown = false } = {},
): Promise<void> {
  const recorded = recordedEngine(resources, name);
  if (recorded === undefined) return;
  const current = await readEngineIdentity().catch((error) => (mayBeDown ? recorded : Promise.reject(error)));
  if (recorded === current || (await engineHasAnyResource(resources))) return;
  throw new EngineUnreachable(describeOtherEngine(stack, recorded, current, dockerHost));
}

/**
 * Whether the current Engine has any of these containers or networks. If so, it is the cluster's Engine, even if a
 * reinstallation changed its ID or the machine was renamed.
 */
export async function engineHasAnyResource(
  resources: readonly Pick<RecordedResource, "type" | "id">[],
): Promise<boolean> {
  const docker = engineAt();
  const results = await Promise.all(
    resources.map(async ({ type, id }) => {
      if (id === undefined) return false;
      const inspect = {
        "docker:index/container:Container": () => docker.getContainer(id).inspect(),
        "docker:index/network:Network": () => docker.getNetwork(id).inspect(),
      }[type];
      return (await inspect?.().catch(ignoreNotFound)) !== undefined;
    }),
  );
  return results.includes(true);
}

function describeOtherEngine(
  stack: string,
  recorded: string,
  current: string,
  { chosenBy, source }: DockerHost,
): string {
  const switchAdvice = {
    DOCKER_HOST: "unset DOCKER_HOST, or set it to that Engine",
    "docker context": "docker context use NAME (docker context ls lists them)",
    default: "docker context use NAME (docker context ls lists them), or set DOCKER_HOST to that Engine",
  }[chosenBy];
  return [
    `Stack ${stack} is on another Docker Engine than the one in use. Nothing was changed.`,
    `  cluster: ${recorded}`,
    `  in use:  ${current}, chosen by ${source}`,
    `To switch to the cluster's Engine: ${switchAdvice}.`,
    "For a second cluster on the Engine in use, copy the stack file to a new name in configs/.",
    "Only if the cluster's Engine is permanently lost, recreate the cluster here, with new passwords and whatever data this Engine has:",
    `  ${commandLine("destroy")} --stack ${stack} --forget`,
    `  ${commandLine("up")} --stack ${stack}`,
  ].join("\n");
}
