import { execFile } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import Docker from "dockerode";
import pg from "pg";
import { expect, test } from "vitest";
import { projectDir } from "../../src/toolchain/project.ts";
import { checkOut } from "../integration/support/checkOut.ts";
import { freePorts, TestCluster } from "../integration/support/cluster.ts";
import { environmentOfCopy } from "../integration/support/environment.ts";
import { onTerminal } from "../integration/support/terminal.ts";

const run = promisify(execFile);

/** The stand-ins for Pulumi's plugins are made for the code beside them: format 0 needs its own. */
function useOwnPlugins(cluster: TestCluster) {
  const chosen = process.env.PULUMI_HOME;
  const isOurs = chosen === undefined || chosen === join(projectDir, ".pulumi-home");
  if (isOurs) process.env.PULUMI_HOME = join(cluster.directory, ".pulumi-home");
  return {
    [Symbol.dispose]: () => {
      if (chosen === undefined) delete process.env.PULUMI_HOME;
      else process.env.PULUMI_HOME = chosen;
    },
  };
}

const output = async (cluster: TestCluster, name: string) =>
  (await cluster.pulumi("stack", "output", name, "--show-secrets")).trim();

async function ask<Row = unknown>(connectionString: string, sql: string): Promise<[Row, ...Row[]]> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  try {
    return (await client.query(sql)).rows as [Row, ...Row[]];
  } finally {
    await client.end();
  }
}

/** Which data each volume has: an identifier that only a new copy changes. */
const inodes = (cluster: TestCluster, nodes: readonly string[]) =>
  Promise.all(nodes.map((node) => cluster.shell(node, "stat -c %i /var/lib/postgresql/data/PG_VERSION")));

/** WAL files with two names, as format 2 has left them after each promotion. */
const linkedWal = async (cluster: TestCluster) => {
  const find = "find /var/lib/postgresql/data/pg_wal -type f -links +1";
  return (await Promise.all(cluster.plan.nodes.map(({ name }) => cluster.shell(name, find)))).join("");
};

/** What a stack file may say since that commit. */
const laterKeys = async (revision: string) => {
  if (revision === "eaf26dc") return {};
  return {
    pooling: { port: await freePorts(), size: 50 },
    monitoring: { port: await freePorts() },
    databases: [{ name: "crm" }],
    roles: [{ name: "analyst", connectionLimit: 5 }],
  };
};

test.each(["0ca4dfa1", "d2f9de3", "eaf26dc"])(
  "%s, with every key: one up takes it over, with its data, backups and connection strings",
  async (revision) => {
    const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-backups-"));
    await using cluster = await TestCluster.create({
      mode: "quorum",
      nodes: [
        { name: "no", parameters: { work_mem: "64MB" } },
        { name: "pg-2", resources: { memory: "1GB" } },
      ],
      publishAddress: "127.0.0.1",
      database: "shop_2",
      synchronous: { number: 1, dataDurability: "preferred" },
      parameters: { Max_Connections: 150, JIT: false, search_path: '"$user", public' },
      resources: { memory: "900MB", shmSize: "128MB", cpus: 1.5 },
      restart: "no",
      rotation: { passwords: 3, certificates: 2, ca: 2, retiredCa: 0 },
      certificates: { days: 30, caDays: 365 },
      baseBackup: { maxRate: "100MB" },
      backups: { folder, full: "saturday 23:00", differential: "04:00", days: 30 },
      ...(await laterKeys(revision)),
    });
    checkOut(cluster, revision);
    await cluster.up();
    const connection = await output(cluster, "connectionString");
    await ask(connection, "create table t as select generate_series(1, 1000) as id");
    await cluster.run("backup");
    const before = await inodes(cluster, ["no", "pg-2"]);
    if (revision === "d2f9de3") {
      await cluster.run("switchover");
      await expect.poll(() => linkedWal(cluster), { timeout: 20_000 }).not.toBe("");
    }

    checkOut(cluster);
    await cluster.up();
    expect(await ask(connection, "select count(*)::int from t")).toEqual([{ count: 1000 }]);
    expect(await inodes(cluster, ["no", "pg-2"])).toEqual(before);
    expect(await linkedWal(cluster)).toBe("");
    const [{ now }] = await ask<{ now: Date }>(connection, "select clock_timestamp() as now");
    await ask(connection, "drop table t");
    await cluster.run("restore", "--in-place", "--yes", "--to", now.toISOString());
    expect(await ask(connection, "select count(*)::int from t")).toEqual([{ count: 1000 }]);
  },
);

test.each(["0ca4dfa1", "eaf26dc", "e68f6ca"])(
  "%s, in mode logical: subscribers go on without a new copy",
  async (revision) => {
    const tables = [{ name: "public.t", columns: ["id"] }];
    const publications = [{ name: "all", tables }];
    await using cluster = await TestCluster.create({ mode: "async" });
    using _ = useOwnPlugins(cluster);
    const { port, readOnlyPort } = cluster.plan;
    const subscriber = { name: "pg-2", port: readOnlyPort };
    const ofFormat = {
      eaf26dc: { nodes: [{ name: "pg-1" }, subscriber], publisher: "pg-1", port, readOnlyPort: port - 9_000 },
      e68f6ca: { nodes: [{ name: "pg-1", port }, subscriber], primary: "pg-1", port: undefined },
    };
    cluster.configure({
      mode: "logical",
      schema: ["schema/t.sql"],
      publications,
      ...ofFormat[revision === "e68f6ca" ? revision : "eaf26dc"],
    });
    writeFileSync(join(cluster.directory, "configs/schema/t.sql"), "create table t (id int primary key, note text);");
    checkOut(cluster, revision);
    await cluster.up();
    await cluster.sql("pg-1", "insert into t select generate_series(1, 1000)", "app");
    await expect.poll(() => count(cluster, "pg-2"), { timeout: 20_000 }).toBe(1000);
    const rows = () => cluster.sql("pg-2", "select xmin::text, ctid::text from t where id <= 1000 order by id", "app");
    const written = await rows();

    checkOut(cluster);
    await cluster.up();
    await cluster.sql("pg-1", "insert into t values (1001)", "app");
    await expect.poll(() => count(cluster, "pg-2"), { timeout: 20_000 }).toBe(1001);
    expect(await rows()).toEqual(written);
  },
);

const count = async (cluster: TestCluster, node: string) =>
  (await cluster.sql<{ count: number }>(node, "select count(*)::int from t", "app"))[0]!.count;

test("e68f6ca, which had an engine of its own: clients log in as before, and find the newest rows", async () => {
  await using cluster = await TestCluster.create({ mode: "async" });
  using _ = useOwnPlugins(cluster);
  const { port, readOnlyPort } = cluster.plan;
  const names = ["pg-1", "pg-2"];
  const nodes = [
    { name: "pg-1", port: readOnlyPort },
    { name: "pg-2", port },
  ];
  cluster.configure({ nodes, primary: "pg-2", port: undefined, restartPolicy: "inPlace", postgresVersion: 17 });
  checkOut(cluster, "e68f6ca");
  await cluster.up();
  const ca = await output(cluster, "caCertificate");
  // Node's driver knows one host only, and not what it should be: the primary's, as many an application writes it.
  const login = (await output(cluster, "connectionString"))
    .replace(/@[^/]+/, `@127.0.0.1:${port}`)
    .replace("target_session_attrs=read-write&", "");
  await ask(login, "create table t as select generate_series(1, 1000) as id");
  const before = await inodes(cluster, names);

  checkOut(cluster);
  const asked = onTerminal(cluster, "n", "up");
  expect([asked.status, asked.stdout]).toEqual([1, expect.stringMatching(/clients are cut off once.*Go on\?/s)]);
  expect(await ask(login, "select count(*)::int from t")).toEqual([{ count: 1000 }]);
  const { stdout, stderr } = await cluster.up();
  expect(`${stdout}${stderr}`).toContain("`primary` can go");
  expect(await output(cluster, "caCertificate")).toBe(ca);
  expect(await ask(login, "select count(*)::int from t")).toEqual([{ count: 1000 }]);
  expect(await inodes(cluster, names)).toEqual(before);
  const { Volumes } = await new Docker().listVolumes({ filters: { name: [cluster.name] } });
  expect(Volumes.map(({ Name }) => Name).filter((name) => /-pg-\d-config$/.test(name))).toEqual([]);
});

test("the volume of a postgres:17 container is refused, and the printed commands move it in", async () => {
  await using cluster = await TestCluster.create({ mode: "async", nodes: [{ name: "pg-1" }], database: "shop" });
  await cluster.up();
  const image = (await cluster.container("pg-1").inspect())!.Image;
  await cluster.run("destroy", "--yes", "--delete-data");
  const volume = `${cluster.name}-pg-1-data`;
  // As the official image lays it out: the volume is the data directory.
  const make = `initdb -U postgres -D /data > /dev/null; pg_ctl start -w -D /data -o '-c listen_addresses=' > /dev/null
    psql -qc 'create table orders as select generate_series(1, 1000) as id'; pg_ctl stop -D /data > /dev/null`;
  await run("docker", ["run", "--rm", "--user", "root", "-v", `${volume}:/data`, image, "chown", "postgres:", "/data"]);
  await run("docker", ["run", "--rm", "-v", `${volume}:/data`, image, "sh", "-ec", make]);

  const { exitCode, stdout, stderr } = await cluster.try("up", "--yes");
  expect(exitCode).not.toBe(0);
  expect(await cluster.container("pg-1").inspect()).toBeUndefined();
  const lines = `${stdout}${stderr}`.split("\n").map((line) => line.trim());
  const commands = [...new Set(lines.filter((line) => /^(docker|npm) run /.test(line)))];
  expect(commands).toHaveLength(3);
  // npm would install packages, into what this copy shares with the checkout.
  const script = commands
    .join("\n")
    .replaceAll("npm run ", `${process.execPath} src/commands/main.ts `)
    .replaceAll(" -- ", " ");
  const options = { cwd: cluster.directory, env: environmentOfCopy(), maxBuffer: 2 ** 26 };
  await run("bash", ["-eo", "pipefail", "-c", script], options);
  const moved =
    "select count(*)::int, (select tableowner from pg_tables where tablename = 'orders') as owner from orders";
  expect(await cluster.sql("pg-1", moved, "shop")).toEqual([{ count: 1000, owner: "shop" }]);
  await cluster.verify();
});
