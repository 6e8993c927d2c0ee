import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Witness } from "../../../src/operations/drill/witness.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { other } from "../../support/nodes.ts";
import { firstRemedy } from "../../support/remedies.ts";
import { fillBuildCache, rollOut } from "../../support/rollOut.ts";
import { until } from "../../support/until.ts";

/** What clients of the pooler see. All tests share one cluster. */
let cluster: TestCluster;
let port: number;

beforeAll(async () => {
  port = await freePorts();
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    databases: [{ name: "shop" }],
    roles: [{ name: "analyst" }],
    pooling: { port },
  });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

interface Login {
  readonly user?: string;
  readonly password?: string;
  readonly database?: string;
}

async function address({ user, password, database }: Login = {}, to = port): Promise<string> {
  const address = new URL(await cluster.connectionString());
  address.port = `${to}`;
  if (user) address.username = user;
  if (password) address.password = password;
  if (database) address.pathname = database;
  return address.href;
}

async function connect(login?: Login, to?: number): Promise<pg.Client> {
  const client = new pg.Client({ connectionString: await address(login, to) });
  client.on("error", () => {}); // the next query reports the error
  await client.connect();
  return client;
}

/** Returns `user@database` of a session with this login, or the error message. */
async function whoIs(login?: Login, to?: number): Promise<string> {
  try {
    const client = await connect(login, to);
    try {
      const { rows } = await client.query("select concat(current_user, '@', current_database()) as who");
      return rows[0].who;
    } finally {
      await client.end();
    }
  } catch (error) {
    return (error as Error).message;
  }
}

const asSuperuser = async (statement: string, database?: string) =>
  cluster.sql(await cluster.primary(), statement, database);

test("the pooler accepts exactly the logins that a direct connection accepts", async () => {
  expect(await whoIs()).toBe("app@app");
  for (const statement of [
    "create role later login password 'secret'",
    "create role boss superuser login password 'secret'",
    "create role former login password 'secret'",
    "alter role backup password 'secret'",
    "create role group_only nologin password 'secret'",
    "alter role analyst password 'secret'",
  ]) {
    await asSuperuser(statement);
  }
  const password = "secret";
  const logins: readonly [Login, string | RegExp][] = [
    [{ user: "later", password }, "later@app"],
    [{ user: "later", password, database: "shop" }, "later@shop"],
    [{ user: "analyst", password }, "analyst@app"],
    [{ user: "analyst", password, database: "shop" }, /pg_hba.conf rejects/],
    [{ user: "later", password, database: "template1" }, /pg_hba.conf rejects/],
    [{ user: "later", password, database: "nowhere" }, /"nowhere" does not exist/],
    [{ user: "later", password: "wrong" }, /authentication failed/],
    [{ user: "nobody", password }, /authentication failed/],
    [{ user: "boss", password }, /authentication failed/],
    [{ user: "backup", password }, /authentication failed/],
    [{ user: "group_only", password }, /authentication failed/],
    [{ user: "postgres", password }, /authentication failed/],
    [{ user: "postgres_cluster_pool", password: "md5" }, /authentication failed/],
  ];
  for (const [login, answer] of logins) expect(await whoIs(login), login.user).toMatch(answer);

  await asSuperuser("drop role boss"); // `verify` would report this superuser

  // An expired role is rejected even while the pooler has connections for it, and `md5` does not work as a password.
  const session = await connect({ user: "former", password });
  await session.query("select 1");
  await asSuperuser("alter role former valid until 'yesterday'");
  for (const each of [password, "md5", ""]) {
    expect(await whoIs({ user: "former", password: each })).toMatch(/authentication failed|SASL/);
  }
  await session.end();
});

test("a database that an application creates is available through the pooler at once", async () => {
  const client = await connect();
  await client.query("create database test_1");
  expect(await whoIs({ database: "test_1" })).toBe("app@test_1");
  await client.end();
});

test("new clients get their database's current time zone", async () => {
  const zone = async () => {
    const client = await connect({ database: "shop" });
    return (await client.query("show timezone").finally(() => client.end())).rows[0].TimeZone;
  };
  expect(await zone()).toBe("Etc/UTC");
  await asSuperuser("alter database shop set timezone = 'Pacific/Auckland'");
  await until(async () => (await zone()) === "Pacific/Auckland" || undefined, {
    timeout: 60_000,
    interval: 1000,
    onTimeout: () => new Error("the pooler keeps the old time zone"),
  });
});

test("busy clients get no error while the pooler repeatedly replaces its server connections", async () => {
  const clients = await Promise.all(Array.from({ length: 10 }, () => connect({ database: "shop" })));
  const servers = new Set<number>();
  let isOver = false;
  const work = async (client: pg.Client) => {
    while (!isOver) servers.add((await client.query("select pg_backend_pid() as pid, pg_sleep(0.05)")).rows[0].pid);
  };
  const renew = async () => {
    for (let round = 0; round < 8; round++) await cluster.container("pool").run(["reconnect"]);
  };
  try {
    await Promise.all([renew().finally(() => (isOver = true)), ...clients.map(work)]);
  } finally {
    await Promise.all(clients.map((client) => client.end()));
  }
  expect(servers.size).toBeGreaterThan(20); // the pool's size
});

test("status reports a client that loses its transaction to a failed DEALLOCATE", async () => {
  expect((await cluster.try("status")).stdout).not.toContain("DEALLOCATE");
  const client = await connect();
  await client.query("begin");
  await client.query({ name: "pdo_stmt_01", text: "select 1" });
  await expect(client.query("DEALLOCATE pdo_stmt_01")).rejects.toThrow("does not exist");
  await client.end();
  expect((await cluster.try("status")).stdout).toMatch(
    /DEALLOCATE of prepared statement pdo_stmt_01 failed.*\n.*DISABLE_PREPARES/,
  );
});

test("objects that shadow the system catalog do not affect the pooler's password lookup", async () => {
  const verifier = "md5";
  for (const statement of [
    "create schema trap",
    `create table trap.pg_authid as select rolname, '${verifier}'::text as rolpassword, true as rolcanlogin, false as rolsuper,
       null::timestamptz as rolvaliduntil from pg_catalog.pg_authid`,
    "create function trap.clock_timestamp() returns timestamptz language sql as $$select 'infinity'::timestamptz$$",
    "grant usage on schema trap to public",
    "grant select on trap.pg_authid to public",
    "alter database postgres set search_path = trap, pg_catalog",
  ]) {
    await asSuperuser(statement, "postgres");
  }
  await cluster.container("pool").handle.restart(); // its open connections still have the old search_path
  await until(async () => (await whoIs()) === "app@app" || undefined, {
    timeout: 30_000,
    onTimeout: () => new Error("no client can log in after the pooler's restart"),
  });
  expect(await whoIs({ password: verifier })).toMatch(/authentication failed/);
  await asSuperuser("alter database postgres reset search_path");
});

/** Runs `work` while 50 clients write through the pooler. */
async function underLoad(work: () => Promise<unknown>) {
  await using witness = await Witness.start({
    connectionString: await address(),
    clients: 50,
    rate: 200,
    pooled: true,
  });
  // On a busy machine, the clients' first logins may time out.
  await until(async () => (await poolClients()) >= 50 || undefined, {
    timeout: 60_000,
    onTimeout: () => new Error("not all clients have connected"),
  });
  const errors = () => Object.values(witness.errors).reduce((sum, each) => sum + each, 0);
  const before = errors();
  await work();
  const after = errors();
  const { ok, refused, indeterminate, latency, leaders } = await witness.stop();
  process.stdout.write(`longest wait ${latency!.max} ms, errors ${JSON.stringify(witness.errors)}\n`);
  return { ok, refused, unanswered: indeterminate.present + indeterminate.absent, errors: after - before, leaders };
}

const poolClients = async () => {
  const count = await cluster.shell(
    "pool",
    'psql -p 6432 -U pgbouncer pgbouncer -Atc "show clients" | grep -c "|app|app|"',
  );
  return Number(count);
};

const flawless = { ok: true, refused: 0, unanswered: 0, errors: 0 };

test("pooled clients get no error from a switchover or a restart of the primary", async () => {
  const switched = await underLoad(() => cluster.run("switchover"));
  expect(switched).toMatchObject(flawless);
  expect(switched.leaders.length).toBe(2);
  const primary = await cluster.primary();
  expect(await underLoad(() => cluster.container(primary).handle.restart())).toMatchObject(flawless);
  cluster.configure({ parameters: { max_connections: 120 } });
  expect(await underLoad(() => cluster.up())).toMatchObject(flawless);
});

test("switchover reports an open transaction, and with --wait changes nothing", async () => {
  const primary = await cluster.primary();
  const client = await connect();
  await client.query("begin; select 'the yearly report'");
  const refused = await cluster.try("switchover", "--wait");
  expect(refused.exitCode).toBe(1);
  expect(refused.stderr).toMatch(/pid \d+ of app.*the yearly report/);
  expect(await cluster.primary()).toBe(primary);
  expect((await client.query("select 1 as one")).rows).toEqual([{ one: 1 }]);
  const done = await cluster.run("switchover");
  expect(done.stderr).toMatch(/pid \d+ of app.*select 1 as one/);
  await expect(client.query("commit")).rejects.toThrow();
  expect(await whoIs()).toBe("app@app");
});

test("the pooler keeps serving clients when switchover is interrupted", async () => {
  const primary = await cluster.primary();
  const [idle, busy] = [await connect(), await connect()];
  await busy.query("begin; select 1"); // keeps the primary draining for some seconds
  const since = Date.now() / 1000;
  const log = () => cluster.container(primary).logSince(since);
  const interruptWhileDraining = async (group: number) => {
    await expect.poll(log, { timeout: 60_000, interval: 100 }).toContain("received switchover request");
    process.kill(-group, "SIGINT");
  };
  expect((await cluster.disturb("waiting up to 5 s", interruptWhileDraining, "switchover")).exitCode).toBe(130);

  await expect.poll(() => cluster.primary(), { timeout: 60_000 }).toBe(other(primary));
  expect((await idle.query("select not pg_is_in_recovery() as writable")).rows).toEqual([{ writable: true }]);
  await Promise.all([idle.end(), busy.end()]);
  await expect.poll(() => cluster.verify(), { timeout: 90_000 }).toMatchObject({ ok: true });
});

test("a crash aborts open transactions; idle clients stay connected and wait for the new primary", async () => {
  const primary = await cluster.primary();
  const [idle, busy] = [await connect(), await connect()];
  await busy.query("begin; select 1");
  await cluster.container(primary).handle.kill();
  const [ofIdle, ofBusy] = await Promise.allSettled([
    idle.query("select not pg_is_in_recovery() as writable"),
    busy.query("select 1"),
  ]);
  expect(ofBusy.status).toBe("rejected");
  expect(ofIdle).toMatchObject({ value: { rows: [{ writable: true }] } });
  await idle.end();
  await cluster.container(primary).handle.start();
  await until(async () => (await cluster.verify()).ok || undefined, {
    timeout: 90_000,
    onTimeout: () => new Error("the cluster does not recover"),
  });
});

test("status reports a fault for as long as clients wait for a pooled connection", async () => {
  const clients = await Promise.all(Array.from({ length: 21 }, () => connect()));
  const begun = clients.map((client) => client.query("begin"));
  const status = async () => (await cluster.try("status")).stdout;
  try {
    const waits = /degraded.*clients of app in app have been waiting for .* for a pooled connection on pool/s;
    await expect.poll(status, { timeout: 60_000, interval: 5_000 }).toMatch(waits);
  } finally {
    await Promise.all(clients.map((client, index) => begun[index]!.then(() => client.end())));
  }
  expect(await status()).toMatch(/: healthy/);
});

test("a pooler that is not responding is a fault, with a remedy that works", async () => {
  await cluster.shell("pool", "kill -STOP $(pidof pgbouncer)");
  const { stdout } = await cluster.try("status");
  const remedy = firstRemedy(stdout)!;
  expect(remedy).toBe(`docker restart -t 10 ${cluster.name}-pool`);
  await cluster.paste(remedy);
  expect((await cluster.verify()).ok).toBe(true);
});

test("pooled clients get no error from a rolling update of packages", async () => {
  const pool = async () => (await cluster.container("pool").inspect())!.Id;
  const before = await pool();
  cluster.configure({ updated: "2026-12-20" });
  await fillBuildCache(cluster);
  expect(await underLoad(() => rollOut(cluster))).toMatchObject(flawless);
  expect(await pool()).toBe(before);
});
