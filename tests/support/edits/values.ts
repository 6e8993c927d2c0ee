import { rootCertificates } from "node:tls";

/** What the generated stack files may use on the test's machine. */
export interface Surroundings {
  readonly stack: string;
  /** Free ports. There are few, so that they move between keys. */
  readonly ports: readonly number[];
  /** Has the subfolders `folderNames`. */
  readonly folder: string;
  readonly subnets: readonly string[];
  /** Empty for a single host. */
  readonly hosts: readonly string[];
}

export const folderNames = ["data", "backups-1", "backups-2", "second", "tests", "copies"] as const;

/** By path below configs/. The client of a chain writes to `written`. */
export const schemaFiles = {
  "schema/tables.sql":
    "create table written (id uuid primary key, note text); create table other (id int primary key, note text);",
  "schema/index.sql": "create index on written (note);",
  "schema/view.sql": "create view notes as select note from other;",
};

const slowImage = "builds a new image, which takes minutes";
const bucket = "needs a bucket: e2e/backups/bucket and e2e/backups/second";
const secret = "is encrypted, so it is set with `pulumi config set`: e2e/security/secrets";
const upgrade = "is written by `upgrade`: e2e/upgrade";
const machines = "needs other machines: e2e/hosts, e2e/maintenance and e2e/sites";

/** The keys that are never generated, with all keys below them. */
export const excludedKeys: Readonly<Record<string, string>> = {
  updated: `${slowImage}: e2e/edits/rollingUpdate`,
  serverCertificate: `${slowImage}: e2e/security/serverCertificate`,
  "backups.s3": bucket,
  "backups.second.s3": bucket,
  backupPassphrase: secret,
  s3SecretKey: secret,
  secondS3SecretKey: secret,
  notifyUrl: secret,
  postgres: upgrade,
  "nodes[].postgres": upgrade,
  "nodes[].succeeds": upgrade,
  "hosts[].name": machines,
  "hosts[].address": machines,
  "hosts[].docker": machines,
  "hosts[].hostKey": machines,
  "hosts[].site": machines,
  "hosts[].role": machines,
  siteFencingSeconds: machines,
};

export const portKeys = [
  "port",
  "readOnlyPort",
  "pooling.port",
  "pooling.readOnlyPort",
  "monitoring.port",
  "nodes[].port",
  "nodes[].directPort",
];

/**
 * The values of each key. They include the extremes of its schema, except where a cluster would be too slow for a test, as
 * with 0.01 CPUs. A value that makes a stack file invalid is discarded.
 */
export function valuesByKey(surroundings: Surroundings): Readonly<Record<string, readonly unknown[]>> {
  const { stack, ports, folder, subnets, hosts } = surroundings;
  const folders = (...names: readonly (typeof folderNames)[number][]) => names.map((name) => `${folder}/${name}`);
  const nodes = ["a", "b", "pg-1", "pg-2", "pg-3", "state", "pool-1", "n".repeat(63 - `${stack}--data`.length)];
  // Roles and databases share their names, so that a name can move from one list to the other.
  const logins = ["svc", "_", "l".repeat(63)];
  const schedules = ["00:00", "saturday 23:59"];
  const [tables, index, view] = Object.keys(schemaFiles);
  return {
    ...Object.fromEntries(portKeys.map((key) => [key, ports])),
    mode: ["async", "quorum"],
    "nodes[].name": nodes,
    "nodes[].parameters.work_mem": ["64kB", "16MB"],
    "nodes[].parameters.shared_buffers": ["32MB", "96MB"],
    "nodes[].resources.memory": ["512MB", "2GB"],
    "nodes[].resources.shmSize": ["16MB", "64MB"],
    "nodes[].resources.cpus": [1, 1.5],
    "nodes[].storage.folder": folders("data"),
    "nodes[].host": hosts,
    "nodes[].follows": nodes,
    internalPorts: hosts.length > 0 ? [1024, 7500, 65_515] : [],
    dnsName: ["d.test", `${"d".repeat(63)}.example.test`],
    publishAddress: ["127.0.0.1", "0.0.0.0"],
    database: ["app", "renamed"],
    "synchronous.number": [1, 2],
    "synchronous.dataDurability": ["required", "preferred"],
    fastFailover: [true, false],
    "parameters.max_connections": [60, 150],
    "parameters.max_worker_processes": [12, 16],
    "parameters.max_prepared_transactions": [0, 5],
    "parameters.shared_buffers": ["16MB", "64MB"],
    "parameters.work_mem": ["64kB", "8MB"],
    "parameters.statement_timeout": ["30s", 2 ** 31 - 1],
    "resources.memory": ["64MB", "768MB", "3GB"],
    "resources.shmSize": ["16MB", "128MB"],
    "resources.cpus": [1, 2],
    "storage.folder": folders("data"),
    tuning: ["auto", "none"],
    restart: ["unless-stopped", "always", "on-failure", "no"],
    "rotation.passwords": [2, 9999],
    "rotation.certificates": [2, 9999],
    "rotation.ca": [2, 3],
    "rotation.retiredCa": [1, 2],
    "certificates.days": [1, 90, 12_166],
    "certificates.caDays": [3, 36_500],
    "baseBackup.maxRate": ["20MB", "1024MB"],
    subnet: subnets,
    publisher: nodes,
    schema: [[tables], [tables, index], [tables, view, index]],
    "publications[].name": ["p", "p2", `Ü "it's"`, "p".repeat(63)],
    "publications[].tables": [
      ["public.written"],
      ["public.other", "public.written"],
      ["public.written", { name: "public.other", columns: ["id"], where: "id > 0" }],
      ["public.other"],
    ],
    "publications[].schemas": [["public"]],
    "publications[].allTables": [true, false],
    "publications[].operations": [["insert"], ["update", "insert", "delete"]],
    "publications[].subscribers": nodes.map((name) => [name]),
    "databases[].name": [...logins, "app"],
    "databases[].locale": ["C", "de-AT"],
    "databases[].extensions": [["citext"], ["pgaudit", "citext"], [{ name: "citext", remove: true }]],
    "databases[].remove": [true, false],
    "roles[].name": logins,
    "roles[].access": ["read", "write", "replicate", "granted"],
    "roles[].databases": [["app"], ...logins.flatMap((name) => [[name], [name, "app"]])],
    "roles[].connectionLimit": [1, 10_000],
    "roles[].remove": [true, false],
    "slots[].name": ["s", "0", "s".repeat(63)],
    "slots[].plugin": ["pgoutput", "wal2json", "test_decoding"],
    "slots[].database": ["app", ...logins],
    "slots[].remove": [true, false],
    "pooling.mode": ["transaction", "session"],
    "pooling.sessionRoles": [["app"], ...logins.map((name) => [name])],
    "pooling.resetSession": [true, false],
    "pooling.size": [1, 5, 10_000],
    allow: [["0.0.0.0/0"], ["10.92.0.0/24", "203.0.113.7"], ["203.0.113.7", "10.92.0.0/24"]],
    maxLag: ["2s", "24h"],
    "backups.enabled": [true, false],
    "backups.host": hosts,
    "backups.folder": folders("backups-1", "backups-2"),
    "backups.full": schedules,
    "backups.differential": schedules,
    "backups.days": [1, 9999],
    "backups.monthly": [0, 1200],
    "backups.maxQueue": ["64MB", "1GB"],
    "backups.processes": [1, 4],
    "backups.restoreTest.schedule": schedules,
    "backups.restoreTest.folder": folders("tests"),
    "backups.restoreTest.host": hosts,
    "backups.second.host": hosts,
    "backups.second.folder": folders("second"),
    "backups.second.days": [1, 9999],
    "backups.second.monthly": [0, 1200],
    "copies.rules": ["copies.yaml"],
    "copies.database": ["app", ...logins],
    "copies.days": [1, 90],
    "copies.max": [1, 100],
    "copies.memory": ["256MB", "1TB"],
    "copies.folder": folders("copies"),
    // The notifier's own loopback address, so that no request leaves its container.
    "notify.url": ["http://127.0.0.1:9/a", "https://127.0.0.1:9/b"],
    "notify.ca": rootCertificates.slice(0, 1),
    "logging.driver": ["json-file", "local"],
    "logging.options": [{ "max-size": "5m" }, { "max-file": 2 }],
  };
}
