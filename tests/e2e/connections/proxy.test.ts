import { once } from "node:events";
import { connect as connectTo } from "node:net";
import Docker from "dockerode";
import pg from "pg";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";
import { poolerConnectionLimit } from "../../../src/features/pooler/pgbouncer.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** On every port, the proxy must pass cancellations and disconnections between clients and servers. */

let cluster: TestCluster;
const ports = { primary: 0, standby: 0, pool: 0 };
type Endpoint = keyof typeof ports;
const endpoints = Object.keys(ports) as readonly Endpoint[];

const parameters = { max_connections: 25 };
const databases = ["shop", "crm", "wiki"];
const password = "secret";

beforeAll(async () => {
  ports.pool = await freePorts();
  cluster = await startCluster("async", {
    parameters,
    backups: { enabled: false },
    databases: databases.map((name) => ({ name })),
    roles: [{ name: "analyst", connectionLimit: 2 }],
    pooling: { port: ports.pool },
  });
  ports.primary = cluster.plan.port;
  ports.standby = cluster.plan.readOnlyPort;
  for (const role of [...databases, "analyst"]) {
    await cluster.sql(await cluster.primary(), `alter role ${role} password '${password}'`);
  }
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

async function connect(to: Endpoint, role?: string, database = role): Promise<pg.Client> {
  const address = new URL(await cluster.connectionString());
  address.port = `${ports[to]}`;
  if (role) [address.username, address.password, address.pathname] = [role, password, database!];
  const client = new pg.Client({ connectionString: address.href });
  client.on("error", () => {}); // the running query reports the error
  await client.connect();
  return client;
}

/** Starts an endless query, and waits until a server runs it. `mark` identifies the query in pg_stat_activity. */
async function startEndlessQuery(client: pg.Client, mark: string): Promise<{ readonly ended: Promise<unknown> }> {
  const ended = client.query(`select pg_sleep(3600) as ${mark}`).then(
    () => "the query has completed",
    (error: Error) => error.message,
  );
  await until(async () => (await sessions(mark)) === 1 || undefined, {
    timeout: 30_000,
    onTimeout: () => new Error(`no server runs the query ${mark}`),
  });
  return { ended };
}

/** Counts the sessions whose current or last query contains `mark`, on all running servers. */
async function sessions(mark: string, state?: "active"): Promise<number> {
  const statement = `select count(*)::int from pg_stat_activity
    where query like '%${mark}%' and state like '${state ?? "%"}' and pid <> pg_backend_pid()`;
  const counts = await Promise.all(
    cluster.plan.nodes.map(({ name }) => cluster.sql<{ count: number }>(name, statement).catch(() => [{ count: 0 }])),
  );
  return counts.reduce((sum, [row]) => sum + row!.count, 0);
}

const awaitNoSessions = (mark: string, timeout: number, state?: "active") =>
  until(async () => (await sessions(mark, state)) === 0 || undefined, {
    timeout,
    onTimeout: () => new Error(`a server still has the session ${mark}`),
  });

/** Sends a CancelRequest on a separate connection, as libpq does for Ctrl-C. */
async function cancel(client: pg.Client, port: number): Promise<void> {
  const { processID, secretKey } = client as unknown as { readonly processID: number; readonly secretKey: number };
  const request = Buffer.alloc(16);
  [16, 80_877_102, processID, secretKey].forEach((value, index) => {
    request.writeInt32BE(value, 4 * index);
  });
  const socket = connectTo(port, "127.0.0.1").on("error", () => {});
  socket.resume().end(request);
  await once(socket, "close");
}

test.each(endpoints)("a query is cancelled through the port of the %s, whichever server runs it", async (endpoint) => {
  const clients = await Promise.all([1, 2, 3].map(() => connect(endpoint)));
  for (const [index, client] of clients.entries()) {
    const { ended } = await startEndlessQuery(client, `cancelled_${endpoint}_${index}`);
    await cancel(client, ports[endpoint]);
    expect(await ended).toMatch(/canceling statement due to user request/);
  }
  await Promise.all(clients.map((client) => client.end()));
});

test("clients that connect while the proxy reloads its configuration reach the primary", async () => {
  const reached = new Set<boolean>();
  for (let round = 0; round < 10; round++) {
    const clients = Array.from({ length: 4 }, async () => {
      for (let turn = 0; turn < 10; turn++) {
        const client = await connect("primary");
        reached.add((await client.query("select not pg_is_in_recovery() as writable")).rows[0].writable);
        await client.end();
      }
    });
    await Promise.all([...clients, cluster.container("proxy").run(["bash", "-c", "kill -USR2 1"])]);
  }
  expect([...reached]).toEqual([true]);
});

test("servers that are too busy to report their role for some seconds keep their clients", async () => {
  const clients = await Promise.all(endpoints.map((endpoint) => connect(endpoint)));
  for (const client of clients) await client.query("begin; select 1");
  const findPid = `psql -XAtc "select pid from pg_stat_activity where application_name = 'role'"`;
  const stall = `pid=$(${findPid}); kill -STOP $pid; sleep 5; kill -CONT $pid`;
  await Promise.all(cluster.plan.nodes.map(({ name }) => cluster.shell(name, stall)));
  for (const client of clients) {
    expect((await client.query("commit")).command).toBe("COMMIT");
    await client.end();
  }
});

test("promoting a standby ends its sessions from the read-only port", async () => {
  const reader = await connect("standby");
  const { rows } = await reader.query("select host(inet_server_addr()) as address");
  const addresses = await Promise.all(cluster.plan.nodes.map(({ name }) => cluster.shell(name, "hostname -i")));
  const { name } = cluster.plan.nodes[addresses.findIndex((address) => address.trim() === rows[0].address)]!;
  const { ended } = await startEndlessQuery(reader, "promoted");
  await cluster.run("switchover", "--to", name);
  expect(await ended).toBe("terminating connection due to administrator command");
});

test("a client that is killed leaves no query behind", async () => {
  for (const endpoint of endpoints) {
    const client = await connect(endpoint);
    await startEndlessQuery(client, `killed_${endpoint}`);
    (client as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy();
  }
  for (const endpoint of endpoints) await awaitNoSessions(`killed_${endpoint}`, 60_000);
});

test("a client that drops off the network leaves no open transaction behind, and an idle client stays connected", async () => {
  const idle = await Promise.all(endpoints.map((endpoint) => connect(endpoint)));
  for (const client of idle) await client.query("select 1");
  const { Image: image } = (await cluster.container("proxy").inspect())!;
  await using client = await JobContainer.start({
    stack: cluster.name,
    purpose: "client",
    image,
    network: cluster.name,
  });
  const { username, password: secret } = new URL(await cluster.connectionString());
  const inside = { primary: ["proxy", 5432], standby: ["proxy", 5433], pool: ["pool", 6432] } as const;
  for (const endpoint of endpoints) {
    const [host, port] = inside[endpoint];
    const address = `host=${host}.cluster.internal port=${port} user=${username} password=${secret} dbname=app sslmode=require`;
    const session = `(echo "begin; select 1 as vanished_${endpoint};"; sleep 3600) | psql "$0" >/dev/null 2>&1 &`;
    await client.run(["bash", "-c", session, address]);
    await until(async () => (await sessions(`vanished_${endpoint}`)) === 1 || undefined, {
      timeout: 30_000,
      onTimeout: () => new Error(`the client cannot connect at the ${endpoint}'s port`),
    });
  }
  await new Docker().getNetwork(cluster.name).disconnect({ Container: client.container.name, Force: true });
  for (const endpoint of endpoints) await awaitNoSessions(`vanished_${endpoint}`, 150_000);
  for (const client of idle) {
    expect((await client.query("select 'still there' as it")).rows).toEqual([{ it: "still there" }]);
    await client.end();
  }
});

describe("the pooler's connection limit", () => {
  const limit = poolerConnectionLimit({
    parameters: { max_connections: `${parameters.max_connections}` },
    hosts: [{ address: "" }],
  });
  const roles = [undefined, ...databases];

  test("under overload, pooled clients queue, also during a switchover, and direct clients can still connect", async () => {
    const clients = await Promise.all(roles.flatMap((role) => Array.from({ length: 8 }, () => connect("pool", role))));
    let [busy, highest] = [true, 0];
    const work = Promise.all(
      clients.map(async (client) => {
        while (busy) await client.query("select pg_sleep(0.2) as through_the_pool");
      }),
    );
    for (let login = 0; login < 20; login++) {
      await (await connect("primary")).end();
      highest = Math.max(highest, await sessions("through_the_pool"));
    }
    await cluster.run("switchover");
    busy = false;
    await work;
    expect(highest).toBeLessThanOrEqual(limit);
    expect(highest).toBeGreaterThan(limit / 2);
    await Promise.all(clients.map((client) => client.end()));
  });

  test("when long queries of one role fill the pool, other roles can still connect, and the queries can be cancelled", async () => {
    const clients = await Promise.all(Array.from({ length: limit + 2 }, () => connect("pool", "shop")));
    const queries = clients.map((client) =>
      client.query("select pg_sleep(3600) as long").catch(({ message }) => message),
    );
    const all = limit - Math.floor(limit / 10); // a tenth is reserved for other pools
    await until(async () => (await sessions("as long")) === all || undefined, {
      timeout: 150_000, // other pools keep an idle connection for a minute or two
      onTimeout: async () => new Error(`${await sessions("as long")} of ${all} connections are in use`),
    });
    const other = await connect("pool", "crm");
    await other.query("select 1");
    await other.end();
    await Promise.all(clients.map((client) => cancel(client, ports.pool)));
    expect(await Promise.race(queries)).toMatch(/canceling statement due to user request/);
    await Promise.all(clients.map((client) => client.end()));
    // Queries that were still queued keep their server connections until PostgreSQL notices that their clients are gone.
    // The connection of a cancelled query stays in the pool, idle, for another minute.
    await awaitNoSessions("as long", 60_000, "active");
  });

  test("a role's connection limit applies, and a refusal does not outlast its cause", async () => {
    const eight = await Promise.all(Array.from({ length: 8 }, () => connect("pool", "analyst", "app")));
    await Promise.all(eight.map((client) => client.query("select pg_sleep(0.1)")));
    await Promise.all(eight.map((client) => client.end()));
    await cluster.shell("pool", 'psql -p 6432 -U pgbouncer pgbouncer -c "reconnect app"');
    const countSessions = "select count(*)::int from pg_stat_activity where usename = 'analyst'";
    const primary = await cluster.primary();
    await until(
      async () => (await cluster.sql<{ count: number }>(primary, countSessions))[0]!.count === 0 || undefined,
      {
        timeout: 30_000,
        onTimeout: () => new Error("the pooler keeps its connections"),
      },
    );
    const direct = await Promise.all([1, 2].map(() => connect("primary", "analyst", "app")));
    const refused = async () => {
      const client = await connect("pool", "analyst", "app");
      return client.query("select 1").finally(() => client.end());
    };
    await expect(refused()).rejects.toThrow(/too many connections for role/);
    await Promise.all(direct.map((client) => client.end()));
    await until(async () => (await refused().catch(() => undefined)) && true, {
      timeout: 30_000,
      onTimeout: () => new Error("the pooler still refuses the role"),
    });
  });

  test("the pooler's limit of open files covers its maximum number of clients", async () => {
    const limits = await cluster.shell("pool", "cat /proc/$(pidof pgbouncer)/limits");
    const [, soft, hard] = /Max open files +(\d+) +(\d+)/.exec(limits)!;
    expect(Number(soft)).toBe(Math.min(Number(hard), 20_000));
  });
});

test("sessions end when their server dies, and clients can connect again after the restart", async () => {
  const clients = await Promise.all(endpoints.map((endpoint) => connect(endpoint)));
  const queries = [];
  for (const [index, endpoint] of endpoints.entries()) {
    queries.push(await startEndlessQuery(clients[index]!, `crashed_${endpoint}`));
  }
  for (const { name } of cluster.plan.nodes) await cluster.container(name).handle.kill();
  for (const { ended } of queries) expect(await ended).toMatch(/terminat|ECONNRESET|closed|crash/i);
  for (const { name } of cluster.plan.nodes) await cluster.container(name).handle.start();
  for (const endpoint of endpoints) {
    await until(async () => (await connect(endpoint).catch(() => undefined))?.end().then(() => true), {
      timeout: 120_000,
      onTimeout: () => new Error(`no client can connect at the ${endpoint}'s port`),
    });
  }
});
