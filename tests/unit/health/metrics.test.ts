import { readdirSync, readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { examineDiskUsage } from "../../../src/health/checks/disks.ts";
import { examineMetrics, examineMissingMetrics } from "../../../src/health/checks/metrics.ts";
import { alerts } from "../../../src/observe/alerts.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import { type Metric, parseMetrics } from "../../../src/observe/metrics.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
const plan = planCluster(validateSpec({ stack: "dev", config: { mode: "async", nodes }, secure: [] }));
const metric = (name: string, value: number, labels = {}): Metric => ({ name, value, labels });

test("metrics are parsed with their escaped labels", () => {
  const text = `# HELP x y
patroni_primary{name="pg-1"} 1
postgres_cluster_database_bytes{database="a\\"b\\\\c\\nd",user="} 5"} 7.5e+3
postgres_cluster_disk_size_bytes 12
`;
  expect(parseMetrics(text)).toEqual([
    metric("database_bytes", 7500, { database: 'a"b\\c\nd', user: "} 5" }),
    metric("disk_size_bytes", 12),
  ]);
});

describe("load", () => {
  test("is compared with the alert thresholds, most severe first, and identical findings are merged", () => {
    const ids = [metric("transaction_ids_used_ratio", 0.8, { database: "app" })];
    const idle = [metric("idle_in_transaction_seconds", 400, { user: "web", database: "app" })];
    const found = examineMetrics({ plan, metrics: { "pg-1": [...ids, ...idle], "pg-2": ids, arbiter: [] } });
    expect(found.map(({ ok, check, node }) => [ok, check, node])).toEqual([
      [false, "transaction-ids", "pg-1, pg-2"],
      [true, "transactions", "pg-1"],
    ]);
    expect(found[1]!.detail).toMatch(/^a session of web in app has been idle in transaction for 6 min/);
    expect(examineMetrics({ plan, metrics: { "pg-1": [metric("idle_in_transaction_seconds", 300)] } })).toEqual([]);
  });

  test("is unknown on a running node that has not reported its metrics", () => {
    const missing = (metrics: Evidence["metrics"], second: object = {}) =>
      examineMissingMetrics({
        plan,
        metrics,
        containers: {},
        servers: { "pg-1": {}, "pg-2": second } as unknown as Evidence["servers"],
      }).map(({ node }) => node);
    expect(missing({ "pg-1": [] })).toEqual(["pg-2"]);
    expect(missing({ "pg-1": [] }, { noAnswer: "it does not run" })).toEqual([]);
    expect(missing(undefined)).toEqual([]); // metrics were not requested
  });

  test("reports a session once, by its effect on other sessions, with the command that terminates it", () => {
    const session = { user: "web", database: "app", pid: "42" };
    const names = ["longest_transaction_seconds", "idle_in_transaction_seconds", "lock_waits_seconds"];
    const [found, ...others] = examineMetrics({
      plan,
      metrics: { "pg-1": names.map((name) => metric(name, 5000, session)) },
    });
    expect(others).toEqual([]);
    // These are the labels of a node of an earlier release.
    expect(found!.detail).toMatch(/^lock queue on an unknown object in app for 83 min. Held by session 42\./);
    expect(found!.remedy).toMatch(
      '`npm run psql -- --stack dev --superuser --node pg-1 -- -d postgres -c "select pg_terminate_backend(42)"`',
    );
  });

  test("reports a forgotten prepared transaction, with the statement that rolls it back", () => {
    const labels = { user: "web", database: "app", transaction: "'it''s'" };
    const [found] = examineMetrics({
      plan,
      metrics: { "pg-1": [metric("prepared_transaction_seconds", 2000, labels)] },
    });
    expect(found).toMatchObject({ ok: false, remedy: expect.stringContaining("`rollback prepared 'it''s'`") });
  });

  test("is not checked unless metrics were requested", () => {
    expect([...examineMetrics({ plan }), ...examineDiskUsage({ plan })]).toEqual([]);
  });
});

describe("a disk that fills", () => {
  const disk = (used: number) => [
    metric("disk_device", 7, { filesystem: "/dev/sda1" }),
    metric("disk_used_ratio", used),
    metric("disk_size_bytes", 100e9),
    metric("disk_free_bytes", (1 - used) * 100e9),
  ];
  const by = (what: string, bytes: number) => metric("disk_used_bytes", bytes, { by: what });
  const found = (more: readonly Metric[], used = 0.95) =>
    examineDiskUsage({
      plan,
      metrics: { "pg-1": [...disk(used), ...more], "pg-2": [...disk(used), by("databases", 5e9)] },
    });

  test("is reported once for all nodes on it, with the largest usage first", () => {
    const [first, ...others] = found([by("WAL", 60e9), metric("slot_kept_bytes", 58e9, { slot: "cdc" })]);
    expect(others).toEqual([]);
    expect(first!.detail).toBe(
      "the disk /dev/sda1 with the data of pg-1, pg-2 is 95 % full: 5.0 GB of 100.0 GB are free. Usage: 60.0 GB of WAL, retained by slot cdc, 30.0 GB of files outside this cluster, 5.0 GB of databases, 0 B of backups",
    );
    expect(first!.remedy).toContain("pg_drop_replication_slot('cdc')");
  });

  test("the remedy does not drop the slot that retains unarchived WAL", () => {
    const [first] = found([by("WAL", 60e9), metric("slot_kept_bytes", 58e9, { slot: "_archive" })]);
    expect(first!.remedy).toMatch(/this WAL has not been archived yet/);
  });

  test("archived WAL, which has no metric, is not attributed to other programs", () => {
    expect(found([metric("backup_bytes", 10e9)])[0]!.detail).toContain("80.0 GB of archived WAL or files outside");
  });

  test("other programs' files are not attributed to the cluster", () => {
    expect(found([])[0]!.remedy).toMatch(/docker system df/);
    expect(found([], 0.9)).toEqual([]);
  });
});

test("each alert has a matching check in `status`", () => {
  const files = readdirSync("src", { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts") && !file.endsWith("/alerts.ts"))
    .map((file) => `src/${file}`);
  const sources = files.map((file) => readFileSync(file, "utf8")).join("\n");
  const unknown = alerts.filter((alert) => !alert.metric && !sources.includes(`"${alert.check}"`));
  expect(unknown).toEqual([]);
});

test("no remedy that `status` prints is to run `status`", () => {
  expect(alerts.filter(({ metric, remedy }) => metric && /\bstatus\b/.test(remedy))).toEqual([]);
});

test("the remedy for clients that wait in the pooler fits their role's mode", () => {
  const config = {
    mode: "async",
    nodes,
    roles: [{ name: "worker" }],
    pooling: { port: 5444, sessionRoles: ["worker"] },
  };
  const pooled = planCluster(validateSpec({ stack: "dev", config, secure: [] }));
  const remedyFor = (user: string) =>
    examineMetrics({ plan: pooled, metrics: { pool: [metric("pool_waits_seconds", 27, { user })] } })[0]!.remedy;
  expect(remedyFor("worker")).toMatch(/^in session mode, each connected client holds one .* pool smaller$/);
  expect(remedyFor("app")).toMatch(/^in transaction mode, .*failed `COPY`/);
});
