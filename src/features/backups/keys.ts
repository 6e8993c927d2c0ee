import * as v from "valibot";
import { describeAllowedHosts } from "../../model/addresses.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Keys } from "../../model/keys/key.ts";
import { booleanSchema, size, text, wholeNumber } from "../../model/keys/schemas.ts";
import type { Section, Values } from "../../model/keys/section.ts";
import { commandName } from "../../util/commandLine.ts";
import { type RestoreTestSpec, readRestoreTest, restoreTestKeys } from "./restoreTest.ts";
import { folderSchema, hostSchema, scheduleSchema } from "./schemas.ts";

const endpointSchema = v.pipe(
  v.string("is not text"),
  v.regex(/^[\w.-]+(:\d+)?$/, "is not a host name"),
  v.description("the server's name, without https://: s3.eu-central-1.amazonaws.com, minio.example.com:9000"),
);

const s3 = {
  bucket: {
    text: "Name of the bucket, which must exist. pgBackRest does not accept a dot in the name.",
    placeholder: "unknown-#",
    schema: text("the bucket's name"),
    required: true,
  },
  endpoint: {
    text: "Host name of the S3 service, with an optional port. The service must use HTTPS.",
    placeholder: "unknown-#.invalid",
    schema: endpointSchema,
    required: true,
  },
  region: {
    text: "Region of the bucket.",
    placeholder: "unknown-#",
    schema: text("the bucket's region"),
    default: "us-east-1",
  },
  accessKey: {
    text: "Access key ID, with permission to read, write, list and delete in the bucket. The secret access key goes in `s3SecretKey`, or `secondS3SecretKey` for the second repository.",
    placeholder: "unknown-#",
    schema: text("the access key ID"),
    required: true,
  },
  path: {
    text: "Path of the repository within the bucket.",
    placeholder: "/unknown-#",
    schema: text("a path within the bucket: /backups"),
    default: "/",
  },
  ca: {
    text: "CA certificate to trust, for an S3 service whose certificate is self-signed or from a private CA.",
    placeholder: "unknown-#",
    schema: text("a CA certificate in PEM format"),
  },
} satisfies Keys;

const monthsSchema = wholeNumber(0, 1200, "0 to 1200");

const second = {
  host: {
    text: "The host that runs its backup container.",
    schema: hostSchema,
    otherwise: "the first of `hosts` other than `backups.host`",
  },
  folder: { text: "Folder on that host. Either this or `s3` is required.", schema: folderSchema },
  s3: { text: "An S3-compatible bucket.", keys: s3 },
  days: { text: "Retention in days.", schema: wholeNumber(1, 9999, "1 to 9999"), otherwise: "`backups.days`" },
  monthly: { text: "Months with a monthly backup.", schema: monthsSchema, otherwise: "`backups.monthly`" },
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
      monthly: {
        text: "Beyond `days`, keeps one full backup of each of this many past months. Such a backup restores only the moment at which it ended.",
        schema: monthsSchema,
        otherwise: "none",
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
      second: {
        text: "A second repository, with its own backups and WAL archive. Neither repository needs the other.",
        keys: second,
      },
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
  secondS3SecretKey: { text: "The same for `backups.second.s3`.", secret: true },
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
  readonly second?: Pick<BackupsSpec, "repository" | "host" | "days" | "monthly">;
  /** Whether the secret `backupPassphrase` is set. */
  readonly encrypted: boolean;
  /** Set if the stack file has `hosts`, but does not choose one for the backups. */
  readonly isHostDefault?: true;
}

/** `secure`: the names of the secrets that are set. */
export function read(
  root: Section<typeof keys>,
  { hosts }: ClusterSpec,
  secure: readonly string[],
): Pick<ClusterSpec, "backups"> {
  const given = root.section("backups");
  const { enabled, folder, host = hosts.at(-1)?.name, ...schedule } = given.values();
  const readRepository = (
    section: Section<Pick<typeof second, "s3">>,
    { folder, host }: { folder?: string | undefined; host?: string | undefined },
    secretKey: string,
  ) => {
    if (!hosts.some(({ name }) => name === host))
      section.refuse("host", "is not among the database `hosts`", describeAllowedHosts(hosts));
    const s3 = section.get("s3") === undefined ? undefined : section.section("s3").values();
    if (folder && s3) section.refuse("folder", "is set together with `s3`", "one of the two");
    if (s3 && !secure.includes(secretKey)) {
      const remedy = `${commandName("env")}, then: pulumi config set --secret ${secretKey}`;
      root.refuse(secretKey, "is missing", `the secret that belongs to \`${section.at("s3.accessKey")}\``, remedy);
    }
    return { repository: { ...(folder && { folder }), ...(s3 && { s3 }) }, ...(host !== undefined && { host }) };
  };
  const first = readRepository(given, { folder, host }, "s3SecretKey");
  const readSecond = (section: Section<typeof second>) => {
    const { days = schedule.days, monthly = schedule.monthly, ...place } = section.values();
    const other = readRepository(
      section,
      { host: hosts.find(({ name }) => name !== host)?.name ?? host, ...place },
      "secondS3SecretKey",
    );
    if (section.get("folder") === undefined && !other.repository.s3)
      given.refuse("second", "has no location", "`folder` or `s3`");
    else if (locationOf(other) === locationOf(first) && (other.repository.s3 || other.host === host))
      given.refuse("second", "is in the same place as the first repository", "another folder, bucket or path");
    return { second: { ...other, days, ...(monthly !== undefined && { monthly }) } };
  };
  const other = given.get("second") !== undefined && readSecond(given.section("second"));
  const encrypted = secure.includes("backupPassphrase");
  const test = given.get("restoreTest") !== undefined && {
    restoreTest: readRestoreTest(given.section("restoreTest"), hosts),
  };
  const origin = host !== undefined && given.get("host") === undefined && { isHostDefault: true as const };
  return enabled ? { backups: { ...first, ...origin, encrypted, ...schedule, ...test, ...other } } : {};
}

export const locationOf = ({ repository: { folder, s3 } }: Pick<BackupsSpec, "repository">): string =>
  folder ?? (s3 ? `${s3.bucket}${s3.path} on ${s3.endpoint}` : "a Docker volume");
