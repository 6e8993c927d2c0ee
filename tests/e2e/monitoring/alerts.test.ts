import Docker from "dockerode";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { stringify } from "yaml";
import type { Status } from "../../../src/health/status.ts";
import { alerts } from "../../../src/observe/alerts.ts";
import { freePorts, TestCluster } from "../../support/cluster.ts";
import { drawn, Prometheus, type Rule, rules } from "../../support/prometheus.ts";
import { silences } from "../../support/silence.ts";
import { Webhook } from "../../support/webhook.ts";

/** One cluster for all tests: Prometheus scrapes it, and each alert's fault is caused. */
let cluster: TestCluster;
let prometheus: Prometheus;
let webhook: Webhook;

/**
 * Whether a rule's threshold is lowered here, to avoid waiting for minutes or writing 100 MB. Such a rule fires before `status` fails.
 * The image may have been built hours ago, so the limit of its age stays.
 */
function isScaled({ alert, expr }: Rule): boolean {
  const limit = Number(expr.split(" ").at(-1));
  return limit >= 60 && limit <= 1e8 && alert !== "PostgresPackagesUnknown";
}
const scaled = (rule: Rule): Rule => {
  const words = rule.expr.split(" ");
  const limit = isScaled(rule) ? Number(words.at(-1)) / 100 : words.at(-1);
  return { ...rule, expr: [...words.slice(0, -1), limit].join(" "), ...(rule.for && { for: "1s" }) };
};

beforeAll(async () => {
  cluster = await TestCluster.create({
    mode: "quorum",
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    synchronous: { dataDurability: "preferred" },
    parameters: {
      max_connections: 30,
      max_slot_wal_keep_size: "64MB",
      max_wal_size: "64MB",
      max_prepared_transactions: 2,
    },
  });
  // A disk that can be filled.
  const DriverOpts = { type: "tmpfs", device: "tmpfs", o: "size=400m,uid=999,gid=999,mode=0700" };
  await new Docker().createVolume({ Name: `${cluster.name}-pg-2-data`, Driver: "local", DriverOpts });
  await cluster.start();
  const containers = () =>
    Promise.all(["pg-1", "pg-2", "proxy", "backup"].map(async (name) => (await cluster.container(name).inspect())!.Id));
  const before = await containers();
  webhook = await Webhook.start();
  cluster.configure({ monitoring: { port: await freePorts() }, notify: { url: webhook.url } });
  await cluster.up();
  expect(await containers()).toEqual(before); // enabling monitoring replaces no container
  if ((await cluster.primary()) !== "pg-1") await cluster.run("switchover", "--to", "pg-1");
  prometheus = await Prometheus.start(cluster, rules.map(scaled));
}, 600_000);

afterAll(async () => {
  webhook?.[Symbol.dispose]();
  await cluster?.[Symbol.asyncDispose]();
});

const status = async (): Promise<Status> => JSON.parse((await cluster.try("status", "--json")).stdout);

test("each expression of each alert and panel has a value", { timeout: 120_000 }, async () => {
  // This cluster has no pooler, second site or `serverCertificate`: the tests of those features cover their metrics.
  // The metrics of a loss exist only after one, which the tests in `backups` cause.
  const sides = rules
    .filter(({ alert }) => !/^Postgres(PoolWaits|Site|ServerCertificate|WalDropped|BackupsLost)/.test(alert))
    .map(({ alert, expr }) => [alert, expr.replace(/ [<>] \S+$/, "")] as const);
  const missing = async () => {
    const found = await Promise.all(
      [...sides, ...drawn].map(async ([title, expression]) => {
        const whole = expression.replaceAll("$cluster", cluster.name).replaceAll("$__rate_interval", "10s");
        return (await prometheus.values(whole)).length === 0 ? [`${title}: ${whole}`] : [];
      }),
    );
    return found.flat();
  };
  await expect.poll(missing, { timeout: 90_000, interval: 2_000 }).toEqual([]);
});

test("nothing fires on a healthy cluster, and `status` agrees", { timeout: 120_000 }, async () => {
  await expect.poll(() => prometheus.firing(), { timeout: 60_000, interval: 1_000 }).toEqual([]);
  expect(await status()).toMatchObject({ health: "healthy", faults: [] });
});

/** Each fault in `status` has a firing alert, and vice versa. Both need a moment to notice a change. */
const expectAgreement = () => expect.poll(contradictions, { timeout: 60_000, interval: 1_000 }).toEqual([]);

async function contradictions(): Promise<readonly string[]> {
  const [{ health, faults }, firing] = [await status(), await prometheus.firing()];
  const severe = rules.filter(
    (rule) => firing.includes(rule.alert) && rule.labels.severity !== "info" && !isScaled(rule),
  );
  const alerted = new Set(alerts.filter(({ name }) => firing.includes(name)).map(({ check }) => check));
  if (alerted.has("replication")) alerted.add("durability"); // for which a standby is missing
  // Drift from the stack file is for `up` to find, and the sentinel exports no metrics.
  const unalerted = ["settings", "sentinel"];
  const withoutAlert = faults.filter(
    ({ ok, check, causedBy }) => !ok && !causedBy && !alerted.has(check) && !unalerted.includes(check),
  );
  const isHealthy = health === "healthy";
  const isCriticalFiring = rules.some(({ alert, labels }) => labels.severity === "critical" && firing.includes(alert));
  return [
    ...(health === "down" && !isCriticalFiring ? ["clients can't write, and no critical alert fires"] : []),
    ...(isHealthy ? severe.map(({ alert }) => `${alert} fires, but the status is healthy`) : []),
    ...withoutAlert.map(({ check, detail }) => `no alert for ${check}: ${detail}`),
  ];
}

/** The alerts whose faults can't be caused here quickly, or at all, with input series for promtool. */
const simulated: Readonly<Record<string, readonly [series: string, bad: number, good: number]>> = {
  PostgresUnknown: ["postgres_cluster_unknown_seconds", 300, 0],
  PostgresTwoPrimaries: ['patroni_primary{cluster="c", scope="c", instance="INSTANCE"}', 1, 0],
  PostgresArchiveGap: ["postgres_cluster_archive_gap", 1, 0],
  PostgresArchiveQueueFills: ["postgres_cluster_archive_queue_ratio", 0.6, 0],
  PostgresWalDropped: ["postgres_cluster_archive_dropped_files", 3, 0],
  PostgresBackupsLost: ["postgres_cluster_backup_lost", 1, 0],
  PostgresBackupFails: ["postgres_cluster_backup_failures", 3, 0],
  PostgresBackupLate: ["postgres_cluster_backup_late_seconds", 8000, 0],
  PostgresBackupUnproven: ["postgres_cluster_backup_unproven_seconds", 700_000, 60],
  PostgresTransactionIds: ["postgres_cluster_transaction_ids_used_ratio", 0.8, 0.1],
  PostgresTransactionIdsRunOut: ["postgres_cluster_transaction_ids_used_ratio", 0.8, 0.1],
  PostgresArbiterDown: ["etcd_server_has_leader", 0, 1],
  PostgresPagesDamaged: ["postgres_cluster_checksum_failures", 1, 0],
  PostgresCertificateEnds: ["postgres_cluster_certificate_left_ratio", 0.05, 0.9],
  PostgresServerCertificateExpires: ["postgres_cluster_server_certificate_left_ratio", 0.05, 0.9],
  PostgresServerCertificateRejected: ["postgres_cluster_server_certificate_rejected", 1, 0],
  PostgresSiteDisconnected: ["postgres_cluster_primary_site_silent_seconds", 60, 1],
  PostgresSiteLag: ["postgres_cluster_standby_site_lag_seconds", 90, 0],
  PostgresSiteLagBytes: ["postgres_cluster_standby_site_lag_bytes", 2e9, 0],
  PostgresPackagesUnknown: ["postgres_cluster_packages_unasked_seconds", 2_700_000, 60],
  PostgresSequence: ["postgres_cluster_sequence_used_ratio", 0.97, 0.1],
  PostgresSequenceRunsOut: ["postgres_cluster_sequence_used_ratio", 0.97, 0.1],
  PostgresSubscriptionStands: ["postgres_cluster_subscription_stands_seconds", 90, 0],
  PostgresSubscriptionCopyFails: ["postgres_cluster_subscription_copy_fails_seconds", 90, 0],
  PostgresImportStands: ["postgres_cluster_import_stands_seconds", 90, 0],
  PostgresDatabaseClosed: ["postgres_cluster_database_closed", 1, 0],
  PostgresSendersTaken: ["postgres_cluster_wal_senders_used_ratio", 0.8, 0],
  PostgresLockQueue: ["postgres_cluster_lock_queue_sessions", 4, 0],
  PostgresReplayBlocked: ["postgres_cluster_replay_blocked_seconds", 90, 0],
  PostgresReplayBehind: ["postgres_cluster_replay_behind_seconds", 400, 0],
  PostgresPoolWaits: ["postgres_cluster_pool_waits_seconds", 40, 0],
};

test("promtool: the remaining alerts fire, and when a target goes down, an alert at least as severe keeps firing", {
  timeout: 60_000,
}, async () => {
  const series = new Map(
    Object.values(simulated).map(([name, bad, good]) => [name, `${good}x10 ${bad}x40 ${good}x40`]),
  );
  const inputs = [...series].flatMap(([name, values]) =>
    (name.includes("INSTANCE") ? ["pg-1", "pg-2"] : [""]).map((instance) => ({
      series: name.replace("INSTANCE", instance),
      values,
    })),
  );
  inputs.push({ series: 'up{job="postgres-cluster", cluster="c", role="node"}', values: "1x90" });
  const expr = 'count by (alertname) (ALERTS{alertstate="firing"})';
  const fire = Object.keys(simulated).map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }));
  const promql_expr_test = [
    { expr, eval_time: "5m", exp_samples: [] },
    { expr, eval_time: "45m", exp_samples: fire },
    { expr, eval_time: "80m", exp_samples: [] },
  ];
  const caused = { interval: "1m", input_series: inputs, promql_expr_test };
  const tests = { rule_files: ["shipped.yml"], evaluation_interval: "1m", tests: [caused, ...silences] };
  await prometheus.container.putFiles("/tmp", [
    { path: "shipped.yml", text: stringify({ groups: [{ name: "shipped", rules }] }), mode: 0o644 },
    { path: "tests.yml", text: stringify(tests), mode: 0o644 },
  ]);
  await prometheus.container.run(["promtool", "test", "rules", "/tmp/tests.yml"]);
});

test("alerts fire and resolve for sessions, slots, parameters, packages, and a full disk", {
  timeout: 600_000,
}, async () => {
  const primary = "pg-1";
  const now = Date.now() / 1000;
  await cluster.sql(primary, "create sequence few maxvalue 10", "app");
  await cluster.sql(primary, "select setval('few', 9)", "app");
  await cluster.sql(primary, "select pg_create_logical_replication_slot('cdc', 'test_decoding')", "app");
  await cluster.shell("pg-2", "pkill -STOP -f startup"); // Patroni ends a pause
  await cluster.sql(primary, "create table t as select generate_series(1, 50000) id", "app");
  for (let file = 0; file < 9; file++) {
    await cluster.sql(primary, "select pg_logical_emit_message(true, '', 'x')");
    await cluster.sql(primary, "select pg_switch_wal()");
  }
  const behind = ["PostgresStandbyBehind", "PostgresReplayLate"];
  await prometheus.awaitFiring(behind).finally(() => cluster.shell("pg-2", "pkill -CONT -f startup"));
  await prometheus.awaitFiring(behind, false);
  const answer = JSON.stringify({ askedAt: now, newerSince: now - 40 * 86_400 });
  await cluster.shell(primary, `echo '${answer}' > /var/lib/postgresql/packages.json`);
  await cluster.shell(primary, "patronictl edit-config --force --quiet -p max_connections=31");
  await cluster.shell(primary, "patronictl pause --wait");
  await cluster.shell(
    "pg-2",
    "dd if=/dev/zero of=/var/lib/postgresql/filler bs=1M 2>&1 | tail -1; truncate -s -4M /var/lib/postgresql/filler",
  );
  await cluster.sql(primary, "begin; insert into t values (0); prepare transaction 'it''s forgotten'", "app");
  // This statement waits for the prepared transaction, and longest. It must not hide the other sessions that hold locks.
  const altered = cluster.sql(primary, "alter table t add later int", "app");
  const clients = await takeAllConnections();
  const wanted = [
    ...["PostgresIdleInTransaction", "PostgresLongTransaction", "PostgresConnections", "PostgresConnectionsTaken"],
    ...["PostgresSlotNearLimit", "PostgresPackagesOld", "PostgresRestartPending", "PostgresPaused"],
    ...["PostgresDiskFills", "PostgresDiskNearlyFull", "PostgresPreparedTransaction", "PostgresLockWaits"],
  ];
  try {
    await prometheus.awaitFiring(wanted);
    const { down, faults } = await status();
    expect(down.join()).toMatch(/no client can log in/);
    expect(faults.map(({ detail }) => detail).join("\n")).toMatch(
      /the disk tmpfs with the data of pg-2 is 9\d % full.*of files outside this cluster/,
    );
    await expectAgreement();
  } finally {
    await Promise.all(clients.map((client) => client.end()));
    await cluster.shell("pg-2", "rm /var/lib/postgresql/filler");
    await cluster.shell(primary, "rm /var/lib/postgresql/packages.json");
    await cluster.sql(primary, "select pg_drop_replication_slot('cdc')", "app");
    await cluster.sql(primary, "rollback prepared 'it''s forgotten'", "app");
    await altered;
    await cluster.shell(primary, "patronictl resume --wait");
    await cluster.shell(primary, "patronictl edit-config --force --quiet -p max_connections=30");
  }
  await prometheus.awaitFiring(wanted, false);
  await expectAgreement();
});

/** The first client has a transaction open, and blocks the second one. */
async function takeAllConnections(): Promise<pg.Client[]> {
  const connectionString = await cluster.connectionString();
  const clients: pg.Client[] = [];
  for (;;) {
    const client = new pg.Client({ connectionString });
    client.on("error", () => {});
    try {
      await client.connect();
    } catch (error) {
      if ((error as { code?: string }).code === "53300") return clients;
      throw error;
    }
    clients.push(client);
    if (clients.length === 1) await client.query("begin; select txid_current(), pg_advisory_xact_lock(1)");
    if (clients.length === 2) client.query("select pg_advisory_lock(1)").catch(() => {}); // the lock is never granted
  }
}

test("an alert fires when a node runs out of memory repeatedly", { timeout: 300_000 }, async () => {
  // In the same container, and larger than the server: so the kernel kills this process.
  const greedy = "python3 -c 'x = bytearray(2 << 30)'";
  for (let time = 0; time < 3; time++) {
    await cluster
      .container("pg-2")
      .exec(["sh", "-c", greedy])
      .catch(() => {});
  }
  await prometheus.awaitFiring(["PostgresCrashesForMemory"]);
  await expectAgreement();
});

test("alerts fire and resolve while the repository is down, and then the arbiter", { timeout: 400_000 }, async () => {
  await cluster.container("backup").handle.stop();
  await cluster.sql("pg-1", "select pg_logical_emit_message(true, '', 'x')");
  await cluster.sql("pg-1", "select pg_switch_wal()");
  await prometheus.awaitFiring(["PostgresArchiveWaits", "PostgresPartDown"]);
  await expectAgreement();
  await cluster.container("backup").handle.start();
  await prometheus.awaitFiring(["PostgresArchiveWaits", "PostgresPartDown"], false);
  await cluster.container("arbiter").handle.stop();
  await prometheus.awaitFiring(["PostgresFailsafe", "PostgresPartDown"]);
  await expectAgreement();
  await cluster.container("arbiter").handle.start();
  await prometheus.awaitFiring(["PostgresFailsafe", "PostgresPartDown"], false);
});

test("alerts fire and resolve when a standby freezes, and then no node can be promoted", {
  timeout: 600_000,
}, async () => {
  const standby = cluster.container("pg-2").handle;
  await standby.pause();
  const waits = cluster.sql("pg-1", "create table u (id int)", "app");
  await prometheus.awaitFiring(["PostgresCommitsWait", "PostgresPartDown"]);
  await waits; // Patroni no longer counts on the standby
  await prometheus.awaitFiring(["PostgresStandbyMissing"]);
  await expectAgreement();
  await standby.unpause();
  await prometheus.awaitFiring(["PostgresCommitsWait", "PostgresStandbyMissing", "PostgresPartDown"], false);
  await standby.stop(); // its tmpfs volume loses the data
  await cluster.container("pg-1").handle.stop();
  await standby.start();
  await prometheus.awaitFiring(["PostgresNoPrimary", "PostgresServerDown"]);
  await expectAgreement();
  await cluster.container("pg-1").handle.start();
  await prometheus.awaitFiring(["PostgresNoPrimary", "PostgresServerDown"], false);
  await expectAgreement();
});

test("alerts fire and resolve while the proxy is down, and then all nodes", { timeout: 600_000 }, async () => {
  const proxy = cluster.container("proxy").handle;
  webhook.accepts = false;
  await proxy.stop();
  await prometheus.awaitFiring(["PostgresNoEntrance", "PostgresMessageWaits"]);
  await expectAgreement();
  webhook.accepts = true;
  await proxy.start();
  await prometheus.awaitFiring(["PostgresNoEntrance", "PostgresMessageWaits"], false);
  const nodes = ["pg-1", "pg-2"].map((name) => cluster.container(name).handle);
  await Promise.all(nodes.map((node) => node.stop()));
  await prometheus.awaitFiring(["PostgresSilent"]);
  await expectAgreement();
  await Promise.all(nodes.map((node) => node.start()));
  await prometheus.awaitFiring(["PostgresSilent"], false);
  await expectAgreement();
});

test("each alert was caused here, or by promtool", () => {
  expect(rules.map(({ alert }) => alert).sort()).toEqual(
    [...new Set([...Object.keys(simulated), ...prometheus.fired])].sort(),
  );
});
