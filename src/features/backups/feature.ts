import { archiveSlot, secondArchiveSlot } from "../../cluster/config/settings.ts";
import { hostAndPort } from "../../model/addresses.ts";
import { type ClusterPlan, containersWithRole } from "../../model/clusterPlan.ts";
import type { AddressResolver, Feature } from "../../model/feature.ts";
import { secretsFolder } from "../../model/paths.ts";
import { onSameSite } from "../../model/sites.ts";
import { edits } from "./edits.ts";
import { keys, read } from "./keys.ts";
import {
  renderArchiving,
  renderRepository,
  renderSchedule,
  renderSecondLocks,
  renderSecrets,
  renderServers,
  secondLocksFile,
} from "./pgbackrest.ts";
import { testerOf } from "./restoreTest.ts";
import {
  type BackupService,
  backupContainerFor,
  backupServices,
  namesOf,
  planBackupContainers,
  repositoriesOf,
  standbyService,
} from "./services.ts";

/** pgBackRest's repository host: it takes backups, stores them, and runs restore tests. */
export const backups: Feature = {
  keys,
  read,
  containers: (spec) => backupServices(spec).flatMap((service) => planBackupContainers(spec, service)),
  files(plan, at) {
    const { backups, scopes } = plan;
    const standby = standbyService(plan);
    const archiveThrough = (service: BackupService | undefined) =>
      renderArchiving(
        scopes.map(({ name, stanza }) => [stanza, service && at(backupContainerFor(plan, name, service), "archive")]),
        backups,
      );
    return Object.assign(
      // Nodes always get this file, so that backups can be turned on without a restart.
      { "archive/pgbackrest.conf": archiveThrough(backups) },
      standby && { "archive/standby.conf": archiveThrough(standby) },
      backups?.second && { [secondLocksFile]: renderSecondLocks() },
      ...repositoriesOf(plan).map((service) => repositoryFiles(plan, service, at)),
      ...backupServices(plan).map((service) => scheduleFiles(plan, service, at)),
    );
  },
  settings(settings, { backups }, stanza) {
    if (!backups) return settings;
    const { postgresql, ignore_slots = [] } = settings;
    const slots = backups.second ? [archiveSlot, secondArchiveSlot] : [archiveSlot];
    // Without a stanza there is no archive command, so WAL is retained until the scope's own settings are written.
    const archive_command = stanza && `pgbackrest --stanza=${stanza} archive-push "%p" || backup settle "%p" $?`;
    return {
      ...settings,
      postgresql: { ...postgresql, parameters: { ...postgresql.parameters, archive_command } },
      ignore_slots: [...ignore_slots, ...slots.map((name) => ({ name, type: "physical" }))],
    };
  },
  secretFiles: (spec, secrets) =>
    Object.fromEntries(
      repositoriesOf(spec)
        .map(namesOf)
        .map(({ config, secretKey }) => [
          `${secretsFolder}/${config}.conf`,
          renderSecrets(secrets.backupPassphrase, secrets[secretKey]),
        ]),
    ),
  edits,
};

function repositoryFiles(plan: ClusterPlan, service: BackupService, at: AddressResolver): ClusterPlan["files"] {
  const { config } = namesOf(service);
  const ca = service.repository.s3?.ca;
  return {
    [`${config}/pgbackrest.conf`]: renderRepository(service),
    [`${config}/conf.d/servers.conf`]: renderServers(plan, service, at),
    ...(ca && { [`${config}/s3-ca.crt`]: ca }),
  };
}

function scheduleFiles(plan: ClusterPlan, service: BackupService, at: AddressResolver): ClusterPlan["files"] {
  const byContainer = Map.groupBy(plan.scopes, ({ name }) => backupContainerFor(plan, name, service));
  const files = [...byContainer].map(([container, scopes]) => {
    const tester = !service.kind && testerOf(plan, container);
    const arbiters = onSameSite(plan, service, containersWithRole(plan, "arbiter"));
    const others = {
      etcd: arbiters.map(({ name }) => `https://${hostAndPort(at(name, "etcd"))}`),
      ...(tester && { tester: at(tester, "archive") }),
      ...(service.kind === "standby" && { main: at(backupContainerFor(plan, scopes[0]!.name), "archive") }),
    };
    return [
      `backup/schedule${container === "backup" ? "" : `-${container}`}.json`,
      renderSchedule(service, scopes, others),
    ];
  });
  return Object.fromEntries(files);
}
