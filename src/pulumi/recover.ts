import type Docker from "dockerode";
import { stopTimeoutSeconds } from "../docker/timeLimits.ts";
import { stackConfigPath } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import { createProgress, say } from "../util/progress.ts";
import { addSecretValues, secretValues } from "../util/redact.ts";
import { runCommand } from "../util/subprocess.ts";
import { Unreadable, UserError } from "../util/userError.ts";
import { stackStateFile } from "./backend.ts";
import { releaseStaleLocks } from "./locks.ts";
import { lacksPassphrase, passphraseAdvice } from "./passphrase.ts";
import type { Prepared } from "./prepared.ts";
import { capturePulumi } from "./runPulumi.ts";
import { readEngineIdentity, recordedEngine } from "./sameEngine.ts";
import { lostStateAdvice } from "./stack.ts";
import { hasSecretInputs, parseStackState, readStackState, resourceNameOf, type StackState } from "./state.ts";

/**
 * Cleans up after an interrupted run, so that the next one can continue: removes its stack lock and pending operations.
 * Returns extra arguments for the next run: `--refresh` after an interruption, since the state may list deleted
 * resources. Throws a UserError while another process is changing the stack, or if the stack has containers that are
 * not in its state. `keep`: the names of untracked containers that must stay for now.
 */
export async function recoverInterrupted(
  prepared: Prepared,
  stack: string,
  engines: readonly Docker[],
  keep: readonly string[] = [],
): Promise<readonly string[]> {
  await releaseStaleLocks(prepared, stack);
  const state = await readStackState(prepared, stack);
  const { resources, pending } = state;
  if (pending.length > 0) {
    const operations = pending.map(({ type, resource }) => `${type} ${resourceNameOf(resource.urn)}`);
    say(`The previous run was interrupted while ${operations.join(", ")}: checking what exists, then continuing.`);
  }
  const known = await removeUntrackedObjects(stack, engines, state, keep);
  await refuseUntrackedObjects(prepared, stack, engines, known);
  const recorded = recordedEngine(resources);
  const current = recorded === undefined ? undefined : await readEngineIdentity();
  if (pending.some(({ type }) => type === "creating") || recorded !== current) {
    // An import clears all pending operations, which is Pulumi's documented way, and changes nothing else in the state.
    const exported = await capturePulumi(prepared, ["stack", "export", "--stack", stack]);
    const text = recorded && current ? exported.replaceAll(recorded, current) : exported;
    await capturePulumi(prepared, ["stack", "import", "--stack", stack], text);
  }
  return pending.length + keep.length > 0 ? ["--refresh"] : [];
}

/** For use inside the Pulumi program: the stack's state before this run. Throws Unreadable. */
export async function exportStackState(stack: string, isInline: boolean): Promise<StackState> {
  const args = ["stack", "export", "--non-interactive", "--stack", stack];
  try {
    const state = parseStackState(await runCommand("pulumi", args));
    if (!hasSecretInputs(state)) return state;
    const revealed = parseStackState(await runCommand("pulumi", [...args, "--show-secrets"]));
    // The impact of an edit names the previous values.
    addSecretValues(
      revealed.resources.flatMap(({ inputs }) => JSON.parse(inputs?.environment?.[secretValues] ?? "[]")),
    );
    return revealed;
  } catch (error) {
    if (lacksPassphrase(error as Error)) throw new Unreadable("Pulumi's state cannot be decrypted", passphraseAdvice);
    const remedy = isInline
      ? "set PULUMI_BACKEND_URL and the backend's credentials in your own process, and not only in `envVars`"
      : "check the backend and its credentials";
    throw new Unreadable(
      `Pulumi's state cannot be read: ${(error as Error).message}`,
      `${remedy}. With \`pulumi\` in PATH, this must work in ${process.cwd()}: pulumi ${args.join(" ")}`,
    );
  }
}

/**
 * Removes untracked containers and networks, whose names would clash with those that Pulumi is about to create. These
 * are the objects that an interrupted run was creating, and any untracked container next to ones that the state tracks
 * or has verified (a `pulumi refresh` against another Engine drops them all from the state). Volumes are never touched,
 * since Docker adopts an existing one. The containers in `keep` stay, as do all networks then. Returns the tracked and
 * the kept ids.
 */
export async function removeUntrackedObjects(
  stack: string,
  engines: readonly Docker[],
  state: StackState,
  keep: readonly string[] = [],
): Promise<ReadonlySet<string>> {
  const { known, untracked } = await compareWithState(stack, engines, state);
  const progress = createProgress();
  for (const { kind, id, name, remove } of untracked) {
    if (kind === "network" ? keep.length > 0 : keep.includes(name)) known.add(id);
    else
      await progress.step(`Removing the ${kind} ${name}, which is not in Pulumi's state and will be recreated`, remove);
  }
  return known;
}

/**
 * Compares a stack's Docker objects with its state. `known`: the ids in the state. `knowsSome`: whether the state
 * tracks or has verified any of the objects. `untracked`: the objects that may be removed. `unknownContainers`: the
 * names of containers that the state does not mention at all.
 */
export async function compareWithState(stack: string, engines: readonly Docker[], { resources, pending }: StackState) {
  // A resource with a pending replacement has been deleted, as far as Pulumi knows.
  const known = new Set(resources.flatMap(({ id, pendingReplacement }) => (pendingReplacement ? [] : (id ?? []))));
  const creating = pending.filter(({ type }) => type === "creating").map(({ resource }) => resource);
  const newNames = new Set(creating.flatMap(({ inputs }) => inputs?.name ?? []));
  const hooks = resources.filter(({ urn }) => urn.endsWith("convergence")); // a program may have several clusters
  const verified = hooks.flatMap(({ inputs }) => inputs?.environment?.CONTAINERS?.split(" ") ?? []);
  const { containers, networks } = await listStackObjects(stack, engines);
  const hasVerifiedSome = containers.some(({ id }) => verified.includes(id));
  const knowsSome = hasVerifiedSome || [...containers, ...networks].some(({ id }) => known.has(id));
  const untracked = [
    ...containers.filter(({ name }) => knowsSome || newNames.has(name)),
    ...networks.filter(({ name }) => hasVerifiedSome || newNames.has(name)),
  ].filter(({ id }) => !known.has(id));
  const unknown = containers.filter(({ id, name }) => !known.has(id) && !verified.includes(id) && !newNames.has(name));
  return { known, knowsSome, untracked, unknownContainers: unknown.map(({ name }) => name) };
}

/** A container or network with the stack's label, whether or not the state tracks it. */
interface StackObject {
  readonly kind: "container" | "network";
  readonly id: string;
  readonly name: string;
  /** A container is stopped first, so that PostgreSQL shuts down cleanly. Its named volumes stay. */
  remove(): Promise<void>;
}

/** The containers and networks with the stack's label, except job containers. */
async function listStackObjects(stack: string, engines: readonly Docker[]) {
  const lists = await Promise.all(engines.map((docker) => listObjectsOnEngine(docker, stack)));
  return { containers: lists.flatMap((each) => each.containers), networks: lists.flatMap((each) => each.networks) };
}

async function listObjectsOnEngine(docker: Docker, stack: string) {
  const filters = { label: [`${labels.stack}=${stack}`] };
  const containers = (await docker.listContainers({ all: true, filters })).filter(
    ({ Labels }) => !(labels.temporary in Labels),
  );
  return {
    containers: containers.map(({ Id: id, Names }): StackObject => {
      const handle = docker.getContainer(id);
      const remove = async () => {
        await ignoreAlreadyGone(handle.stop({ t: stopTimeoutSeconds }));
        await ignoreAlreadyGone(handle.remove({ force: true, v: true }));
      };
      return { kind: "container", id, name: (Names[0] ?? id).replace(/^\//, ""), remove };
    }),
    networks: (await docker.listNetworks({ filters })).map(({ Id: id, Name: name }): StackObject => {
      return { kind: "network", id, name, remove: () => ignoreAlreadyGone(docker.getNetwork(id).remove()) };
    }),
  };
}

/** Ignores "already removed" (404) and "already stopped" (304). */
async function ignoreAlreadyGone(request: Promise<unknown>): Promise<void> {
  try {
    await request;
  } catch (error) {
    if (![304, 404].includes((error as { statusCode?: number }).statusCode ?? 0)) throw error;
  }
}

/** Throws a UserError if the stack has containers or networks that are not in its state, which is then lost or elsewhere. */
export async function refuseUntrackedObjects(
  { backend }: Prepared,
  stack: string,
  engines: readonly Docker[],
  known: ReadonlySet<string>,
): Promise<void> {
  const { containers, networks } = await listStackObjects(stack, engines);
  const unknown = [...containers, ...networks].filter(({ id }) => !known.has(id));
  if (unknown.length === 0) return;
  const names = unknown.map(({ kind, name }) => `${kind} ${name}`).sort();
  throw new UserError(
    [
      `Stack ${stack} has Docker objects that are not in Pulumi's state: ${names.join(", ")}. Nothing was changed.`,
      otherProjectAdvice(stack),
      `Otherwise the state is elsewhere, or it was lost. The current backend is ${backend.url.replace(/\?.*/, "")}; another checkout`,
      "has its own, and PULUMI_BACKEND_URL or `pulumi login` selects a different one.",
      ...lostStateAdvice(stack),
    ].join("\n"),
  );
}

/** Advice for a name clash: projects without a `projectId` can't be told apart automatically. */
export const otherProjectAdvice = (stack: string): string =>
  `If that is another project's cluster, leave it alone: rename ${stackConfigPath(stack)}, choose another \`port\` in it, and use the new name as --stack.`;

/**
 * Removes the stack's containers, networks, `disposableVolumes` and state, which need not be readable: this recovers
 * from a lost state or passphrase. Data volumes stay, and the next `up` adopts them. Returns the removed containers and
 * networks.
 */
export async function forgetStack(
  prepared: Prepared,
  stack: string,
  engines: readonly Docker[],
  disposableVolumes: readonly string[],
): Promise<readonly string[]> {
  await releaseStaleLocks(prepared, stack);
  const { containers, networks } = await listStackObjects(stack, engines);
  const names = containers.map(({ name }) => name).sort();
  if (names.length > 0) {
    await createProgress().step(`Stopping and removing ${names.join(", ")}`, () =>
      Promise.all(containers.map(({ remove }) => remove())),
    );
  }
  for (const { remove } of networks) await remove();
  const volumes = engines.flatMap((docker) => disposableVolumes.map((volume) => docker.getVolume(volume)));
  for (const volume of volumes) await ignoreAlreadyGone(volume.remove());
  if (stackStateFile(prepared.backend, stack) !== undefined || prepared.backend.folder === undefined) {
    await capturePulumi(prepared, ["stack", "rm", stack, "--force", "--yes", "--preserve-config"]);
  }
  return [...names, ...networks.map(({ name }) => name)];
}
