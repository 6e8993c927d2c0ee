import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { examineMetrics } from "../../../../src/health/checks/metrics.ts";
import { type ClusterPlan, containersWithRole } from "../../../../src/model/clusterPlan.ts";
import { alerts } from "../../../../src/observe/alerts.ts";
import { parseMetrics } from "../../../../src/observe/metrics.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";
import type { Message } from "../../../support/webhook.ts";
import { imageDir, pythonEnv } from "../../image/sources.ts";
import vectors from "./alertVectors.json" with { type: "json" };

function planOf(keys: object = {}): ClusterPlan {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  const config = { mode: "async", nodes, notify: { url: "https://example.com" }, ...keys };
  return planCluster(validateSpec({ stack: "shop", config, secure: [] }));
}

const plan = planOf();
const own = (...lines: string[]): string => lines.map((line) => `postgres_cluster_${line}\n`).join("");
const primary = (...lines: string[]): string => `patroni_primary 1\npatroni_postgres_running 1\n${own(...lines)}`;
const healthyByRole: Readonly<Record<string, string>> = {
  node: "patroni_primary 0\npatroni_postgres_running 1",
  arbiter: "etcd_server_has_leader 1",
  proxy: 'haproxy_backend_active_servers{proxy="primary"} 1',
  backup: own("backup_timestamp_seconds 1"),
};

/** What the notifier says of a healthy cluster, but for `changes` to its metrics. Empty text is no response. */
function messageOf(changes: Readonly<Record<string, string>>, cluster = plan): Message {
  const scraped = cluster.containers.filter(({ role }) => role in healthyByRole);
  const healthy = Object.fromEntries(scraped.map(({ name, role }) => [name, healthyByRole[role]]));
  const input = JSON.stringify({
    config: JSON.parse(cluster.files["notify/config.json"]!),
    notifier: containersWithRole(cluster, "notify")[0]!.name,
    metrics: { ...healthy, "pg-1": primary(), ...changes },
  });
  const script = join(import.meta.dirname, "render_message.py");
  return JSON.parse(execFileSync("python3", [script], { input, env: pythonEnv, encoding: "utf8" }));
}

test.each(vectors)("`status` and notifications agree on $metrics", ({ metrics, details }) => {
  const text = primary(...metrics);
  const failures = examineMetrics({ plan, metrics: { "pg-1": parseMetrics(text) } }).filter(({ ok }) => !ok);
  const { reasons, causes } = messageOf({ "pg-1": text });
  expect(failures.map(({ detail }) => detail)).toEqual(details);
  expect(reasons).toEqual(details);
  expect(causes.map(({ remedy }) => remedy)).toEqual(failures.map(({ remedy }) => remedy));
});

test("the alerts that the notifier names exist", () => {
  const sources = ["faults", "impact", "root_causes"].map((name) => readFileSync(join(imageDir, `notify/${name}.py`)));
  const named = sources.join().match(/(?<=")Postgres\w+/g)!;
  expect(named.filter((each) => !alerts.some(({ name }) => name.startsWith(each)))).toEqual([]);
});

test("a stopped standby explains its own slot, but not another", () => {
  const slots = ["pg_2", "cdc"].map((slot) => `slot_kept_ratio{slot="${slot}"} 0.9`);
  const { text, reasons } = messageOf({ "pg-1": primary("standbys_missing 1", ...slots), "pg-2": "" });
  expect(text.split("\n")).toEqual([
    "shop is degraded: clients can write.",
    "Backups and point-in-time recovery work.",
    "Cause: pg-2 does not answer",
    "What to do: `npm run up -- --stack shop` starts stopped containers, or reports why it cannot",
    expect.stringMatching(/^Consequences: declared standbys .*; replication slot pg_2 /),
    expect.stringMatching(/^Cause: replication slot cdc /),
    expect.stringMatching(/^What to do: /),
  ]);
  expect(reasons).toHaveLength(4);
});

test.each<[string, Record<string, string>, string, string]>([
  ["pg-1 does not answer; pg-2 does not answer", { "pg-1": "", "pg-2": "" }, "cannot write", "last archived WAL"],
  ["pg-2 does not answer", { "pg-1": primary("commit_waits_seconds 40"), "pg-2": "" }, "blocked", "^backups .* work$"],
  ["backup does not", { "pg-1": primary("archive_waiting_seconds 900"), backup: "" }, "can write", "unavailable"],
  ["not running on pg-1", { "pg-1": "patroni_primary 1\npatroni_postgres_running 0" }, "cannot write", "no backups"],
  ["proxy cannot reach", { proxy: 'haproxy_backend_active_servers{proxy="primary"} 0' }, "cannot connect", "^backups"],
  [
    "arbiter does not",
    { arbiter: "", "pg-1": `${primary()}patroni_failsafe_mode_is_active 1` },
    "can write",
    "^backups",
  ],
  ["collect its server metrics", { "pg-1": primary('unknown_seconds{part="server"} 200') }, "unknown", "unknown"],
  ["pg-2 does not", { "pg-2": "", backup: own("backup_damage 1") }, "can write", "unknown.*files are missing"],
  ["split brain", { "pg-2": primary() }, "different primaries", "unknown"],
])("one cause, and its impact: %s", (cause, changes, clients, recovery) => {
  expect(messageOf(changes)).toMatchObject({
    causes: [{ text: expect.stringContaining(cause) }],
    clients: expect.stringContaining(clients),
    recovery: expect.stringMatching(recovery),
  });
});

test("a dead host is the cause, rather than each of its containers", () => {
  const hosts = ["a", "b", "c"].map((name, at) => ({ name, address: `192.0.2.${at + 1}`, docker: `ssh://${name}` }));
  const nodes = hosts.map(({ name }, at) => ({ name: `pg-${at + 1}`, host: name }));
  const spread = planOf({ hosts, nodes, backups: { host: "b" } });
  expect(messageOf({ "pg-1": primary("standbys_missing 1"), "pg-2": "", "arbiter-b": "" }, spread)).toMatchObject({
    clients: "clients can write, but proxy-b is unavailable",
    recovery: expect.stringContaining("the backup service is unavailable"),
    causes: [{ text: "host b (192.0.2.2) does not answer", consequences: { length: 3 } }],
  });
  const isolated = { "pg-1": healthyByRole.node!, "pg-2": "", "arbiter-b": "", "pg-3": "", "arbiter-c": "" };
  expect(messageOf(isolated, spread).clients).toBe("clients cannot write, as seen from host a");
  expect(messageOf({ "pg-2": "" }, spread).causes).toMatchObject([{ text: "pg-2 does not answer" }]);
});
