import { backupPorts, findHost } from "../../model/addresses.ts";
import { backupsVolume, type ClusterPlan, type ContainerPlan } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { planContainer } from "../../model/containers.ts";
import { paths } from "../../model/paths.ts";
import { defaultVersion, otherVersionOf, versionOf } from "../../model/postgres/versions.ts";
import { UserError } from "../../util/userError.ts";
import type { BackupsSpec } from "./keys.ts";
import { scratchMount, withRestoreTests } from "./restoreTest.ts";

// Up to three containers run the same backup program: the main one, a standby for the same bucket, and one for the second
// repository. See ADR 0099.

/** What one of those containers does. `kind` is undefined for the main one. */
export interface BackupService extends BackupsSpec {
  readonly kind?: "standby" | "second";
}

type Spec = Pick<ClusterSpec, "hosts" | "backups">;

/** Preferably on the other site. The host of the restore tests has no port left. */
export function standbyService({ hosts, backups }: Spec): BackupService | undefined {
  if (!backups?.repository.s3) return undefined;
  const others = hosts.filter(({ name }) => name !== backups.host && name !== backups.restoreTest?.host);
  const host = others.findLast(({ site }) => site !== findHost(hosts, backups.host)?.site) ?? others.at(-1);
  return host && { ...backups, host: host.name!, kind: "standby" };
}

export const secondService = ({ backups }: Spec): BackupService | undefined =>
  backups?.second && { ...backups, ...backups.second, kind: "second" };

export const backupServices = (spec: Spec): BackupService[] =>
  [spec.backups, standbyService(spec), secondService(spec)].filter((each) => each !== undefined);

/** One service for each repository. */
export const repositoriesOf = (spec: Spec): BackupService[] =>
  backupServices(spec).filter(({ kind }) => kind !== "standby");

export type RepositoryName = "first" | "second";

/** For the option `--repository`. */
export function chooseRepository(
  spec: Spec & Pick<ClusterSpec, "stack">,
  name: RepositoryName = "first",
): BackupService {
  if (!spec.backups) throw new UserError(`Stack ${spec.stack} has no backups: its \`backups\` are turned off.`);
  const service = name === "second" ? secondService(spec) : spec.backups;
  if (!service) throw new UserError(`Stack ${spec.stack} has no second repository: \`backups.second\` is not set.`);
  return service;
}

type Kind = Pick<BackupService, "kind">;

export const withKind = (name: string, { kind }: Kind): string => (kind ? `${name}-${kind}` : name);

/** The folder of a service's config files, the stack key of its repository, and that of its bucket's secret. */
export const namesOf = ({ kind }: Kind) =>
  kind === "second"
    ? { config: "backup-second", key: "backups.second", secretKey: "secondS3SecretKey" }
    : { config: "backup", key: "backups", secretKey: "s3SecretKey" };

export const volumeOf = (stack: string, { kind }: Kind): string =>
  kind === "second" ? `${backupsVolume(stack)}-second-data` : backupsVolume(stack);

/** Each PostgreSQL version has its own backup containers, because a restore test starts a server of that version. */
const containerOfVersion = (spec: Pick<ClusterSpec, "postgres">, version: number, service: Kind): string =>
  withKind(version === versionOf(spec) ? "backup" : "backup-other", service);

/** Returns the name of the backup container that serves a scope. */
export function backupContainerFor(
  plan: Pick<ClusterPlan, "nodes" | "postgres">,
  scope: string,
  service: Kind = {},
): string {
  const { postgres = defaultVersion } = plan.nodes.find((node) => node.scope === scope)!;
  return containerOfVersion(plan, postgres, service);
}

export function planBackupContainers(spec: ClusterSpec, service: BackupService): ContainerPlan[] {
  const { host, repository, kind, restoreTest } = service;
  const folder = repository.folder && {
    key: `${namesOf(service).key}.folder`,
    host: repository.folder,
    path: paths.repositoryFolder,
    parts: ["archive", "backup"],
  };
  // By these, the container tells a declared move of the repository from a loss.
  const place = host && !repository.s3 ? [repository.folder ?? "", host] : folder ? [folder.host] : [];
  return [versionOf(spec), otherVersionOf(spec) ?? []].flat().flatMap((version, index) => {
    const container = planContainer(spec, "backup", {
      name: containerOfVersion(spec, version, service),
      command: ["backup", ...(place.length > 0 ? ["serve", ...place] : [])],
      volumeMount: {
        volume: volumeOf(spec.stack, service),
        path: paths.backups,
        isRetained: true,
        resource: withKind("backups", service),
      },
      ...(folder && { folder }),
      metrics: { port: 8010 },
      cpuShares: 256,
      startsServers: version,
      ...(host && { host }),
      // The second repository fetches the WAL itself.
      ...(host && kind !== "second" && { published: backupPorts(spec.internalPorts!, index) }),
      ...(kind && restoreTest?.folder && { scratch: scratchMount(`${restoreTest.folder}/${kind}`) }),
    });
    return kind ? container : withRestoreTests(spec, container, index);
  });
}
