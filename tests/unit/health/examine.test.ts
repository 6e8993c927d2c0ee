import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { examineValidity } from "../../../src/cluster/pki/validity.ts";
import { synchronousCommitState } from "../../../src/health/checks/cluster.ts";
import { examine } from "../../../src/health/checks/examine.ts";
import type { Evidence } from "../../../src/observe/evidence.ts";
import type { Server, Standby } from "../../../src/observe/server.ts";

import { evidenceOf, planOf, standby } from "./evidence.ts";

const faults = (evidence: Evidence) =>
  examine(evidence).flatMap(({ ok, check, node, detail }) => (ok ? [] : [`${check} ${node}: ${detail}`]));

test("a cluster that runs what it declares has no fault", () => {
  expect(faults(evidenceOf(planOf("{ number: 2 }")))).toEqual([]);
});

test.for<[Record<string, Partial<Server>>, string]>([
  [{ "pg-2": { standby: false } }, "leader pg-2: accepts writes, but pg-1 holds the leader key (risk of split brain)"],
  [{ "pg-1": { standbys: [standby("pg-2")] } }, "replication pg-3: does not stream from pg-1"],
  [
    { "pg-1": { standbys: [standby("pg-2"), { ...standby("pg-3"), tls: null }] } },
    "replication pg-3: streams without TLS",
  ],
  [{ "pg-3": { timeline: 2 } }, "replication pg-3: is on timeline 2, and pg-1 on 1"],
  [{ "pg-3": { replayPaused: true } }, "replication pg-3: replay is paused"],
])("%j is the only fault: %s", ([changes, fault]) => {
  expect(faults(evidenceOf(planOf("{ number: 1 }"), changes))).toEqual([fault]);
});

test("mode quorum has Patroni's quorum commit, and switching that off by hand is a fault", () => {
  const plan = planOf("{ number: 1 }");
  const settings = parse(plan.scopes[0]!.settings);
  expect(settings).toMatchObject({ synchronous_mode: "quorum", synchronous_mode_strict: true });
  const dynamicConfiguration = { ...settings, synchronous_mode: "off" };
  expect(faults(evidenceOf(plan, { "pg-1": { dynamicConfiguration } }))).toEqual([
    "settings undefined: Patroni's settings differ from the stack file: synchronous_mode",
  ]);
});

test("an elected primary that is still in recovery is not reported as unresponsive", () => {
  const replay = { bytes: 2100, waitEvent: "Lock:relation" };
  expect(faults(evidenceOf(planOf("{ number: 1 }"), { "pg-1": { standby: true, replay } }))).toEqual([
    "leader pg-1: was elected primary but has not been promoted yet: 2.1 kB of WAL are left to replay (wait event of the startup process: Lock:relation)",
  ]);
});

describe("how many standbys a commit waits for", () => {
  const server = (names: string, standbys: readonly Standby[]) =>
    evidenceOf(planOf("{ number: 1 }"), {
      "pg-1": { standbys, settings: { synchronous_standby_names: names, synchronous_commit: "on" } },
    }).servers["pg-1"] as Server;

  test.for([
    ['ANY 1 ("pg-2","pg-3")', [standby("pg-2")], { required: 1, connected: 1, blocked: false }],
    ['ANY 2 ("pg-2","pg-3")', [standby("pg-2")], { required: 2, connected: 1, blocked: true }],
    ["*", [], { required: 1, connected: 0, blocked: true }],
    ["pg-2", [{ ...standby("pg-2"), syncState: "sync" }], { required: 1, connected: 1, blocked: false }],
    ["", [{ ...standby("pg-2"), syncState: "async" }], { required: 0, connected: 0, blocked: false }],
  ] as const)("%s", ([names, standbys, expected]) => {
    expect(synchronousCommitState(server(names, standbys))).toEqual(expected);
  });

  test("fewer than declared, or none, is a fault that names Patroni", () => {
    const lowered = (names: string, synchronous: string) =>
      faults(
        evidenceOf(planOf(synchronous), {
          "pg-1": {
            standbys: names ? [standby("pg-2"), standby("pg-3")] : [],
            settings: { synchronous_standby_names: names, data_checksums: "on" },
          },
        }),
      ).filter((fault) => fault.startsWith("durability"));
    expect(lowered('ANY 1 ("pg-2")', "{ number: 2 }")).toEqual([
      "durability pg-1: Patroni has lowered the number of synchronous standbys from 2 to 1 until more are available",
    ]);
    expect(lowered("", "{ number: 1, dataDurability: preferred }")).toEqual([
      "durability pg-1: Patroni has lowered the number of synchronous standbys from 1 to 0 (dataDurability: preferred) until more are available",
    ]);
  });
});

test("a note does not hide a failure of the same check that a metric shows", () => {
  const evidence = evidenceOf(planOf("{ number: 1 }"));
  const newer = [{ name: "libssl3t64", version: "3.5.2", since: evidence.at }];
  const packages = { image: "unit", installedAt: evidence.at, askedAt: evidence.at, postgres: "17.11", newer };
  const metrics = { "pg-2": [{ name: "packages_outdated_seconds", labels: {}, value: 365 * 86_400 }] };
  const found = examine({ ...evidence, packages, metrics }).filter(({ check }) => check === "packages");
  expect(found.map(({ ok }) => ok)).toEqual([true, false]);
});

test("a slot near its limit is reported before it is lost", () => {
  const slot = { name: "pg_2", copied: null, active: false, kept: 3.5e9, left: 0.5e9 };
  const found = (status: string) =>
    faults(evidenceOf(planOf("{ number: 1 }"), { "pg-1": { slots: [{ ...slot, status }] } }));
  expect(found("extended")).toEqual([
    "slot pg-2: its slot holds back 3.5 GB of WAL, near max_slot_wal_keep_size, and has no connected client",
  ]);
  expect(found("lost")).toEqual(["slot pg-2: its slot is lost: it fell behind by more than max_slot_wal_keep_size"]);
});

test("a certificate is a fault in its last tenth, by when `up` should have renewed it", () => {
  const day = 86_400_000;
  const after = (days: number) =>
    examineValidity(planOf("{ number: 1 }"), "the certificate", { from: 0, to: 100 * day }, days * day);
  expect(after(89)).toMatchObject({ ok: true, detail: "the certificate is valid for 11 days" });
  expect(after(95)).toMatchObject({ ok: false, detail: "the certificate expires in 5 days" });
  expect(after(101)).toMatchObject({ ok: false, detail: "the certificate has expired" });
});

test("diverged data is a fault with synchronous replication, unless an operator forced the failover", () => {
  const kept = { directory: "diverged-1", transactions: 5, last: "yesterday" };
  const found = (forced: boolean) =>
    faults(evidenceOf(planOf("{ number: 1 }"), { "pg-2": { diverged: [{ ...kept, forced }] } }));
  expect(found(false)).toEqual([expect.stringMatching(/^diverged pg-2: 5 transactions/)]);
  expect(found(true)).toEqual([]);
});

test("a nearly full disk is reported, and so are faults of the databases, with remedies", () => {
  const evidence = evidenceOf(planOf("{ number: 1 }"));
  const space = (free: number) => ({ path: "/var/lib/postgresql", size: 1e12, free });
  const databases = {
    unit: [
      {
        name: "app",
        unlogged: ["public.t"],
        slots: [],
        outdated: true,
        collations: [],
        owner: "app",
        foreign: [{ name: "public.u", owner: "postgres" }],
      },
    ],
  };
  expect(faults({ ...evidence, diskSpace: { "pg-3": space(1e9), "pg-2": space(5e9) } })).toEqual([
    "disk pg-3: the disk with /var/lib/postgresql is nearly full: 1.0 GB of 1.0 TB are free",
  ]);
  const found = examine({ ...evidence, databases }).filter(({ remedy }) => remedy !== undefined);
  expect(found.map(({ ok, check }) => [ok, check])).toEqual([
    [false, "collation"],
    [true, "owners"],
    [true, "switchover"],
  ]);
  expect(found[0]!.remedy).toContain(`-c 'reindex database concurrently "app"'`);
});

test("a slot left on a previous primary is reported; one that PostgreSQL synchronises is not", () => {
  const slot = { status: "reserved", active: false, kept: 0, left: null };
  const slots = [
    { ...slot, name: "cdc", copied: false },
    { ...slot, name: "shop", copied: true },
    { ...slot, name: "pg_3", copied: null },
  ];
  const found = examine(evidenceOf(planOf("{ number: 1 }"), { "pg-2": { slots } }));
  expect(found.filter(({ remedy }) => remedy !== undefined).map(({ detail }) => detail)).toEqual([
    "slot cdc exists only on this standby and has no connected client; it keeps vacuum from removing dead rows on the primary",
  ]);
});

test("a standby without a usable copy of a declared slot is reported", () => {
  const cdc = { name: "cdc", plugin: "pgoutput", database: "app", remove: false };
  const plan = { ...planOf("{ number: 1 }"), slots: [cdc, { ...cdc, name: "old", remove: true }] };
  const slot = { name: "cdc", status: "reserved", active: true, kept: 0, left: null };
  const found = examine(
    evidenceOf(plan, {
      "pg-1": { slots: [{ ...slot, copied: false }] },
      "pg-2": { slots: [{ ...slot, active: false, copied: true }] },
      "pg-3": { slots: [{ ...slot, active: false, copied: true, status: "lost" }] },
    }),
  );
  expect(
    found.filter(({ detail }) => detail.startsWith("slot cdc is not synchronized")).map(({ node }) => node),
  ).toEqual(["pg-3"]);
});

test("a standby's own slot blocks the synchronisation of a declared slot with the same name", () => {
  const slots = [{ name: "cdc", plugin: "pgoutput", database: "app", remove: false }];
  const own = { slots: [{ name: "cdc", status: "reserved", active: false, kept: 0, left: null, copied: false }] };
  const found = examine(evidenceOf({ ...planOf("{ number: 1 }"), slots }, { "pg-1": own, "pg-2": own }));
  expect(found.filter(({ remedy }) => remedy !== undefined)).toMatchObject([
    {
      node: "pg-2",
      remedy: expect.stringMatching(/^this node has a local slot .*pg-2 .*pg_drop_replication_slot\('cdc'\)/),
    },
    { node: "pg-3", remedy: expect.stringContaining("its log has the reason") },
  ]);
});

test("a primary that has run out of connections is still the primary", () => {
  const evidence = evidenceOf(planOf("{ number: 1 }"));
  const unresponsive = { noAnswer: "sorry, too many clients already", server: "full" as const };
  const found = faults({
    ...evidence,
    servers: { ...evidence.servers, "pg-1": unresponsive },
    exhaustedConnections: { "pg-1": { text: "97 of app in app (97 idle)" } },
  });
  expect(found).toContain(
    "connections pg-1: all connections are in use (max_connections = 100): 97 of app in app (97 idle)",
  );
  expect(found.join()).not.toContain("no node accepts writes");
});

describe("a primary that cannot be inspected", () => {
  const uninspectable = (state: Evidence["containers"][string], patroni?: Evidence["patroni"]) => {
    const all = evidenceOf(planOf("{ number: 1 }"));
    const evidence = {
      ...all,
      containers: { ...all.containers, "pg-1": state },
      servers: { ...all.servers, "pg-1": { noAnswer: "there is no such container" } },
      ...(patroni && { patroni }),
    };
    return examine(evidence).filter(({ check, ok }) => check === "leader" || !ok);
  };

  test("passes as long as the other nodes report it as the primary", () => {
    expect(uninspectable({ state: "unknown", error: "host a does not answer" })).toMatchObject([
      { check: "leader", ok: true },
      { check: "unknown", result: "unknown" },
    ]);
    const [container, leader] = uninspectable({ state: "absent", renamed: "old" });
    expect(container).toMatchObject({ check: "container", remedy: "docker rename old unit-pg-1" });
    expect(leader).toMatchObject({ check: "leader", ok: true, node: "pg-1" });
  });

  test("is unknown if Patroni does not respond, and missing if Patroni reports no primary", () => {
    const unknown = uninspectable({ state: "unknown" }, { unit: { noAnswer: "Patroni can't say" } }).at(-1);
    expect(unknown?.detail).toMatch(/^cannot determine whether any node accepts writes: .* pg-1/);
    expect(uninspectable({ state: "unknown" }, { unit: { members: [] } })[0]?.detail).toBe("no node accepts writes");
    expect(uninspectable({ state: "absent" })[1]?.detail).toBe("no node accepts writes");
    expect(uninspectable({ state: "running", address: "10.0.0.1" })[1]?.detail).toMatch(/PostgreSQL is not responding/);
  });
});

describe("every component that does not respond is reported", () => {
  const healthy = evidenceOf(planOf("{ number: 1 }"));
  const unresponsive = { noAnswer: "no answer" };
  const { members } = healthy.patroni.unit as Extract<Evidence["patroni"][string], { members: unknown }>;
  const outages: Readonly<Record<string, Partial<Evidence>>> = {
    ...Object.fromEntries(
      Object.keys(healthy.containers).flatMap((name) =>
        ["absent", "exited", "paused", "restarting", "created", "dead"].map((state) => {
          const servers = name in healthy.servers ? { ...healthy.servers, [name]: unresponsive } : healthy.servers;
          return [`${name} ${state}`, { containers: { ...healthy.containers, [name]: { state } }, servers }];
        }),
      ),
    ),
    "a server that runs": { servers: { ...healthy.servers, "pg-2": { ...unresponsive, server: "unavailable" } } },
    "all servers": { servers: Object.fromEntries(Object.keys(healthy.servers).map((name) => [name, unresponsive])) },
    "a standby's Patroni": { patroni: { unit: { members: members.slice(0, 2) } } },
    "every node's Patroni": { patroni: { unit: unresponsive } },
    etcd: { arbiter: { alive: [], watched: [], etcdFault: "no answer" } },
    "the backups": { backups: unresponsive },
  };
  test.for(Object.entries(outages))("%s", ([, change]) => {
    expect(faults({ ...healthy, ...change })).not.toEqual([]);
  });
});
