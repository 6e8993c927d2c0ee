import { parse } from "yaml";
import type { ClusterPlan } from "../../../src/model/clusterPlan.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import type { Server, Standby } from "../../../src/observe/server.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { parseStackFile } from "../../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

export const planOf = (synchronous: string): ClusterPlan =>
  planCluster(
    validateSpec(
      parseStackFile(
        "unit",
        `config:
  postgres-cluster:mode: quorum
  postgres-cluster:nodes: [{ name: pg-1 }, { name: pg-2, parameters: { work_mem: 8MB } }, { name: pg-3 }]
  postgres-cluster:synchronous: ${synchronous}`,
      ),
    ),
  );

export const standby = (name: string): Standby => ({
  name,
  state: "streaming",
  syncState: "quorum",
  slot: name.replace("-", "_"),
  tls: "TLSv1.3",
  flushLag: 0,
  replayLag: 0,
});

/** A healthy cluster that runs what `plan` declares, but for `changes` to its servers. */
export function evidenceOf(plan: ClusterPlan, changes: Readonly<Record<string, Partial<Server>>> = {}): Evidence {
  const settings = parse(plan.scopes[0]!.settings);
  const servers = plan.nodes.map(({ name }): [string, Server] => {
    const primary = name === "pg-1";
    const own = ["patroni.yml", `${name}/node.yml`].map((file) => parse(plan.files[file]!).postgresql.parameters ?? {});
    const server: Server = {
      at: 0,
      startedAt: 0,
      standby: !primary,
      timeline: 1,
      flushed: 0,
      walEnd: primary ? null : { timeline: 1, position: 0 },
      timelineEnds: null,
      replayLagSeconds: 0,
      replayPaused: false,
      replay: null,
      standbys: primary ? [standby("pg-2"), standby("pg-3")] : [],
      slots: primary ? [{ name: "pg_2", copied: null, status: "reserved", active: true, kept: 0, left: 4e9 }] : [],
      settings: {
        synchronous_standby_names: `ANY ${settings.synchronous_node_count} ("pg-2","pg-3")`,
        synchronous_commit: "on",
        data_checksums: "on",
      },
      configured: Object.fromEntries(
        Object.entries(Object.assign({}, settings.postgresql.parameters, ...own)).map(([key, value]) => [
          key.toLowerCase(),
          String(value),
        ]),
      ),
      startedWith: {},
      errors: [],
      loaded: true,
      altered: [],
      dynamicConfiguration: settings,
      looseRules: [],
      superusers: [],
      indirectSuperusers: [],
      commitOverrides: [],
      checksumFailures: 0,
      countsSince: 0,
      archiving: { waiting: 0, since: null, last: null, lastAt: null },
      sessions: 0,
      mostSessions: 97,
      baseBackup: null,
      diverged: [],
      transactions: 0,
      rowsWritten: 0,
      rowsRead: 0,
      ...changes[name],
    };
    return [name, server];
  });
  const names = plan.nodes.map(({ name }) => name);
  return {
    plan,
    at: 0,
    containers: Object.fromEntries(
      [...names, "arbiter", "proxy", "backup"].map((name) => [name, { state: "running", address: "10.0.0.1" }]),
    ),
    servers: Object.fromEntries(servers),
    patroni: {
      unit: {
        members: names.map((name) => ({ name, role: name === "pg-1" ? "leader" : "quorum_standby", state: "running" })),
      },
    },
    arbiter: { alive: names, watched: names },
    backups: plan.scopes.map(({ name }) => ({
      scope: name,
      failures: 0,
      backups: [],
      monthly: [],
      periods: [],
      damage: [],
    })),
  };
}
