import { execFile, spawn } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { containerConnectionString } from "../../../src/cluster/proxy/connectionString.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** Common frameworks and clients, set up as their own documentation describes. */

const execute = promisify(execFile);
const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-applications-"));
let cluster: TestCluster;
let url: string;

beforeAll(async () => {
  cpSync(join(import.meta.dirname, "applications"), folder, { recursive: true });
  cluster = await startCluster("quorum", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    synchronous: { dataDurability: "preferred" },
    databases: [{ name: "app", extensions: ["vector"] }],
    roles: [{ name: "debezium", access: "replicate" }],
    slots: [{ name: "debezium" }],
  });
  url = await cluster.connectionString();
  const packages = ["pg@8.23.1", "pg-logical-replication@2.7.0", "sequelize@6.37.8", "sequelize-cli@6.6.5"];
  await execute("npm", ["install", "--prefix", folder, "--no-audit", "--no-fund", ...packages]);
});
afterAll(async () => {
  rmSync(folder, { recursive: true });
  await cluster?.[Symbol.asyncDispose]();
});

async function query(connectionString: string, ...statements: readonly string[]) {
  const client = new pg.Client({ connectionString });
  client.on("error", () => {}); // the query reports it
  await client.connect();
  try {
    let rows: unknown[] = [];
    for (const statement of statements) ({ rows } = await client.query(statement));
    return rows;
  } finally {
    await client.end();
  }
}

test("pgvector finds the nearest neighbours with an HNSW index", async () => {
  const plan = await query(
    url,
    "create table items (id bigserial primary key, embedding vector(3))",
    "insert into items (embedding) select array[i, i, i]::vector from generate_series(1, 1000) i",
    "create index on items using hnsw (embedding vector_l2_ops)",
    "set enable_seqscan = off",
    "explain select id from items order by embedding <-> '[5,5,6]' limit 1",
  );
  expect(JSON.stringify(plan)).toContain("Index Scan using items_embedding_idx");
  expect(await query(url, "select id from items order by embedding <-> '[5,5,6]' limit 1")).toEqual([{ id: "5" }]);
});

test("Sequelize runs migrations, and creates and drops its test database", async () => {
  const cli = (environment: string, ...args: readonly string[]) =>
    execute(
      join(folder, "node_modules/.bin/sequelize-cli"),
      [...args, "--config", "config.cjs", "--env", environment],
      {
        cwd: join(folder, "sequelize"),
        env: { ...process.env, DATABASE_URL: url },
      },
    );
  await cli("test", "db:create");
  await cli("test", "db:migrate");
  await cli("test", "db:drop");
  await cli("production", "db:migrate");
  expect(await query(url, "insert into users (name) values ('ada') returning id")).toEqual([{ id: 1 }]);
  expect(await query(url, "select datname from pg_database where datname = 'app_test'")).toEqual([]);
});

test("Django, in a container of the cluster's network, keeps working after a switchover, and blocks `destroy`", async () => {
  const web = `${cluster.name}-web`;
  const docker = (...args: readonly string[]) => execute("docker", args);
  const inside = containerConnectionString(cluster.plan, new URL(url).password);
  const ca = new URL(url).searchParams.get("sslrootcert")!;
  await docker("build", "--tag", web, join(folder, "shop"));
  const mount = ["--volume", `${ca}:/etc/postgres-cluster/ca.crt:ro`, "--env", `DATABASE_URL=${inside}`];
  await docker("run", "--detach", "--name", web, "--network", cluster.name, ...mount, web);
  try {
    const order = async (item: string) => {
      const script = `import urllib.request as r; print(r.urlopen("http://localhost:8000/order/${item}").read().decode())`;
      return until(
        () =>
          docker("exec", web, "python3", "-c", script).then(
            ({ stdout }) => stdout.trim(),
            () => undefined,
          ),
        {
          timeout: 60_000,
          interval: 500,
          onTimeout: async () => new Error((await docker("logs", "--tail", "20", web)).stderr),
        },
      );
    };
    expect(await order("tea")).toBe("1 orders");
    await docker("exec", web, "python3", "manage.py", "test");
    await cluster.run("switchover");
    expect(await order("coffee")).toBe("2 orders");

    const { exitCode, stderr } = await cluster.try("destroy", "--yes");
    expect(exitCode).toBe(1);
    expect(stderr).toContain(`docker network disconnect ${cluster.name} ${web}`);
    expect(await order("milk")).toBe("3 orders");
  } finally {
    await docker("rm", "--force", web);
    await docker("rmi", web);
  }
});

/** A demoted primary synchronizes a slot only after further WAL is written and its sync worker wakes up. This triggers both. */
async function awaitSyncedSlot(standby: string, slot: string): Promise<void> {
  const copies = `select from pg_replication_slots where slot_name = '${slot}' and synced and not temporary`;
  await until(
    async () => {
      await cluster.sql(await cluster.primary(), "select pg_log_standby_snapshot()");
      await cluster.sql(standby, "select pg_reload_conf()");
      return (await cluster.sql(standby, copies)).length === 1 || undefined;
    },
    { timeout: 60_000, onTimeout: () => new Error(`slot ${slot} is not synchronized to ${standby}`) },
  );
}

test("a CDC client misses no row when the primary dies", async () => {
  const strings = JSON.parse(await cluster.pulumi("stack", "output", "connectionStrings", "--show-secrets", "--json"));
  await query(url, "create table events (id int primary key)", "alter publication debezium add table events");
  const consumer = spawn(process.execPath, [join(folder, "consumer.mjs")], {
    env: { ...process.env, DATABASE_URL: strings.debezium },
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  consumer.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  const missing = (ids: readonly number[]) => {
    const seen = new Set(output.split("\n").map(Number));
    return ids.filter((id) => !seen.has(id));
  };
  const awaitAll = (ids: readonly number[]) =>
    until(async () => missing(ids).length === 0 || undefined, {
      timeout: 120_000,
      onTimeout: () =>
        new Error(`the CDC client misses ${missing(ids).length} rows: ${missing(ids).slice(0, 10).join(", ")}`),
    });
  try {
    const written: number[] = [];
    const write = async (until: number) => {
      for (let id = written.length; id < until; id++) {
        // Retries until the insert is acknowledged.
        const insert = () => query(url, `insert into events values (${id}) on conflict do nothing`);
        while (
          !(await insert().then(
            () => true,
            () => false,
          ))
        );
        written.push(id);
      }
    };
    await write(20);
    await awaitAll(written);
    const primary = await cluster.primary();
    await awaitSyncedSlot(primary === "pg-1" ? "pg-2" : "pg-1", "debezium");
    const writing = write(200);
    await cluster.container(primary).handle.kill();
    await writing;
    await awaitAll(written);
    await cluster.container(primary).handle.start();
    await write(220);
    await awaitAll(written);
  } finally {
    consumer.kill();
  }
});

test("a slot that a CDC client has created blocks a switchover until the slot is declared", async () => {
  const onPrimary = async (statement: string) =>
    cluster.sql<{ data: string }>(await cluster.primary(), statement, "app");
  await onPrimary("select pg_create_logical_replication_slot('cdc', 'test_decoding')");
  const { exitCode, stderr } = await cluster.try("switchover");
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/slots of app are lost .*cdc/)]);

  const slots = [
    { name: "debezium", remove: true },
    { name: "cdc", plugin: "test_decoding" },
  ];
  cluster.configure({ slots });
  await cluster.up();
  await onPrimary("create table seen (id int)");
  // A standby can synchronize the slot only once its client has caught up with what the standby still retains.
  let isDone = false;
  const switchover = cluster.run("switchover").finally(() => {
    isDone = true;
  });
  while (!isDone) await onPrimary("select pg_logical_slot_get_changes('cdc', null, null)").catch(() => {}); // there is briefly no primary
  await switchover;
  await onPrimary("insert into seen values (5)");
  const read = await onPrimary("select data from pg_logical_slot_get_changes('cdc', null, null)");
  expect(read.map(({ data }) => data)).toContainEqual(expect.stringContaining("public.seen: INSERT: id[integer]:5"));
  expect(await onPrimary("select slot_name from pg_replication_slots where slot_name = 'debezium'")).toEqual([]);
});
