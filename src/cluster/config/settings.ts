import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Settings } from "../../model/feature.ts";
import { keepalive } from "./haproxy.ts";

/** Patroni's dynamic configuration, before features add to it: see `plan/settings.ts`. */
export const commonSettings = ({
  mode,
  synchronous,
  parameters,
}: Pick<ClusterSpec, "mode" | "synchronous" | "parameters">): Settings => ({
  ...timing,
  synchronous_mode: mode === "quorum" ? "quorum" : "off",
  ...(synchronous && {
    synchronous_node_count: synchronous.number,
    synchronous_mode_strict: synchronous.dataDurability === "required",
    // The elected node has every acknowledged commit. Other WAL that it lacks, such as an uncommitted bulk load, must
    // not block a failover.
    maximum_lag_on_failover: Number.MAX_SAFE_INTEGER,
  }),
  postgresql: { use_pg_rewind: true, use_slots: true, parameters: { ...defaultParameters, ...parameters } },
  // Applications create logical slots themselves, and Patroni would otherwise drop them.
  ignore_slots: [{ type: "logical" }],
});

/** The replication slot on every node that retains WAL until it is archived. */
export const archiveSlot = "_archive";
export const secondArchiveSlot = `${archiveSlot}_second`;

/** In seconds. Patroni's lease cannot be shorter than 20 s; the sentinel is what makes a failover fast. */
const timing = {
  ttl: 20,
  loop_wait: 1,
  // The maximum that the lease allows. With less, a healthy primary on a busy machine would demote itself.
  retry_timeout: 9,
  // Fail over at once if only the server died, not its container.
  primary_start_timeout: 0,
  // Without etcd, the primary stays up as long as it reaches every other node.
  failsafe_mode: true,
  check_timeline: true,
  // A standby's slot is kept this long while it is down; max_slot_wal_keep_size limits the retained WAL.
  member_slots_ttl: 604_800,
};

/** Unless these are declared, each node derives them from its disk: see image/node/machine_limits.py. */
export const derivedParameters = ["max_slot_wal_keep_size", "max_wal_size"];

/** Deliberately few: PostgreSQL's own defaults apply to the rest. */
export const defaultParameters: Readonly<Record<string, string>> = {
  // Always on, so that backups can be enabled and disabled without a restart.
  archive_mode: "on",
  archive_command: "/bin/true",
  // The maximum data loss (RPO) if all nodes are lost.
  archive_timeout: "60s",
  // Cancels the query of a client that was killed.
  client_connection_check_interval: "10s",
  hot_standby_feedback: "on",
  log_line_prefix: "%m [%p] %q%u@%d/%a ",
  max_connections: "100",
  max_replication_slots: "20",
  // A long query on a standby holds up replay for at most this long. A failover does not wait for it.
  max_standby_streaming_delay: "30s",
  max_wal_senders: "20",
  ssl_min_protocol_version: "TLSv1.3",
  // Logical slots survive a failover.
  sync_replication_slots: "on",
  // Ends sessions, and releases their locks, soon after the host of their proxy has died.
  tcp_keepalives_count: `${keepalive.count}`,
  tcp_keepalives_idle: `${keepalive.idle}s`,
  tcp_keepalives_interval: `${keepalive.interval}s`,
  // Always logical, so that no mode needs a restart.
  wal_level: "logical",
  // With the default of 5 s, commits could wait that long for a standby to reconnect. Not lower, because each attempt
  // costs 50 ms of CPU time, which a switchover needs.
  wal_retrieve_retry_interval: "500ms",
};
