import { type Address, hostAndPort, servicePorts } from "../../model/addresses.ts";
import type { ClusterPlan, NodePlan, ScopePlan } from "../../model/clusterPlan.ts";
import type { AddressResolver } from "../../model/feature.ts";
import { internalHostName, paths } from "../../model/paths.ts";
import { siteOf } from "../../model/sites.ts";
import type { BackupsSpec } from "./keys.ts";
import { type BackupService, namesOf } from "./services.ts";

const tls = (prefix: string) => ({
  [`${prefix}-ca-file`]: paths.ca,
  [`${prefix}-cert-file`]: paths.certificate,
  [`${prefix}-key-file`]: paths.certificate,
});

/** Any client with the cluster's certificate is authorized; see ADR 0063. */
const tlsServer = { "tls-server-address": "*", "tls-server-auth": "node=*", ...tls("tls-server") };
const logging = {
  "log-level-file": "off",
  "log-level-console": "off",
  "log-level-stderr": "warn",
  "log-timestamp": "n",
};

/** The paths of PostgreSQL on a node. */
const dataPaths = (prefix: string) => ({
  [`${prefix}-path`]: paths.data,
  [`${prefix}-socket-path`]: paths.socketDirectory,
});

/** The port is omitted where it is pgBackRest's default, on which it listens inside the network. */
const address = (prefix: string, { host, port }: Address) => ({
  [`${prefix}-host`]: host,
  ...(port !== servicePorts.archive && { [`${prefix}-host-port`]: port }),
});

/**
 * Renders the nodes' pgbackrest.conf: they archive WAL to the backup container, and let that container read their data. Each stanza may
 * have a different backup container.
 */
export function renderArchiving(
  stanzas: readonly (readonly [stanza: string, repository?: Address | undefined])[],
  { maxQueue, processes }: Pick<BackupsSpec, "maxQueue" | "processes"> = {},
): string {
  const [[, repository = { host: internalHostName("backup"), port: servicePorts.archive }] = []] = stanzas;
  return asIni({
    global: {
      ...logging,
      ...tlsServer,
      ...address("repo1", repository),
      "repo1-host-type": "tls",
      ...tls("repo1-host"),
      "archive-async": "y",
      // In seconds. A server that is stopping waits this long for the repository, three times.
      "archive-timeout": 2,
      "spool-path": `${paths.dataVolume}/spool`,
      "compress-type": "zst",
    },
    ...Object.fromEntries(
      stanzas.map(([stanza, ownRepository = repository]) => [
        stanza,
        {
          ...dataPaths("pg1"),
          // These override the limits that each node derives.
          ...(maxQueue && { "archive-push-queue-max": maxQueue }),
          ...(processes && { "process-max": processes }),
          ...(hostAndPort(ownRepository) !== hostAndPort(repository) && address("repo1", ownRepository)),
        },
      ]),
    ),
  });
}

/** Renders the backup container's pgbackrest.conf, without secrets: the repository's location and its retention. */
export function renderRepository(service: BackupService): string {
  const {
    repository: { s3 },
    encrypted,
    days,
    monthly,
    processes,
  } = service;
  return asIni({
    global: {
      ...logging,
      ...tlsServer,
      "repo1-path": s3?.path ?? paths.repositoryFolder,
      ...(s3 && {
        "repo1-type": "s3",
        "repo1-s3-bucket": s3.bucket,
        "repo1-s3-endpoint": s3.endpoint,
        "repo1-s3-region": s3.region,
        "repo1-s3-key": s3.accessKey,
        // A restore reads each bundle in one process, with a request for each of its files.
        "repo1-bundle-size": "2MiB",
        "repo1-s3-uri-style": s3.endpoint.endsWith(".amazonaws.com") ? "host" : "path",
        ...(s3.ca && { "repo1-storage-ca-file": `${paths.config}/${namesOf(service).config}/s3-ca.crt` }),
      }),
      ...(encrypted && { "repo1-cipher-type": "aes-256-cbc" }),
      "repo1-bundle": "y",
      "repo1-block": "y",
      // pgBackRest would expire the monthly backups too, so the backup program then expires all of them itself.
      "repo1-retention-full-type": monthly ? "count" : "time",
      "repo1-retention-full": monthly ? 9_999_999 : days,
      ...(processes && { "process-max": processes }),
      "backup-standby": "prefer",
      "start-fast": "y",
      "compress-type": "zst",
    },
  });
}

/** Renders the secret part of the backup container's configuration. */
export function renderSecrets(passphrase: string | undefined, s3SecretKey: string | undefined): string {
  return asIni({
    global: {
      ...(passphrase !== undefined && { "repo1-cipher-pass": passphrase }),
      ...(s3SecretKey !== undefined && { "repo1-s3-key-secret": s3SecretKey }),
    },
  });
}

/** On the nodes, the second repository has its own locks, so that a stalled backup of one repository does not block the other. */
export const secondLocksFile = "archive/second.conf";
export const renderSecondLocks = (): string => asIni({ global: { ...logging, "lock-path": "/tmp/pgbackrest-second" } });

/** Lists the nodes of each stanza. pgBackRest finds the primary among them, and copies from the first standby, so those of the other site come last. */
export function renderServers(plan: ClusterPlan, service: BackupService, at: AddressResolver): string {
  const isRemote = (node: NodePlan) => siteOf(plan, node) !== siteOf(plan, service);
  const sorted = plan.nodes.toSorted((a, b) => Number(isRemote(a)) - Number(isRemote(b)) || (a.name < b.name ? -1 : 1));
  const server = (name: string, prefix: string) => ({
    ...address(prefix, at(name, "archive")),
    [`${prefix}-host-type`]: "tls",
    ...tls(`${prefix}-host`),
    ...(service.kind === "second" && { [`${prefix}-host-config`]: `${paths.config}/${secondLocksFile}` }),
    ...dataPaths(prefix),
  });
  const sections = [...Map.groupBy(sorted, ({ scope }) => scope)].map(([scope, members]) => {
    const servers = members.map(({ name }, index) => server(name, `pg${index + 1}`));
    return [plan.scopes.find(({ name }) => name === scope)!.stanza, Object.assign({}, ...servers)];
  });
  return asIni(Object.fromEntries(sections));
}

/** Renders the schedule for the backup program in the image. `others`: the containers that it works with. */
export function renderSchedule(
  { full, differential, restoreTest, days, monthly }: BackupsSpec,
  scopes: readonly ScopePlan[],
  others: { readonly tester?: Address; readonly main?: Address; readonly etcd: readonly string[] },
): string {
  const stanzas = scopes.map(({ stanza }) => stanza);
  const schedule = { full, differential, test: restoreTest?.schedule, days, monthly, ...others, stanzas };
  return `${JSON.stringify(schedule, null, 2)}\n`;
}

type Ini = Readonly<Record<string, Readonly<Record<string, string | number>>>>;

function asIni(sections: Ini): string {
  return Object.entries(sections)
    .flatMap(([name, values]) => [`[${name}]`, ...Object.entries(values).map(([key, value]) => `${key}=${value}`), ""])
    .join("\n");
}
