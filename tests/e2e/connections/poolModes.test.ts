import { once } from "node:events";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { connect as connectToNode } from "../../../src/postgres/connections.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";

/** Session mode, session resets, the pooler of the standbys, and `maxLag`, on one cluster. */
let cluster: TestCluster;
let pooling: { readonly port: number; readonly readOnlyPort: number };

const url = async (...options: string[]) => (await cluster.run("url", ...options)).stdout.trim();
const eventually = { timeout: 60_000 };

async function connect(address: string): Promise<pg.Client> {
  const client = new pg.Client(address);
  client.on("error", () => {}); // the next query reports it
  await client.connect();
  onTestFinished(() => client.end());
  return client;
}

/** The nodes that six concurrent transactions reach. */
async function nodesBehind(address: string): Promise<string[]> {
  const sql = "select current_setting('test.node') as node, pg_sleep(1)";
  const rows = await Promise.all(Array.from({ length: 6 }, () => query(address, sql)));
  return [...new Set((rows.flat() as { node: string }[]).map(({ node }) => node))].sort();
}

async function standbys(): Promise<string[]> {
  const primary = await cluster.primary();
  return cluster.plan.nodes.flatMap(({ name }) => (name === primary ? [] : name));
}

beforeAll(async () => {
  const port = await freePorts();
  pooling = { port, readOnlyPort: port + 1 };
  cluster = await startCluster("quorum", {
    nodes: ["pg-1", "pg-2", "pg-3"].map((name) => ({ name, parameters: { "test.node": name } })),
    databases: [{ name: "jobs" }],
    pooling: { ...pooling, sessionRoles: ["jobs"] },
    backups: { enabled: false },
  });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("a role in session mode has LISTEN, advisory locks and DEALLOCATE", async () => {
  const address = await url("--pooled", "--role", "jobs");
  const [one, other] = [await connect(address), await connect(address)];
  await one.query("listen work; select pg_advisory_lock(1)");
  const notified = once(one, "notification", { signal: AbortSignal.timeout(30_000) });
  await other.query("notify work, 'now'");
  expect(await notified).toMatchObject([{ payload: "now" }]);
  expect((await other.query("select pg_try_advisory_lock(1) as got")).rows).toEqual([{ got: false }]);
  await one.query({ name: "pdo_stmt_1", text: "select 1" });
  await one.query("deallocate pdo_stmt_1");
});

test("a switchover does not wait for session mode, keeps other clients connected, and moves reads off the new primary", async () => {
  const reads = await url("--pooled", "--read-only");
  expect(await nodesBehind(reads)).toEqual(await standbys());
  const [session, transactions] = [
    await connect(await url("--pooled", "--role", "jobs")),
    await connect(await url("--pooled")),
  ];
  await session.query("begin; select pg_sleep(1)");
  await cluster.run("switchover", "--wait"); // would refuse an open transaction in transaction mode
  await expect(session.query("select")).rejects.toThrow();
  await transactions.query("create table events (id int)");
  await expect.poll(() => nodesBehind(reads), eventually).toEqual(await standbys());
});

test("the read-only ports accept no write during a switchover or a failover", async () => {
  const writes = await url();
  await query(writes, "create table strays (id int)");
  const insert = "insert into strays values (1)";
  const ports = [await url("--read-only"), await url("--pooled", "--read-only")];
  const readOnlyTransaction = "25006";
  let isDone = false;
  /** Reconnects after `turns` attempts, or when it is disconnected. Returns how often a standby has refused it. */
  const keepWriting = async (address: string, turns: number) => {
    let refusals = 0;
    while (!isDone) {
      const client = new pg.Client(address).on("error", () => {});
      try {
        await client.connect();
        for (let turn = 0; turn < turns && !isDone; turn++) {
          await client.query("select pg_sleep(0.05)");
          await client
            .query(insert)
            .catch((error) => (error.code === readOnlyTransaction ? refusals++ : Promise.reject(error)));
        }
      } catch (error) {
        expect(String(error)).toMatch(/terminat|ECONNRESET|EPIPE|disconnected|server conn crashed|login|starting up/);
      } finally {
        await client.end();
      }
    }
    return refusals;
  };
  const writers = Promise.all(
    ports.flatMap((port) => [1, Infinity, Infinity].map((turns) => keepWriting(port, turns))),
  );
  try {
    await cluster.run("switchover");
    const primary = await cluster.primary();
    const voters = () => cluster.sql(primary, "select from pg_stat_replication where sync_state = 'quorum'");
    await expect.poll(voters, eventually).toHaveLength(2);
    await cluster.container(primary).handle.kill();
    await expect.poll(() => query(writes, "insert into events values (1)"), eventually).toEqual([]);
    await cluster.container(primary).handle.start();
    await expect.poll(() => cluster.try("status"), { timeout: 180_000 }).toMatchObject({ exitCode: 0 });
  } finally {
    isDone = true;
  }
  expect(await writers).not.toContain(0);
  expect(await query(writes, "table strays")).toEqual([]);
});

test("`maxLag` takes a lagging standby out of both read-only ports, and `status` names it", async () => {
  cluster.configure({ maxLag: "3s", parameters: { max_standby_streaming_delay: -1 } });
  await cluster.up();
  const [lagging, current] = (await standbys()) as [string, string];
  const ports = [await url("--read-only"), await url("--pooled", "--read-only")];
  const report = await connectToNode(cluster.container(lagging), "app");
  onTestFinished(() => report.end());
  await report.query("begin; table public.events");
  await query(await url(), "alter table events add note text");
  for (const port of ports) await expect.poll(() => nodesBehind(port), eventually).toEqual([current]);
  expect(await cluster.try("status")).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining(`${lagging}: is more than 3s behind`),
  });
  await cluster.paste(/`(npm run psql .*)`/.exec((await cluster.run("top", "--node", lagging)).stdout)![1]!);
  await expect.poll(() => nodesBehind(ports[0]!), eventually).toEqual([lagging, current]);
  await expect.poll(() => cluster.try("status"), eventually).toMatchObject({ exitCode: 0 });
});

test("with `resetSession`, one client's SET reaches no other, and prepared statements still work", async () => {
  const address = await url("--pooled");
  const [one, other] = [await connect(address), await connect(address)];
  const seenByOther = async () => {
    await one.query("set work_mem = '77MB'");
    return (await other.query({ name: "memory", text: "select current_setting('work_mem') as value" })).rows[0].value;
  };
  expect(await seenByOther()).toBe("77MB");
  await one.query("reset all");
  cluster.configure({ pooling: { ...pooling, size: 1, resetSession: true } });
  expect(Object.values(await cluster.run("preview")).join("\n")).toContain(
    "jobs: connected clients lose their session state",
  );
  await cluster.up();
  expect([await seenByOther(), await seenByOther()]).toEqual(["4MB", "4MB"]);
});

test("a role that is removed from `sessionRoles` shares its server connection again", async () => {
  const address = await url("--pooled", "--role", "jobs");
  const [one, other] = [await connect(address), await connect(address)];
  await one.query("select");
  const second = other.query({ text: "select", query_timeout: 20_000 } as pg.QueryConfig); // `size` is 1
  expect((await second).rowCount).toBe(1);
});

test("`mode: session` applies to every role, and the pooler of the standbys can be removed", async () => {
  const readPooler = cluster.container("pool-ro");
  cluster.configure({ pooling: { port: pooling.port, mode: "session" }, allow: ["192.0.2.0/24"] });
  await cluster.up();
  const address = await url("--pooled");
  const [one, other] = [await connect(address), await connect(address)];
  await one.query("select pg_advisory_lock(2)");
  expect((await other.query("select pg_try_advisory_lock(2) as got")).rows).toEqual([{ got: false }]);
  // With `allow`, PgBouncer authenticates by an HBA file. Draining and metrics still need its console.
  expect(await cluster.shell("pool", "reconnect")).toContain("is closed when");
  expect(await readPooler.inspect()).toBeUndefined();
});

test("a login that waits for a primary is served after a reload of the pooler's HAProxy", async () => {
  const address = await url("--pooled");
  const inPooler = (script: string) => cluster.shell("pool", script);
  const haproxy = (command: string) => inPooler(`echo '${command}' | socat - /tmp/haproxy.sock | cut -d, -f18`);
  const servers = () => inPooler("psql -p 6432 -U pgbouncer -XAt -c 'show servers' | cut -d'|' -f5");
  const worker = async () => /^Pid: \d+/m.exec(await haproxy("show info"))![0];
  const nodes = cluster.plan.nodes.map(({ name }) => cluster.container(name).handle);

  await inPooler("reconnect");
  await expect.poll(servers, eventually).toBe("");
  await Promise.all(nodes.map((node) => node.pause()));
  let rows: unknown;
  try {
    await expect.poll(() => haproxy("show stat primary 4 -1"), eventually).not.toContain("UP");
    rows = query(address, "select 1 as one").catch((error) => error);
    await expect.poll(servers, eventually).toContain("new");
    const oldWorker = await worker();
    await inPooler("pkill -USR2 --oldest -x haproxy");
    await expect.poll(worker, eventually).not.toBe(oldWorker);
  } finally {
    await Promise.all(nodes.map((node) => node.unpause()));
  }
  expect(await rows).toEqual([{ one: 1 }]);
});
