import { backupPorts, describeAllowedHosts } from "../../model/addresses.ts";
import type { ContainerPlan } from "../../model/clusterPlan.ts";
import type { ClusterSpec, HostSpec } from "../../model/clusterSpec.ts";
import { planContainer } from "../../model/containers.ts";
import type { Keys } from "../../model/keys/key.ts";
import type { Section, Values } from "../../model/keys/section.ts";
import { paths } from "../../model/paths.ts";
import { folderSchema, hostSchema, scheduleSchema } from "./schemas.ts";

export const restoreTestKeys = {
  schedule: {
    text: "Schedule of restore tests. The first backup, and one that is taken with the `backup` command, are always tested.",
    schema: scheduleSchema,
    otherwise: "after every backup",
  },
  folder: {
    text: "Folder on the Docker host for the restored copy, which is as large as the database.",
    schema: folderSchema,
    otherwise: "a Docker volume",
  },
  host: {
    text: "The host that runs the restore tests. Requires `folder`.",
    schema: hostSchema,
    otherwise: "`backups.host`",
  },
} satisfies Keys;

export type RestoreTestSpec = Values<typeof restoreTestKeys>;

export function readRestoreTest(given: Section<typeof restoreTestKeys>, hosts: readonly HostSpec[]): RestoreTestSpec {
  const values = given.values();
  if (values.host === undefined) return values;
  if (!hosts.some(({ name }) => name === values.host))
    given.refuse("host", "is not among the database `hosts`", describeAllowedHosts(hosts));
  else if (given.get("folder") === undefined)
    given.refuse("host", "is set without `folder`", "both keys, or only `folder`");
  return values;
}

/** The container that runs the tests of a backup container, if they run on another host. */
export function testerOf({ backups }: Pick<ClusterSpec, "backups">, backupContainer: string): string | undefined {
  const { host = backups?.host } = backups?.restoreTest ?? {};
  return host === backups?.host ? undefined : backupContainer.replace("backup", "restore-test");
}

export const scratchMount = (folder: string) => ({
  key: "backups.restoreTest.folder",
  host: folder,
  path: `${paths.backups}/scratch`,
  parts: [],
});

/** Adds the folder or the container for its restore tests to the backup container number `index`. */
export function withRestoreTests(spec: ClusterSpec, backup: ContainerPlan, index: number): ContainerPlan[] {
  const { folder, host } = spec.backups!.restoreTest ?? {};
  if (folder === undefined) return [backup];
  const scratch = scratchMount(folder);
  const name = testerOf(spec, backup.name);
  if (name === undefined) return [{ ...backup, scratch }];
  const tester = planContainer(spec, "restore-test", {
    name,
    command: ["backup", "serve-tests"],
    scratch,
    cpuShares: backup.cpuShares!,
    startsServers: backup.startsServers!,
    host: host!,
    published: backupPorts(spec.internalPorts!, index), // which are free on that host
  });
  return [backup, tester];
}
