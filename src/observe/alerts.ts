import type { ClusterPlan } from "../model/clusterPlan.ts";
import { commandLine, logsCommand } from "../util/commandLine.ts";

const minuteSeconds = 60;
const daySeconds = 86_400;

/**
 * The single definition of what counts as a fault: `status` and `verify` evaluate this list, and `npm run golden`
 * generates monitoring/rules.yml from it. A `critical` or `warning` alert makes `status` report degraded or down; an
 * `info` alert is a note.
 */
export interface Alert {
  readonly name: string;
  /** The id of the check under which `status` and `verify` report this alert. */
  readonly check: string;
  readonly severity: "critical" | "warning" | "info";
  /** The metric that is compared with the threshold. The containers export it, and `status` evaluates it too. */
  readonly metric?: string;
  /** Instead of a metric: a PromQL expression, for a condition that `status` detects with a check of its own. */
  readonly expression?: string;
  readonly above?: number;
  readonly below?: number;
  /** Seconds for which the condition must hold before Prometheus fires (`for`). `status` reports the current state. */
  readonly lasts?: number;
  /** Set if something is lost for good. A notification is then sent at once, since the condition may not last. */
  readonly isLoss?: true;
  readonly unit: Unit | undefined;
  /** The summary. Placeholders: any `{label}`, `{value}`, and the commands `{psql}` and `{log}` for the affected container. */
  readonly says: string;
  readonly remedy: string;
  /** A more specific remedy for `status`, which knows the stack file. */
  readonly remedyFor?: (plan: ClusterPlan, labels: Readonly<Record<string, string>>) => string | undefined;
}

/** By alert name. A rule without a remedy refers the operator to `status`, so a rule with a `metric` needs one. */
type Rules = Readonly<
  Record<string, Omit<Alert, "name" | "severity" | "unit" | "remedy"> & { readonly remedy?: string }>
>;

export type Unit = "share" | "seconds" | "bytes";

/** Thresholds shared by the alert rules and the checks that observe the same condition directly. */
export const limits = {
  /** Seconds that a WAL file may wait to be archived; normally this takes less than a second. */
  archive: 5 * minuteSeconds,
  /** Consecutive failed backups. For half a minute, failures may only mean that the primary has just changed. */
  backupFailures: 2,
  /** Fraction of `max_slot_wal_keep_size` that a slot may retain. */
  slot: 0.8,
  /** Remaining fraction of a certificate's lifetime. `up` renews it long before, so less means that `up` is not being run. */
  certificate: 0.1,
  /** Seconds for which package updates may be pending. */
  packages: 30 * daySeconds,
  /** Fraction of a disk that may be in use. */
  disk: 0.9,
} as const;

const prefix = "postgres_cluster_";
/** Prometheus's `up` for one role. A target that is down has no other series, and a sum over no series is empty, not 0. */
const targetUp = (role: string) => `up{job="postgres-cluster", role="${role}"}`;
const seeStatus = `for details and a remedy: ${commandLine("status")} --stack {cluster}`;
const terminateSession = '`{psql} -d postgres -c "select pg_terminate_backend({pid})"` terminates the session';

/** Filled from the labels of the lock queue metrics. A notification has no remedy, so the summary includes the statement to run. */
const lockQueue = "Held by {holder}. First in the queue: {head}. {advice}: {statement}";
const releaseQueue =
  '`{psql} -d postgres -c "{statement}"`. To prevent it, set `lock_timeout` in migrations, and `idle_in_transaction_session_timeout` in `parameters`';

const widenSequence =
  "change the sequence and the columns that use it to `bigint`, and raise its `maxvalue` if one is set";

const inspectReplay = `to see what replay waits for: \`{psql} -d postgres -c "select wait_event_type, wait_event from pg_stat_activity where backend_type = 'startup'"\``;

const inspectSiteLink =
  "after a bulk load, that site catches up by itself; otherwise check its hosts, and the bandwidth between the sites";

/** The remedy when the pooler uses too many server connections. */
export const reducePoolSize = "lower `pooling.size`, which applies per role and database";

const sessionPoolFull =
  "in session mode, each connected client holds one of `pooling.size` connections: raise `pooling.size`, or make the application's pool smaller";
const transactionPoolFull =
  "in transaction mode, end the long transactions that `pg_stat_activity` shows, or raise `pooling.size`, and the role's `connectionLimit` if it has one. If the sessions are `idle`, a failed `COPY` is holding them: see docs/how-to/connection-pooling.md";

function undrainBackupHost({ stack, backups, drained }: ClusterPlan): string | undefined {
  const host = drained?.find(({ name }) => name === backups?.host)?.name;
  return host && `the repository's host is drained: ${commandLine("undrain")} --stack ${stack} --host ${host}`;
}

/** Clients cannot write. */
const critical: Rules = {
  PostgresNoPrimary: {
    check: "leader",
    // A primary also counts if Prometheus cannot reach it, but other nodes report that the leader key is held.
    expression:
      "sum by (cluster, scope) (patroni_primary * patroni_postgres_running) + (sum by (cluster, scope) (patroni_primary) < bool 1) * (max by (cluster, scope) (patroni_cluster_unlocked) < bool 1)",
    below: 1,
    lasts: minuteSeconds / 2,
    says: "no node accepts writes",
  },
  PostgresSilent: {
    check: "leader",
    // After a restart, Prometheus knows no node until service discovery on the monitoring port answers, and knows that
    // port only from its own configuration.
    expression: `(sum by (cluster, scope) (${targetUp("node")}) or sum by (cluster) (${targetUp("")}) unless on (cluster) ${targetUp("node")} or absent(up{job="postgres-cluster"}) - 1)`,
    below: 1,
    lasts: minuteSeconds,
    says: "no node is responding: all nodes are down, or Docker is down, or only the `monitor` container is",
  },
  PostgresNoEntrance: {
    check: "clients",
    expression: `(sum by (cluster) (haproxy_backend_active_servers{role="proxy", proxy="primary"}) or sum by (cluster) (${targetUp("proxy")}))`,
    below: 1,
    lasts: minuteSeconds / 2,
    says: "clients cannot reach the primary through the proxy",
  },
  PostgresTwoPrimaries: {
    check: "leader",
    expression: "sum by (cluster, scope) (patroni_primary)",
    above: 1,
    lasts: minuteSeconds / 2,
    says: "{value} nodes report that they are the primary (split brain)",
  },
  PostgresCommitsWait: {
    check: "durability",
    metric: "commit_waits_seconds",
    above: 5,
    says: "a commit has been waiting for standbys for {value}",
    remedy: "start the missing standbys, or find out why they are slow",
  },
  PostgresConnectionsTaken: {
    check: "connections",
    expression: `${prefix}connections_used_ratio`,
    above: 0.999,
    says: "all connections are in use (max_connections), so new clients are refused",
    remedy: `make applications close connections, for example by restarting them. If the pooler holds the connections: ${reducePoolSize}`,
  },
  PostgresDiskNearlyFull: {
    check: "disk",
    // As in docker/diskSpace.ts.
    expression: `${prefix}disk_free_bytes / clamp_max(${prefix}disk_size_bytes / 40, 2e9)`,
    below: 1,
    says: "the disk {filesystem} with the data of {instance} is nearly full; PostgreSQL stops when the disk is full",
    remedy: "free disk space; `status` shows what uses it",
  },
};

/** The cluster is degraded, or soon will be. */
const warnings: Rules = {
  PostgresUnknown: {
    check: "unknown",
    metric: "unknown_seconds",
    above: 2 * minuteSeconds,
    says: "{instance} has not been able to collect its {part} metrics for {value}, so the alerts on them cannot fire",
    remedy: "see the node's log: {log}",
  },
  PostgresLockQueue: {
    check: "locks",
    metric: "lock_queue_sessions",
    above: 0,
    says: `lock queue on {object} in {database} for over a minute; clients waiting: {value}. ${lockQueue}`,
    remedy: releaseQueue,
  },
  PostgresReplayBlocked: {
    check: "lag",
    metric: "replay_blocked_seconds",
    above: minuteSeconds,
    says: "replication lag on {instance} is at least {value}: WAL replay waits on a {conflict} conflict, and the oldest session that can cause it is {pid} ({user} in {database})",
    remedy: `${terminateSession}. \`max_standby_streaming_delay\` in \`parameters\` limits how long a query may block replay`,
  },
  PostgresReplayBehind: {
    check: "lag",
    metric: "replay_behind_seconds",
    above: 5 * minuteSeconds,
    says: "replication lag on {instance} is at least {value}: reads there are stale, and it must replay that WAL before it can be promoted",
    remedy: inspectReplay,
  },
  PostgresPartDown: {
    check: "container",
    expression: `(up{job="postgres-cluster"} unless on (cluster, instance) label_replace(${prefix}drained, "instance", "$1", "container", "(.*)"))`,
    below: 1,
    lasts: minuteSeconds,
    says: "{instance} is not responding",
  },
  PostgresServerDown: {
    check: "container",
    expression: "patroni_postgres_running",
    below: 1,
    lasts: minuteSeconds,
    says: "PostgreSQL is not running on {instance}",
  },
  PostgresSiteDisconnected: {
    check: "site",
    metric: "primary_site_silent_seconds",
    above: 30,
    says: "{instance} on the standby site has not heard from the primary site for {value}",
    remedy: "check the hosts of the primary site, and that the sites reach each other at `internalPorts`",
  },
  PostgresSiteLag: {
    check: "site",
    metric: "standby_site_lag_seconds",
    above: minuteSeconds,
    says: "the standby site is {value} behind {instance}",
    remedy: inspectSiteLink,
  },
  PostgresSiteLagBytes: {
    check: "site",
    metric: "standby_site_lag_bytes",
    above: 1e9,
    says: "the standby site is {value} of WAL behind {instance}",
    remedy: inspectSiteLink,
  },
  PostgresStandbyMissing: {
    check: "replication",
    expression: `${prefix}standbys_missing`,
    above: 0,
    lasts: minuteSeconds,
    says: "declared standbys that are not streaming from {instance}: {value}",
  },
  PostgresSendersTaken: {
    check: "senders",
    metric: "wal_senders_used_ratio",
    above: 0.75,
    says: "{value} of `max_wal_senders` are in use, and {user} has several replication connections without a permanent slot; at 100 %, no standby can connect",
    remedy:
      'stop that CDC client if it keeps reconnecting; `{psql} -d postgres -c "select pg_terminate_backend(pid) from pg_stat_replication where usesysid = {oid}"` terminates its connections. If the client needs them, raise `max_wal_senders` in `parameters`',
  },
  PostgresSubscriptionStands: {
    check: "subscription",
    metric: "subscription_stands_seconds",
    above: minuteSeconds,
    says: "the subscription on {instance} is stalled: no changes from the publisher were applied for {value}",
    remedy: "the log has the error: {log}",
  },
  PostgresSubscriptionCopyFails: {
    check: "subscription",
    metric: "subscription_copy_fails_seconds",
    above: minuteSeconds,
    says: "a table copy on {instance} has been failing for {value}",
    remedy: "the log has the error: {log}",
  },
  PostgresImportStands: {
    check: "import",
    metric: "import_stands_seconds",
    above: minuteSeconds,
    says: "the import into {database} is stalled: no changes were applied for {value}, and WAL is accumulating on the source server",
    remedy: `\`{log}\` shows the cause. If the source server was unreachable, replication resumes automatically. Otherwise abandon the import and start it again: ${commandLine("import")} --stack {cluster} --into {database} --abandon`,
  },
  PostgresDatabaseClosed: {
    check: "closed",
    metric: "database_closed",
    above: 0,
    says: "the database {database} {how}",
    remedy: '`{psql} -d postgres -c "{statement}"` opens it for new sessions',
  },
  PostgresPoolWaits: {
    check: "queue",
    metric: "pool_waits_seconds",
    // Longer than a switchover or failover takes.
    above: 10,
    lasts: minuteSeconds / 2,
    says: "clients of {user} in {database} have been waiting for {value} for a pooled connection on {instance}",
    remedy: `${sessionPoolFull}; ${transactionPoolFull}`,
    remedyFor: ({ pooling }, { user = "" }) =>
      pooling?.mode === "session" || pooling?.sessionRoles?.includes(user) ? sessionPoolFull : transactionPoolFull,
  },
  PostgresSlotNearLimit: {
    check: "slot",
    expression: `${prefix}slot_kept_ratio`,
    above: limits.slot,
    says: "replication slot {slot} retains {value} of max_slot_wal_keep_size; beyond that limit, the slot is invalidated",
  },
  PostgresArchiveWaits: {
    check: "archive",
    expression: `${prefix}archive_waiting_seconds`,
    above: limits.archive,
    says: "WAL archiving is {value} behind: newer changes cannot be restored from the backups",
  },
  PostgresArchiveQueueFills: {
    check: "archive",
    metric: "archive_queue_ratio",
    above: 0.5,
    says: "the WAL that waits to be archived has reached {value} of its limit; at 100 %, it is dropped, and point-in-time recovery gets a gap",
    remedy: "if archiving fails, the node's log says why: {log}. If it is only slow, raise `backups.processes`",
    remedyFor: undrainBackupHost,
  },
  PostgresWalDropped: {
    check: "archive",
    metric: "archive_dropped_files",
    above: 0,
    isLoss: true,
    says: "{instance} has dropped {value} WAL files, because the archive queue was over its limit: changes since {since} cannot be restored until the next backup has finished",
    remedy: `undrain or start the backup host, or repair what the node's log reports: {log}. Then: ${commandLine("backup")} --stack {cluster}`,
    remedyFor: undrainBackupHost,
  },
  PostgresBackupsLost: {
    check: "backup",
    expression: `${prefix}backup_lost`,
    above: 0,
    isLoss: true,
    says: "backups or WAL of {stanza} have vanished from the repository of {instance}: {since} to {until} can no longer be restored",
  },
  PostgresArchiveGap: {
    check: "archive",
    expression: `${prefix}archive_gap`,
    above: 0,
    says: "the WAL archive of {stanza} has a gap: changes since {since} cannot be restored until the next backup has finished",
  },
  PostgresBackupFails: {
    check: "backup",
    expression: `${prefix}backup_failures`,
    above: limits.backupFailures,
    says: "{value} backup attempts for {stanza} have failed",
  },
  PostgresBackupLate: {
    check: "backup",
    metric: "backup_late_seconds",
    above: 2 * 3600,
    says: "the backup of {stanza} is overdue by {value}",
    remedy: `see the backup container's log: ${logsCommand("{cluster}", "backup")}`,
  },
  PostgresBackupUnproven: {
    check: "backup",
    metric: "backup_unproven_seconds",
    above: 8 * daySeconds,
    says: "no backup of {stanza} has passed a restore test for {value}",
    remedy: "run the `backup` command: it takes a backup and tests the restore, or reports why it cannot",
  },
  PostgresDiskFills: {
    check: "disk",
    expression: `${prefix}disk_used_ratio`,
    above: limits.disk,
    lasts: 5 * minuteSeconds,
    says: "the disk {filesystem} with the data of {instance} is {value} full",
    remedy: "`status` shows what uses the disk space",
  },
  PostgresTransactionIdsRunOut: {
    check: "transaction-ids",
    metric: "transaction_ids_used_ratio",
    above: 0.75,
    says: "{value} of the transaction IDs are in use in {database}; at 100 %, PostgreSQL refuses writes to prevent wraparound",
    remedy:
      "remove what blocks autovacuum: old transactions, prepared transactions and inactive replication slots. Then run `vacuum freeze` in that database, which also reports a corrupt table or index",
  },
  PostgresSequenceRunsOut: {
    check: "sequences",
    metric: "sequence_used_ratio",
    above: 0.95,
    says: "sequence {sequence} in {database} has used {value} of its range; at 100 %, inserts fail",
    remedy: `${widenSequence}. The alert clears within a minute or two`,
  },
  PostgresPreparedTransaction: {
    check: "prepared",
    metric: "prepared_transaction_seconds",
    above: 15 * minuteSeconds,
    says: "a prepared transaction of {user} in {database} has been open for {value}: it holds its locks and prevents vacuum from removing dead rows, even after a restart",
    remedy:
      "if the application has abandoned the transaction, run as {user} in database {database}: `rollback prepared {transaction}`",
  },
  PostgresArbiterDown: {
    check: "arbiter",
    expression: "etcd_server_has_leader",
    below: 1,
    lasts: minuteSeconds,
    says: "etcd has no quorum, so automatic failover is not possible",
  },
  PostgresFailsafe: {
    check: "arbiter",
    expression: "patroni_failsafe_mode_is_active",
    above: 0,
    lasts: minuteSeconds,
    says: "{instance} cannot reach etcd and is running in failsafe mode, so automatic failover is not possible",
  },
  PostgresPaused: {
    check: "leader",
    expression: "patroni_is_paused",
    above: 0,
    lasts: 15 * minuteSeconds,
    says: "Patroni is in maintenance mode (paused), so automatic failover is disabled",
  },
  PostgresRestartPending: {
    check: "parameters",
    expression: "patroni_pending_restart",
    above: 0,
    lasts: 30 * minuteSeconds,
    says: "{instance} needs a restart to apply a parameter change",
    remedy: "`up` restarts the nodes one at a time",
  },
  PostgresPagesDamaged: {
    check: "checksums",
    expression: `${prefix}checksum_failures`,
    above: 0,
    says: "data corruption on {instance}; page checksum failures: {value}",
  },
  PostgresCertificateEnds: {
    check: "certificate",
    expression: `${prefix}certificate_left_ratio`,
    below: limits.certificate,
    says: "the TLS certificate expires soon: {value} of its lifetime is left",
    remedy: "`up` renews it",
  },
  PostgresServerCertificateExpires: {
    check: "certificate",
    metric: "server_certificate_left_ratio",
    below: limits.certificate,
    says: "the certificate for {name} has {value} of its lifetime left",
    remedy: "renew the files in `serverCertificate.folder`; the cluster installs them by itself",
  },
  PostgresServerCertificateRejected: {
    check: "certificate",
    metric: "server_certificate_rejected",
    above: 0,
    lasts: minuteSeconds,
    says: "the files of `serverCertificate` are not installed: {reason}",
    remedy: "correct the files; until then, clients get the last certificate that was installed",
  },
  PostgresPackagesOld: {
    check: "packages",
    metric: "packages_outdated_seconds",
    above: limits.packages,
    says: "security updates have been available for {value}",
    remedy: "`update` installs them",
  },
  PostgresMessageWaits: {
    check: "messages",
    metric: "message_waiting_seconds",
    above: 5,
    says: "the `notify` webhook has not accepted a notification for {value}: {reason}",
    remedy:
      "correct the webhook's URL in the stack file or in `notifyUrl`, and run `up` to test it; otherwise delivery is retried every few minutes. Notifications are sent from a container, so `localhost` is not the Docker host",
  },
  PostgresCrashesForMemory: {
    check: "crashes",
    metric: "memory_kills_recent",
    above: 1,
    says: "out of memory on {instance}: the kernel killed {value} processes within ten minutes",
    remedy: "raise `resources.memory`, or reduce the memory that queries use. The log names the statements: {log}",
  },
};

/** No client is affected yet, or only briefly. Anything that affects clients for a minute is a warning, whatever its cause. */
const notes: Rules = {
  PostgresConnections: {
    check: "connections",
    metric: "connections_used_ratio",
    above: 0.75,
    lasts: 5 * minuteSeconds,
    says: "{value} of the available connections are in use",
    remedy: `make applications use fewer connections, or raise \`max_connections\` in \`parameters\`. If the pooler holds the connections: ${reducePoolSize}`,
  },
  PostgresLockWaits: {
    check: "locks",
    metric: "lock_waits_seconds",
    above: minuteSeconds,
    says: `lock queue on {object} in {database} for {value}. ${lockQueue}`,
    remedy: releaseQueue,
  },
  PostgresIdleInTransaction: {
    check: "transactions",
    metric: "idle_in_transaction_seconds",
    above: 5 * minuteSeconds,
    says: "a session of {user} in {database} has been idle in transaction for {value}: it holds its locks and prevents vacuum from removing dead rows",
    remedy: `${terminateSession}. To prevent this, set \`idle_in_transaction_session_timeout\` in \`parameters\``,
  },
  PostgresLongTransaction: {
    check: "transactions",
    metric: "longest_transaction_seconds",
    above: 15 * minuteSeconds,
    says: "a transaction of {user} in {database} has been open for {value}: vacuum cannot remove dead rows until it ends",
    remedy: `if the transaction is not needed: ${terminateSession}`,
  },
  PostgresStandbyBehind: {
    check: "lag",
    metric: "replication_lag_bytes",
    above: 100e6,
    lasts: minuteSeconds,
    says: "{standby} has {value} of WAL still to replay, so reads there are stale",
    remedy:
      "after a bulk load, the standby catches up by itself; otherwise check the queries on {standby} and the speed of its disk",
  },
  PostgresReplayLate: {
    check: "lag",
    metric: "replay_lag_seconds",
    above: 30,
    lasts: minuteSeconds,
    says: "replication lag on {instance} is {value}, so reads there are stale",
    remedy: inspectReplay,
  },
  PostgresTransactionIds: {
    check: "transaction-ids",
    metric: "transaction_ids_used_ratio",
    above: 0.5,
    says: "{value} of the transaction IDs are in use in {database}",
    remedy:
      "to avoid wraparound, find what blocks autovacuum: old transactions, inactive replication slots, or a corrupt table or index, which `vacuum freeze` in that database reports",
  },
  PostgresPackagesUnknown: {
    check: "packages",
    metric: "packages_unasked_seconds",
    above: limits.packages,
    says: "the last successful check for security updates was {value} ago",
    remedy: "`verify` checks once a day, if the nodes can reach Debian's package servers",
  },
  PostgresSequence: {
    check: "sequences",
    metric: "sequence_used_ratio",
    above: 0.75,
    says: "sequence {sequence} in {database} has used {value} of its range",
    remedy: `${widenSequence}, before it runs out`,
  },
};

const withSeverity = (severity: Alert["severity"], rules: Rules) =>
  Object.entries(rules).map(([name, rule]): Alert => {
    const [, suffix = ""] = /_([a-z]+)$/.exec(rule.metric ?? rule.expression ?? "") ?? [];
    return { name, severity, unit: units[suffix], remedy: seeStatus, ...rule };
  });

/** By Prometheus convention, a metric's name ends with its unit. */
const units: Readonly<Record<string, Unit>> = { ratio: "share", seconds: "seconds", bytes: "bytes" };

/** Ordered by severity, highest first. */
export const alerts: readonly Alert[] = [
  ...withSeverity("critical", critical),
  ...withSeverity("warning", warnings),
  ...withSeverity("info", notes),
];
