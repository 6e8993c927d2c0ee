import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { engineAt } from "../docker/engine.ts";
import { type HostSpec, stackConfigPath } from "../model/clusterSpec.ts";
import { labels } from "../model/labels.ts";
import { ifFileExists, projectDir } from "../util/project.ts";
import { Unreadable, UserError } from "../util/userError.ts";
import type { RecordedResource } from "./state.ts";

/**
 * The project's id from Pulumi.yaml, which `init` generates and all checkouts share. It tells projects apart:
 * containers, volumes and Pulumi's state are named after the stack alone, and two applications may both call theirs
 * `quorum`. Undefined in a clone, and in a project created by an earlier `init`.
 */
export function projectId(project: string = projectDir): string | undefined {
  const text = ifFileExists(() => readFileSync(join(project, "Pulumi.yaml"), "utf8")) ?? "";
  const id = text.includes("projectId") ? parseDocument(text).get("projectId") : undefined;
  return id === undefined || id === null ? undefined : String(id);
}

/** The labels of a stack's Docker objects. */
export function stackLabels(stack: string): Record<string, string> {
  const id = projectId();
  return { [labels.stack]: stack, ...(id !== undefined && { [labels.project]: id }) };
}

/** For each of a stack's volumes, the id of the project that created it. */
type Owners = readonly (string | undefined)[];

/**
 * Reads the owners from the stack's volumes, which outlive its containers and `destroy`. The first host to report
 * volumes decides, so a host that is down causes no delay. An unreachable Engine counts as having none: no command can
 * change it. Throws Unreadable if an Engine responds, but shows no owner because of an error.
 */
export function readVolumeOwners(stack: string, hosts: readonly Pick<HostSpec, "docker">[]): Promise<Owners> {
  const decided = new AbortController();
  const perHost = hosts.map(async ({ docker }) => {
    const owners = await readOwnersOnHost(stack, docker, decided.signal);
    if (owners.length === 0) throw new Error("no volumes");
    return owners;
  });
  return Promise.any(perHost)
    .catch(({ errors }: AggregateError) => {
      const unreadable = errors.find((error) => error instanceof Unreadable);
      if (unreadable) throw unreadable;
      return [];
    })
    .finally(() => decided.abort());
}

async function readOwnersOnHost(stack: string, docker: string | undefined, abortSignal: AbortSignal): Promise<Owners> {
  const engine = engineAt(docker, { timeout: 8_000 });
  const filters = { label: [`${labels.stack}=${stack}`] };
  try {
    const { Volumes } = await engine.listVolumes({ filters, abortSignal });
    // Docker returns null for no volumes, despite the type.
    return (Volumes ?? []).map(({ Labels }) => Labels[labels.project]);
  } catch (error) {
    abortSignal.throwIfAborted();
    // A broken volume driver must not block `status` or `failover`, and the containers have the same label.
    const [listed] = await Promise.allSettled([engine.listContainers({ all: true, filters, abortSignal })]);
    if (listed.status === "fulfilled" && listed.value.length > 0)
      return listed.value.map(({ Labels }) => Labels[labels.project]);
    const responds = listed.status === "fulfilled" || (error as { statusCode?: number }).statusCode !== undefined;
    if (!responds) return [];
    throw new Unreadable(
      `Docker does not list its volumes, which show the project that owns ${stack}: ${(error as Error).message}`,
      `repair Docker${docker ? ` at ${docker}` : ""}, until \`docker volume ls\` works`,
    );
  }
}

function ownersInState(stack: string, resources: readonly RecordedResource[]): Owners {
  return resources.flatMap(({ type, inputs }) => {
    const volumeLabels = new Map(
      type === "docker:index/volume:Volume" ? inputs?.labels?.map(({ label, value }) => [label, value]) : [],
    );
    return volumeLabels.get(labels.stack) === stack ? [volumeLabels.get(labels.project)] : [];
  });
}

interface OwnerSources {
  readonly hosts?: readonly Pick<HostSpec, "docker">[] | undefined;
  /** The resources in the stack's state. */
  readonly resources?: readonly RecordedResource[] | undefined;
}

/** Throws a UserError if another project has a stack of this name on these hosts, or has written this state. */
export async function refuseOtherProject(
  stack: string,
  { hosts = [], resources = [] }: OwnerSources,
  project = projectDir,
): Promise<void> {
  const ownId = projectId(project);
  const refuse = (owners: Owners, where: string) => {
    if (owners.length === 0 || owners.includes(ownId)) return;
    const describe = (id: string | undefined) => (id === undefined ? "has no `projectId`" : `has \`projectId: ${id}\``);
    throw new UserError(
      [
        `Stack ${stack} ${where} belongs to another project. Nothing was changed.`,
        `That project's Pulumi.yaml ${describe(owners[0])}; ${join(project, "Pulumi.yaml")} ${describe(ownId)}.`,
        `For a cluster of your own, rename ${stackConfigPath(stack)}, choose another \`port\` in it, and use the new name as --stack.`,
      ].join("\n"),
    );
  };
  refuse(ownersInState(stack, resources), "in Pulumi's backend");
  refuse(await readVolumeOwners(stack, hosts), "on Docker");
}
