import * as v from "valibot";
import { archiveSlot } from "../../cluster/config/settings.ts";
import { backupPorts, describeAllowedHosts } from "../../model/addresses.ts";
import { type Change, change, type Declared, difference } from "../../model/change.ts";
import { backupsVolume, type ClusterPlan } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { planContainer } from "../../model/containers.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { formatNumber } from "../../model/keys/parameters.ts";
import { booleanSchema, size, text, wholeNumber } from "../../model/keys/schemas.ts";
import type { Section, Values } from "../../model/keys/section.ts";
import { paths } from "../../model/paths.ts";
import { defaultVersion, otherVersionOf, versionOf } from "../../model/postgres/versions.ts";
import { commandName } from "../../util/commandLine.ts";
import { renderArchiving, renderRepository, renderSchedule, renderSecrets, renderServers } from "./pgbackrest.ts";
import { type RestoreTestSpec, readRestoreTest, restoreTestKeys, testerOf, withRestoreTests } from "./restoreTest.ts";
import { folderSchema, hostSchema, scheduleSchema } from "./schemas.ts";

const endpointSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^[\w.-]+(:\d+)?$/, "is not a host name"),
  v.description("the server's name, without https://: s3.eu-central-1.amazonaws.com, minio.example.com:9000"),
);

const s3 = {
  bucket: {
    text: "Name of the bucket, which must exist. pgBackRest does not accept a dot in the name.",
    schema: text("the bucket's name"),
    required: true,
  },
  endpoint: {
    text: "Host name of the S3 service, with an optional port. The service must use HTTPS.",
    schema: endpointSchema,
    required: true,
  },
  region: { text: "Region of the bucket.", schema: text("the bucket's region"), default: "us-east-1" },
  accessKey: {
    text: "Access key ID, with permission to read, write, list and delete in the bucket. The secret access key goes in `s3SecretKey`.",
    schema: text("the access key ID"),
    required: true,
  },
  path: {
    text: "Path of the repository within the bucket.",
    schema: text("a path within the bucket: /backups"),
    default: "/",
  },
  ca: {
    text: "CA certificate to trust, for an S3 service whose certificate is self-signed or from a private CA.",
    schema: text("a CA certificate in PEM format"),
  },
} satisfies Keys;

export const keys = {
  backups: {
    text: "Backups and WAL archiving with pgBackRest, for point-in-time recovery: repository, schedule and retention. See [backups.md](../how-to/backups.md).",
    keys: {
      enabled: {
        text: "`false` turns off backups and WAL archiving, so that nothing can be restored.",
        schema: booleanSchema,
        default: true,
      },
      host: {
        text: "The host that runs the backup container, if the cluster has several `hosts`. Without `s3`, the repository is on that host too.",
        schema: hostSchema,
        otherwise: "the last of `hosts`",
      },
      folder: {
        text: "Folder on the Docker host that holds the repository, preferably on another disk than the data. Cannot be combined with `s3`.",
        schema: folderSchema,
        otherwise: "a Docker volume",
      },
      s3: { text: "Keeps the repository in an S3-compatible bucket. Cannot be combined with `folder`.", keys: s3 },
      full: { text: "Schedule of full backups.", schema: scheduleSchema, default: "sunday 02:00" },
      differential: {
        text: "Schedule of differential backups, which hold the changes since the last full backup.",
        schema: scheduleSchema,
        default: "02:00",
      },
      days: {
        text: "Retention in days: how far back point-in-time recovery is possible.",
        schema: wholeNumber(1, 9999, "1 to 9999"),
        default: 7,
      },
      maxQueue: {
        text: "How much WAL the primary keeps while archiving fails. Beyond this size, the queue is dropped, and point-in-time recovery has a gap until the next backup. A declared size must fit on each node's disk.",
        schema: size(2 ** 26, 2 ** 50, 2 ** 20, "64MB or more, in whole megabytes: 100GB"),
        otherwise: "derived from the disk",
      },
      processes: {
        text: "Parallel processes for WAL archiving, backups and restore tests.",
        schema: wholeNumber(1, 64),
        otherwise: "a quarter of the host's cores",
      },
      restoreTest: { text: "When and where backups are restored, to test them.", keys: restoreTestKeys },
    },
  },
  backupPassphrase: {
    text: "Passphrase that encrypts the backups and the WAL archive. Keep a copy elsewhere: a restore needs it.",
    secret: true,
    otherwise: "no encryption",
  },
  s3SecretKey: {
    text: "Secret access key that belongs to `backups.s3.accessKey`. Required with `backups.s3`.",
    secret: true,
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** Undefined if backups are turned off. */
    readonly backups?: BackupsSpec;
  }
}

/** The repository, schedule and retention of a cluster's backups. */
export interface BackupsSpec extends Omit<Values<typeof keys.backups.keys>, "enabled" | "folder"> {
  /** A folder on the host, an S3 bucket, or else a Docker volume. */
  readonly repository: { readonly folder?: string; readonly s3?: Values<typeof s3> };
  readonly restoreTest?: RestoreTestSpec;
  /** Whether the secret `backupPassphrase` is set. */
  readonly encrypted: boolean;
}

/** pgBackRest's repository host: it takes backups, stores them, and runs restore tests. */
export const backups: Feature = {
  keys,
  read,
  containers(spec) {
    const { stack, backups, internalPorts } = spec;
    if (!backups) return [];
    const { host, repository } = backups;
    const folder = repository.folder && {
      key: "backups.folder",
      host: repository.folder,
      path: paths.repositoryFolder,
      parts: ["archive", "backup"],
    };
    const planned = [versionOf(spec), otherVersionOf(spec) ?? []].flat().map((version, index) =>
      planContainer(spec, "backup", {
        name: backupContainerOfVersion(spec, version),
        command: folder ? ["backup", "serve", folder.host] : ["backup"],
        keeps: { volume: backupsVolume(stack), path: paths.backups, forGood: true, resource: "backups" },
        ...(folder && { folder }),
        metrics: { port: 8010 },
        cpuShares: 256,
        startsServers: version,
        ...(host && { host, published: backupPorts(internalPorts!, index) }),
      }),
    );
    return planned.flatMap((backup, index) => withRestoreTests(spec, backup, index));
  },
  files(plan, at) {
    const { backups, scopes } = plan;
    const scopesByContainer = Map.groupBy(scopes, ({ name }) => backupContainerFor(plan, name));
    const ca = backups?.repository.s3?.ca;
    return {
      // Nodes always get this file, so that backups can be turned on without a restart.
      "archive/pgbackrest.conf": renderArchiving(
        scopes.map(({ name, stanza }) => [stanza, backups && at(backupContainerFor(plan, name), "archive")]),
        backups,
      ),
      ...(backups && {
        "backup/pgbackrest.conf": renderRepository(backups),
        "backup/conf.d/servers.conf": renderServers(plan, at),
        ...Object.fromEntries(
          [...scopesByContainer].map(([container, ownScopes]) => {
            const file = container === "backup" ? "schedule.json" : `schedule-${container}.json`;
            const tester = testerOf(plan, container);
            return [`backup/${file}`, renderSchedule(backups, ownScopes, tester ? at(tester, "archive") : undefined)];
          }),
        ),
        ...(ca && { "backup/s3-ca.crt": ca }),
      }),
    };
  },
  settings(settings, { backups }, stanza) {
    if (!backups) return settings;
    const { postgresql, ignore_slots = [] } = settings;
    // Without a stanza there is no archive command, so WAL is retained until the scope's own settings are written.
    const archive_command = stanza && `pgbackrest --stanza=${stanza} archive-push "%p" || backup settle "%p" $?`;
    return {
      ...settings,
      postgresql: { ...postgresql, parameters: { ...postgresql.parameters, archive_command } },
      ignore_slots: [...ignore_slots, { name: archiveSlot, type: "physical" }],
    };
  },
  secretFiles: ({ backups }, { backupPassphrase, s3SecretKey }) =>
    backups ? { "backup/secrets/secrets.conf": renderSecrets(backupPassphrase, s3SecretKey) } : {},
  edits,
};

/** Each PostgreSQL version has its own backup container, because a restore test starts a server of that version. */
const backupContainerOfVersion = (spec: Pick<ClusterSpec, "postgres">, version: number): string =>
  version === versionOf(spec) ? "backup" : "backup-other";

/** Returns the name of the backup container that serves a scope. */
export function backupContainerFor(plan: Pick<ClusterPlan, "nodes" | "postgres">, scope: string): string {
  const { postgres = defaultVersion } = plan.nodes.find((node) => node.scope === scope)!;
  return backupContainerOfVersion(plan, postgres);
}

/** `secure`: the names of the secrets that are set. */
function read(
  root: Section<typeof keys>,
  { hosts }: ClusterSpec,
  secure: readonly string[],
): Pick<ClusterSpec, "backups"> {
  const given = root.section("backups");
  const { enabled, folder, host = hosts.at(-1)?.name, ...schedule } = given.values();
  if (!hosts.some(({ name }) => name === host))
    given.refuse("host", "is not among `hosts`", describeAllowedHosts(hosts));
  const s3 = given.get("s3") === undefined ? undefined : given.section("s3").values();
  if (folder && s3) given.refuse("folder", "is set together with `s3`", "one of the two");
  if (s3 && !secure.includes("s3SecretKey")) {
    const remedy = `${commandName("env")}, then: pulumi config set --secret s3SecretKey`;
    root.refuse("s3SecretKey", "is missing", "the secret that belongs to `backups.s3.accessKey`", remedy);
  }
  const repository = { ...(folder && { folder }), ...(s3 && { s3 }) };
  const encrypted = secure.includes("backupPassphrase");
  const test = given.get("restoreTest") !== undefined && {
    restoreTest: readRestoreTest(given.section("restoreTest"), hosts),
  };
  return enabled
    ? { backups: { repository, ...(host !== undefined && { host }), encrypted, ...schedule, ...test } }
    : {};
}

function edits({ spec: { backups: old } }: Declared, { spec: { backups: current } }: Declared): readonly Change[] {
  if (!current)
    return old ? change("reload", ["backups are turned off"], [], "nothing can be restored from now on") : [];
  if (!old) return change("reload", ["backups are turned on"]);
  const locationOf = ({ repository: { folder, s3 } }: BackupsSpec) =>
    folder ?? (s3 ? `${s3.bucket}${s3.path} on ${s3.endpoint}` : "a Docker volume");
  const moved = difference("backups", locationOf(old), locationOf(current));
  const days = difference("backups.days", old.days, current.days);
  const encrypted = moved.length === 0 ? difference("backups are encrypted", old.encrypted, current.encrypted) : [];
  const s3Of = ({ repository }: BackupsSpec) => moved.length === 0 && repository.s3;
  const queueOf = ({ maxQueue }: BackupsSpec) => maxQueue && formatNumber(maxQueue, "B");
  const movedWarning =
    "the new repository starts with a full backup; earlier states can only be restored from the old one";
  const encryptionRefusal = "the encryption of an existing repository cannot be changed: choose another folder or path";
  return [
    ...change("reload", moved, [], movedWarning),
    ...change(
      "reload",
      old.host && current.host ? difference("backups.host", old.host, current.host) : [],
      [],
      !current.repository.s3 && movedWarning,
    ),
    ...change("reload", days, [], current.days < old.days && "older backups are removed"),
    ...change("refused", encrypted, [], encryptionRefusal),
    ...change("reload", [
      ...difference("backups.full", old.full, current.full),
      ...difference("backups.differential", old.differential, current.differential),
      ...difference("backups.maxQueue", queueOf(old), queueOf(current)),
      ...difference("backups.processes", old.processes, current.processes),
      ...difference("backups.restoreTest.schedule", old.restoreTest?.schedule, current.restoreTest?.schedule),
      ...difference("backups.restoreTest.folder", old.restoreTest?.folder, current.restoreTest?.folder),
      ...difference("backups.restoreTest.host", old.restoreTest?.host, current.restoreTest?.host),
      ...difference("backups.s3", s3Of(old), s3Of(current)).map(() => "the connection settings of the bucket"),
    ]),
  ];
}
