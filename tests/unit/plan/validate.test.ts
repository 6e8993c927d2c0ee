import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import facts from "../../../src/model/postgres/17.json" with { type: "json" };
import { planCluster } from "../../../src/plan/planCluster.ts";
import { parseStackFile, readStackFile } from "../../../src/plan/stackFile/fromFile.ts";
import { fromPulumi } from "../../../src/plan/stackFile/fromPulumi.ts";
import { configKeys } from "../../../src/plan/stackFile/keys.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";
import { UserError } from "../../../src/util/userError.ts";

const nodes = [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }];
const specOf = (config: Record<string, unknown>) =>
  validateSpec({ stack: "test", config: { mode: "quorum", nodes, ...config }, secure: [] });

/** The faults as `path: problem`, without values and remedies. */
function faultsOf(config: Record<string, unknown>): string[] {
  try {
    specOf(config);
    return [];
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    const [, ...faults] = error.message.split("\n\n");
    return faults
      .map((fault) => fault.split("\n"))
      .map(([path, problem]) => `${path} ${problem}`.replace(/ +/g, " ").trim());
  }
}

test("every omitted key has a default", () => {
  expect(specOf({ parameters: null, port: "" })).toEqual({
    stack: "test",
    mode: "quorum",
    port: 5440,
    readOnlyPort: 5441,
    publishAddress: "127.0.0.1",
    hosts: [{ address: "127.0.0.1" }],
    database: "app",
    nodes: nodes.map(({ name }) => ({ name, parameters: {}, resources: { memory: 2 ** 30, shmSize: 2 ** 28 } })),
    synchronous: { number: 1, dataDurability: "required" },
    parameters: {},
    restart: "unless-stopped",
    rotation: { passwords: 1, certificates: 1, ca: 1, retiredCa: 0 },
    certificates: { days: 3650, caDays: 3650 },
    databases: [],
    roles: [],
    slots: [],
    backups: { repository: {}, encrypted: false, full: "sunday 02:00", differential: "02:00", days: 7 },
  });
});

const logical = {
  mode: "logical",
  publisher: "pg-1",
  nodes: [{ name: "pg-1" }, { name: "pg-2", port: 5450 }, { name: "pg-3", follows: "pg-1" }],
};
const publication = { name: "shop", tables: ["public.users"] };

test.each<[config: Record<string, unknown>, ...faults: string[]]>([
  [{ mode: "sync" }, 'mode = "sync" is not a mode'],
  [{ mode: undefined }, "mode is missing"],
  [{ nodes: [] }, "nodes is missing"],
  [{ nodes: { "pg-1": {} } }, 'nodes = {"pg-1":{}} is not a list'],
  [
    { nodes: ["pg-1", null] },
    'nodes[0] = "pg-1" is not a mapping',
    "nodes[0].name is missing",
    "nodes[1]",
    "nodes[1].name",
  ],
  [{ nodes: [{ name: "pg-1" }, { name: "pg-1" }] }, 'nodes[1].name = "pg-1" is the same as nodes[0].name'],
  [{ nodes: [{ name: "arbiter" }, { name: "Pg" }] }, 'nodes[0].name = "arbiter" is taken', "nodes[1].name"],
  [{ nodes: [{ name: "pg-1" }] }, 'nodes = [{"name":"pg-1"}] are too few for mode quorum'],
  [{ nodes: [{ name: "pg-1" }], mode: "async" }],
  [{ nodes: nodes.slice(1), synchronous: { number: 1 } }],
  [{ nodes: nodes.slice(1), synchronous: { number: 2 } }, "synchronous.number = 2 is out of range"],
  [{ synchronous: { number: 2 } }],
  [{ synchronous: { number: 3 } }, "synchronous.number = 3 is out of range"],
  [{ synchronous: { number: 0, dataDurability: "some" } }, "synchronous.dataDurability", "synchronous.number = 0"],
  [{ mode: "async", synchronous: { number: 1 } }, 'synchronous = {"number":1} belongs to mode quorum'],
  [{ port: "5442" }], // as Pulumi writes it
  [{ port: 5432.5 }, "port = 5432.5 is not a whole number"],
  [{ port: 5441, readOnlyPort: 5441 }, "readOnlyPort = 5441 is taken by `port`"],
  [{ port: 65535 }, "readOnlyPort = 65535 is taken by `port`"],
  [{ publishAddress: "localhost" }, 'publishAddress = "localhost" is not an IP address'],
  [{ database: "monitor" }, 'database = "monitor" is used by'],
  [{ database: "my-app" }, 'database = "my-app" is not an identifier'],
  [{ resources: { memory: "1kB", shmSize: "64", cpus: 0 } }, "resources.cpus", "resources.memory", "resources.shmSize"],
  [{ restart: "never" }, 'restart = "never" is not a restart policy'],
  [{ rotation: { ca: 3, retiredCa: 0 } }, "rotation.retiredCa = 0 is out of range"],
  [{ rotation: { ca: 3, retiredCa: 1 } }],
  [{ certificates: { days: 400, caDays: 1000 } }, "certificates.caDays = 1000 is out of range"],
  [{ baseBackup: { maxRate: "2GB" } }, 'baseBackup.maxRate = "2GB" is too large'],
  [{ prot: 1 }, "prot = 1 is an unknown key"],
  [{ ...logical }],
  [{ ...logical, publisher: "pg-4" }, 'publisher = "pg-4" is not a node'],
  [
    { ...logical, nodes: [{ name: "pg-1", port: 5450 }, { name: "pg-2" }] },
    "nodes[0].port",
    "nodes[1].port is missing",
  ],
  [{ ...logical, nodes: [{ name: "pg-1" }, { name: "pg-2", follows: "pg-3" }] }, 'nodes[1].follows = "pg-3" is not'],
  [{ ...logical, nodes: [{ name: "pg-1" }, { name: "pg-2", port: 5441 }] }, "nodes[1].port = 5441 is taken"],
  [{ ...logical, publications: [publication, { name: "all", allTables: true, subscribers: ["pg-2"] }] }],
  [{ ...logical, publications: [publication, publication] }, 'publications[1].name = "shop" is declared twice'],
  [{ ...logical, publications: [{ name: "shop" }] }, "publications[0].tables is missing"],
  [{ ...logical, publications: [{ ...publication, tables: [{ table: "users" }] }] }, "publications[0].tables"],
  [{ ...logical, publications: [{ ...publication, subscribers: ["pg-3"] }] }, "publications[0].subscribers"],
  [{ ...logical, publications: [{ ...publication, operations: ["upsert"] }] }, "publications[0].operations"],
  [{ publisher: "pg-1" }, 'publisher = "pg-1" belongs to mode logical'],
  // PostgreSQL's parameters.
  [{ parameters: { work_mem: "8 MB", jit: "yes", statement_timeout: "1.5min", "pg_stat_statements.max": 5 } }],
  [{ parameters: { work_mem: "8mb" } }, 'parameters.work_mem = "8mb" is not a number with one of the units'],
  [
    { parameters: { work_mem: "5 constructor" } },
    'parameters.work_mem = "5 constructor" is not a number with one of the units',
  ],
  [{ parameters: { constructor: 1 } }, "parameters.constructor = 1 is not a setting of PostgreSQL 17"],
  [
    { mode: "async", nodes: [{ name: "pg-1" }, { name: "pg-2", follows: "pg-1" }] },
    'nodes[1].follows = "pg-1" belongs to mode logical, but the mode is async',
  ],
  [{ parameters: { work_mem: 8 } }, "parameters.work_mem = 8 is out of range"],
  [{ parameters: { wrok_mem: 8 } }, "parameters.wrok_mem = 8 is not a setting"],
  [{ parameters: { jit: true, JIT: true } }, "parameters.JIT = true is set twice"],
  [{ parameters: { wal_compression: "best" } }, 'parameters.wal_compression = "best" is not one of the values'],
  [{ parameters: { search_path: "a\nb" } }, "parameters.search_path"],
  [{ parameters: { search_path: ["a", "b"] } }, 'parameters.search_path = ["a","b"] is not a single value'],
  [{ parameters: { block_size: 8192 } }, "parameters.block_size = 8192 is not a setting"],
  [{ parameters: { Synchronous_Standby_Names: "*" } }, 'parameters.Synchronous_Standby_Names = "*" is fixed'],
  [{ parameters: { max_connections: 24, wal_keep_size: 0 } }, "parameters.max_connections", "parameters.wal_keep_size"],
  [{ parameters: { max_slot_wal_keep_size: -1 } }, "parameters.max_slot_wal_keep_size = -1 would let"],
  [{ parameters: { synchronous_commit: "local" } }, 'parameters.synchronous_commit = "local" in mode quorum'],
  [{ parameters: { synchronous_commit: "local" }, mode: "async" }],
  [
    {
      nodes: [
        ...nodes,
        { name: "pg-4", parameters: { work_mem: "1GB", max_connections: 50, synchronous_commit: "off" } },
      ],
    },
    "nodes[3].parameters.max_connections = 50 must be the same on every node",
    "nodes[3].parameters.synchronous_commit",
  ],
])("%j", (config, ...expected) => {
  const faults = faultsOf(config);
  expect(faults).toHaveLength(expected.length);
  for (const [index, fault] of faults.entries()) expect(fault).toContain(expected[index]);
});

test.each<[written: Record<string, unknown>, meant: Record<string, unknown>]>([
  [{ resources: { cpus: "1.5" } }, { resources: { cpus: 1.5 } }],
  [{ resources: '{"memory": "2GB"}' }, { resources: { memory: "2GB" } }],
  [{ "resources.memory": "2GB", resources: { cpus: 1 } }, { resources: { memory: "2GB", cpus: 1 } }],
  [{ "backups.s3.region": "eu", "backups.enabled": "false" }, { backups: { s3: { region: "eu" }, enabled: false } }],
  [{ synchronous: '{"number": 2}' }, { synchronous: { number: 2 } }],
  [{ synchronous: "{number: 2}" }, { synchronous: { number: 2 } }],
  [{ backups: { enabled: "false" } }, { backups: { enabled: false } }],
  [{ nodes: JSON.stringify(nodes) }, {}],
  [{ rotation: { ca: "2" } }, { rotation: { ca: 2 } }],
  [{ updated: "2026-12-20 00:00:00 +0000 UTC" }, { updated: "2026-12-20" }], // as Pulumi reads a bare date
  [{ updated: "2026-12-20T00:00:00Z" }, { updated: "2026-12-20" }],
  [
    { parameters: { auto_explain: { log_min_duration: "3s" } } },
    { parameters: { "auto_explain.log_min_duration": "3s" } },
  ],
  [{ "parameters.auto_explain.log_min_duration": "3s" }, { parameters: { "auto_explain.log_min_duration": "3s" } }],
  [
    { nodes: [{ name: "pg-1", parameters: { a: { b: { c: "x" } } } }, ...nodes.slice(1)] },
    { nodes: [{ name: "pg-1", parameters: { "a.b.c": "x" } }, ...nodes.slice(1)] },
  ],
])("%j means the same as %j", (written, meant) => {
  expect(faultsOf(written)).toEqual(faultsOf(meant));
  if (faultsOf(meant).length === 0) expect(specOf(written)).toEqual(specOf(meant));
});

test("a value that is set both as a dotted key and in its mapping is refused", () => {
  expect(faultsOf({ "resources.memory": "2GB", resources: { memory: "1GB" } })).toEqual([
    'resources.memory = "2GB" is an unknown key',
  ]);
});

test("a text parameter that looks like a number stays text", () => {
  expect(specOf({ parameters: { "app.version": "1.50", search_path: "{a}" } }).parameters).toEqual({
    "app.version": "1.50",
    search_path: "{a}",
  });
});

test("mappings are merged as Pulumi merges them, and a decimal comma is reported", () => {
  const file = (resources: string) => `config:
  postgres-cluster:mode: async
  postgres-cluster:nodes:
    - &common { name: pg-1, resources: { memory: 2GB } }
    - { <<: *common, name: pg-2 }
  postgres-cluster:resources: ${resources}`;
  const { nodes } = validateSpec(parseStackFile("test", file("{}")));
  expect(nodes.map(({ name, resources }) => [name, resources.memory])).toEqual([
    ["pg-1", 2 ** 31],
    ["pg-2", 2 ** 31],
  ]);
  expect(() => validateSpec(parseStackFile("test", file("{ memory: 2GB, cpus: 1,5 }")))).toThrow(
    /resources\.5[\s\S]*comma[\s\S]*1\.5/,
  );
});

test("a file in another encoding is reported, with a command that saves it as UTF-8", () => {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-encoding-"));
  mkdirSync(join(folder, "configs"));
  const text = "config: { postgres-cluster:mode: async, postgres-cluster:parameters: { search_path: é } }\n";
  for (const encoding of ["latin1", "utf16le"] as const) {
    const file = join(folder, "configs/Pulumi.test.yaml");
    writeFileSync(file, Buffer.from(encoding === "utf16le" ? `\ufeff${text}` : text, encoding));
    const read = () => readStackFile(folder, "test");
    expect(read).toThrow(encoding === "utf16le" ? /is in UTF-16/ : /is not in UTF-8/);
    const [command] = /iconv.*/.exec(String(attempt(read)))!;
    execFileSync("sh", ["-c", command], { cwd: folder });
    expect(read().replace("\ufeff", "")).toBe(text);
  }
  rmSync(folder, { recursive: true });
});

function attempt(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return error;
  }
}

test("a fault shows the path, the problem, the allowed values and the remedy", () => {
  expect(() =>
    specOf({ prot: 1, parameters: { work_men: "8MB" } }),
  ).toThrow(`configs/Pulumi.test.yaml: 2 faults; nothing was changed.

  parameters.work_men = "8MB"
    is not a setting of PostgreSQL 17
    allowed: the settings of PostgreSQL 17
    do: did you mean work_mem?

  prot = 1
    is an unknown key
    allowed: ${configKeys.join(", ")}
    do: did you mean port?`);
});

describe("the stack file and Pulumi's config map give the same result", () => {
  test.each(["async", "quorum", "pair"])("stack %s", (stack) => {
    const text = readFileSync(`configs/Pulumi.${stack}.yaml`, "utf8");
    const flat = Object.entries<unknown>(parse(text).config).map(([key, value]) => [
      key,
      typeof value === "string" ? value : JSON.stringify(value),
    ]);
    const all = { ...Object.fromEntries(flat), "docker:host": "unix:///run/docker.sock" };
    expect(fromPulumi(stack, "postgres-cluster", all, undefined)).toEqual(parseStackFile(stack, text));
  });

  test("an encrypted value is refused without being shown", () => {
    const file = parseStackFile(
      "test",
      "config: { postgres-cluster:database: { secure: v1:x }, postgres-cluster:port: 1 }",
    );
    const all = { "postgres-cluster:database": "hidden", "postgres-cluster:port": "1" };
    expect(fromPulumi("test", "postgres-cluster", all, '["postgres-cluster:database"]')).toEqual(file);
    expect(() => validateSpec(file)).toThrow(/ {2}database\n {4}is encrypted/);
  });
});

test("Pulumi adds no default of its own", () => {
  const { config } = parse(readFileSync("Pulumi.yaml", "utf8"));
  const defaults = Object.values<{ default: unknown }>(config).map((key) => JSON.stringify(key.default));
  expect(defaults.filter((text) => !['""', "[]", "{}"].includes(text))).toEqual([]);
});

test("every default of PostgreSQL is a valid value", () => {
  for (const { name, boot } of facts.parameters) {
    if (boot === undefined) continue;
    const faults = faultsOf({ mode: "async", parameters: { [name]: boot } });
    expect(faults.filter((fault) => !/ is fixed: | Patroni accepts| dead standby| broken crypt/.test(fault))).toEqual(
      [],
    );
  }
});

const host = fc
  .stringMatching(/^[a-z][a-z0-9-]{0,8}[a-z0-9]$/)
  .filter((name) => !/^(arbiter|proxy|localhost)$/.test(name));
const line = fc.oneof(
  fc.constantFrom("no", "12:30", "1_000", "2001-01-01", "~", "a # b", " x "),
  fc.string({ unit: "grapheme" }).filter((text) => !/[\0\n\r]/.test(text)),
);
const parameters = fc.record(
  {
    work_mem: fc.constantFrom("64kB", "1.5GB", 4096),
    jit: fc.constantFrom(true, "off", "YES"),
    search_path: line,
    "a.b": line,
  },
  { requiredKeys: [] },
);
const validConfig = fc.record({
  mode: fc.constantFrom("async", "quorum"),
  nodes: fc
    .uniqueArray(host, { minLength: 2, maxLength: 6 })
    .chain((names) => fc.tuple(...names.map((name) => fc.record({ name: fc.constant(name), parameters })))),
  port: fc.integer({ min: 1, max: 65_534 }),
  database: fc.stringMatching(/^x[a-z0-9_]{0,62}$/),
  parameters,
});

test("a valid config always renders, deterministically", () => {
  fc.assert(
    fc.property(validConfig, (config) => {
      const plan = planCluster(specOf(config));
      expect(planCluster(specOf(structuredClone(config)))).toEqual(plan);
      const shared = parse(plan.scopes[0]!.settings).postgresql.parameters;
      // Patroni reads each text exactly as it was declared.
      expect(shared.search_path).toBe(config.parameters.search_path);
      for (const { name, parameters } of config.nodes) {
        const own = parse(plan.files[`${name}/node.yml`]!, { version: "1.1" });
        expect(own.name).toBe(name);
        expect(own.postgresql.parameters?.["a.b"]).toBe(parameters["a.b"]);
        expect(plan.files["haproxy.cfg"]).toContain(`server ${name} ${name}.cluster.internal:5432`);
      }
    }),
  );
});

test("any config is either accepted or refused with a list of faults", () => {
  const anything = fc.record(Object.fromEntries(configKeys.map((key) => [key, fc.jsonValue()])), { requiredKeys: [] });
  fc.assert(
    fc.property(anything, (config) => {
      for (const mode of ["async", "quorum", "logical"]) faultsOf({ ...config, mode });
    }),
  );
});
