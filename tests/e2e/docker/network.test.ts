import { chmod, mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import pg from "pg";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { prepareBindMount } from "../../../src/docker/bindMount.ts";
import type { Container } from "../../../src/docker/container.ts";
import { JobContainer } from "../../../src/docker/job.ts";
import { refuseUnavailableLocalPorts } from "../../../src/docker/ports.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/** Containers, their names and addresses, and signals. */

const docker = new Docker();

async function connect(connectionString: string): Promise<pg.Client> {
  const client = new pg.Client({ connectionString, connectionTimeoutMillis: 10_000 });
  client.on("error", () => {}); // the connection may end with its server
  await client.connect();
  return client;
}

const faultsOf = async (cluster: TestCluster) =>
  (await cluster.verify()).findings.flatMap(({ ok, check, node, detail }) =>
    ok ? [] : [`${check} ${node}: ${detail}`],
  );

async function addressOf(cluster: TestCluster, container: Container): Promise<string> {
  return (await container.inspect())!.NetworkSettings.Networks[cluster.name]!.IPAddress;
}

/** Docker assigns the lowest free IP address. Starts other containers until one has `address`, and returns that one. */
async function occupyAddressesUpTo(
  cluster: TestCluster,
  address: string,
  guests: AsyncDisposableStack,
): Promise<JobContainer> {
  const { Image: image } = (await cluster.container("proxy").inspect())!;
  for (;;) {
    const guest = guests.use(
      await JobContainer.start({ stack: cluster.name, purpose: "guest", image, network: cluster.name }),
    );
    if ((await addressOf(cluster, guest.container)) === address) return guest;
  }
}

describe("a primary and a standby", () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  const other = (node: string) => (node === "pg-1" ? "pg-2" : "pg-1");

  test("an earlier version's marker table is replaced, and manually granted role attributes are kept", async () => {
    const primary = await cluster.primary();
    await cluster.sql(primary, "alter role app replication createdb");
    await cluster.sql(primary, "drop table postgres_cluster.marker");
    await cluster.sql(
      primary,
      "create table postgres_cluster.marker (only_row boolean primary key, run uuid not null)",
    );
    expect(await faultsOf(cluster)).toEqual([]);
    await cluster.run("rotate", "--passwords");
    const rights = "select rolreplication, rolcreatedb from pg_roles where rolname = 'app'";
    expect(await cluster.sql(primary, rights)).toEqual([{ rolreplication: true, rolcreatedb: true }]);
  });

  test("a network share for backups may contain unrelated folders that only their owner can write to", async () => {
    const host = await mkdtemp(join(tmpdir(), "share-"));
    const folder = { key: "backups.folder", host, path: "/", parts: ["archive"] };
    const { Image: image } = (await cluster.container("proxy").inspect())!;
    try {
      await chmod(host, 0o777);
      await mkdir(join(host, "System Volume Information"), { mode: 0o755 });
      await prepareBindMount(folder, cluster.name, image);
      await mkdir(join(host, "archive"), { mode: 0o755 });
      await expect(prepareBindMount(folder, cluster.name, image)).rejects.toThrow("may not write there");
    } finally {
      await rm(host, { recursive: true });
    }
  });

  test("Docker restarts every container that crashes after an edit", async () => {
    cluster.configure({ backups: { days: 8 }, nodes: [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }] });
    await cluster.up();
    cluster.configure({ nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
    await cluster.up();
    for (const name of ["pg-1", "pg-2", "proxy", "backup", "arbiter"]) {
      const { handle } = cluster.container(name);
      const { StartedAt: before } = (await handle.inspect()).State;
      await cluster.shell(name, "kill -9 -1; kill 1").catch(() => {}); // the shell is killed too
      const hasRestarted = async () => {
        const { Running, StartedAt } = (await handle.inspect()).State;
        return (Running && StartedAt !== before) || undefined;
      };
      await until(hasRestarted, { timeout: 60_000, onTimeout: () => new Error(`${name} is not restarted`) });
    }
    await cluster.up();
  });

  test("connections survive two reloads of the proxy, and are still closed when the primary freezes", async () => {
    const primary = await cluster.primary();
    await cluster.sql(primary, "create table frozen (id int)", "app");
    const writer = await connect(await cluster.connectionString());
    const reader = await connect(await cluster.connectionString({ readOnly: true }));
    for (const _ of [1, 2]) {
      await cluster.shell("proxy", "kill -USR2 1");
      await delay(3_000); // longer than the script takes to end sessions
    }
    await Promise.all([writer.query("select"), reader.query("select")]);
    const ended = Promise.withResolvers<void>();
    writer.on("end", () => ended.resolve());
    const { handle } = cluster.container(primary);
    await handle.pause();
    try {
      await Promise.race([
        ended.promise,
        delay(20_000, undefined, { ref: false }).then(() => Promise.reject(new Error("the connection stays open"))),
      ]);
      const hasFailedOver = async () => (await cluster.primary().catch(() => primary)) === other(primary) || undefined;
      await until(hasFailedOver, { timeout: 60_000, onTimeout: () => new Error("no standby is promoted") });
    } finally {
      await handle.unpause();
    }
    await expect(writer.query("insert into frozen values (1)")).rejects.toThrow();
    await Promise.all([writer.end(), reader.end()].map((end) => end.catch(() => {})));
    await cluster.up();
  });

  test("the network has no alias `proxy`, which would shadow an application's own", async () => {
    const { NetworkSettings } = (await cluster.container("proxy").inspect())!;
    const { Aliases, DNSNames } = NetworkSettings.Networks[cluster.name] as { Aliases: string[]; DNSNames?: string[] };
    expect(DNSNames ?? Aliases).toContain("proxy.cluster.internal");
    expect(DNSNames ?? Aliases).not.toContain("proxy");
  });

  test("`up` restores the alias of a container that was reconnected without it", async () => {
    const network = docker.getNetwork(cluster.name);
    const primary = await cluster.primary();
    for (const name of [primary, "proxy"]) {
      await network.disconnect({ Container: cluster.container(name).name });
      await network.connect({ Container: cluster.container(name).name });
    }
    const lost = (name: string) => expect.stringContaining(`container ${name}: the container has lost its alias`);
    expect(await faultsOf(cluster)).toEqual(expect.arrayContaining([lost(primary), lost("proxy")]));
    expect((await cluster.try("status")).stdout).toContain(`${primary}: the container has lost its alias`);
    await cluster.up();
    expect(await faultsOf(cluster)).toEqual([]);
    await cluster.run("switchover", "--to", other(await cluster.primary()));
  });

  test("a switchover reaches a standby that has restarted with another IP address", async () => {
    // After these, each Patroni has cached the other's address.
    for (const _ of [1, 2]) await cluster.run("switchover");
    const primary = await cluster.primary();
    const standby = cluster.container(other(primary));
    const address = await addressOf(cluster, standby);
    await standby.handle.stop();
    await using guests = new AsyncDisposableStack();
    await occupyAddressesUpTo(cluster, address, guests);
    await cluster.up();
    expect(await addressOf(cluster, standby)).not.toBe(address);
    await cluster.run("switchover");
    expect(await cluster.primary()).toBe(other(primary));
  });

  test("a plain `up` recovers a cluster that has lost all containers, or its network too", async () => {
    await cluster.sql(await cluster.primary(), "create table kept as select 1 as id", "app");
    const removeAll = async () => {
      const filters = { name: [`^${cluster.name}-`] };
      for (const { Id } of await docker.listContainers({ all: true, filters })) {
        await docker.getContainer(Id).remove({ force: true });
      }
    };
    await removeAll();
    await cluster.up();
    expect(await cluster.sql(await cluster.primary(), "select id from kept", "app")).toEqual([{ id: 1 }]);
    await removeAll();
    await docker.getNetwork(cluster.name).remove();
    await cluster.up();
    expect(await cluster.sql(await cluster.primary(), "select id from kept", "app")).toEqual([{ id: 1 }]);
  });

  test("the proxy starts on a kernel without IPv6", async () => {
    const refusal = { names: ["socket"], action: "SCMP_ACT_ERRNO", errnoRet: 97 };
    const ipv6 = { index: 0, value: 10, op: "SCMP_CMP_EQ" };
    const profile = { defaultAction: "SCMP_ACT_ALLOW", syscalls: [{ ...refusal, args: [ipv6] }] };
    const { Image } = await cluster.container("proxy").handle.inspect();
    const container = await docker.createContainer({
      name: `${cluster.name}-no-ipv6`,
      Image,
      Cmd: ["timeout", "5", "haproxy", "-W", "-f", "/etc/postgres-cluster/haproxy.cfg"],
      HostConfig: {
        NetworkMode: cluster.name,
        SecurityOpt: [`seccomp=${JSON.stringify(profile)}`],
        Binds: [`${cluster.plan.configVolume}:/etc/postgres-cluster:ro`],
      },
    });
    try {
      await container.start();
      expect(await container.wait()).toMatchObject({ StatusCode: 124 }); // HAProxy ran until `timeout` stopped it
    } finally {
      await container.remove({ force: true });
    }
  });
});

test("a node's port never routes to another node that has taken over its IP address", async () => {
  const port = await freePorts();
  await using cluster = await startCluster("logical", {
    nodes: [{ name: "pg-1" }, { name: "pg-2", port }],
    publisher: "pg-1",
  });
  const publisher = await cluster.connectionString();
  const subscriber = publisher.replace(/:\d+\/app/, `:${port}/app`);
  const nameAt = async (connectionString: string) => {
    const client = await connect(connectionString);
    const { rows } = await client.query("select current_setting('cluster_name') as name");
    await client.end();
    return rows[0].name;
  };
  /** Stops `absent`, and restarts `heir` with its IP address. */
  const takeOver = async (absent: string, heir: string) => {
    const { handle } = cluster.container(absent);
    const address = await addressOf(cluster, cluster.container(absent));
    await cluster.container(heir).handle.stop();
    await handle.stop();
    await using others = new AsyncDisposableStack();
    await (await occupyAddressesUpTo(cluster, address, others))[Symbol.asyncDispose]();
    await cluster.container(heir).handle.start();
    expect(await addressOf(cluster, cluster.container(heir))).toBe(address);
    const role = () => cluster.shell(heir, "cat < /dev/tcp/127.0.0.1/8009").catch(() => "");
    const isPrimary = async () => (await role()) === `primary ${heir}` || undefined;
    await until(isPrimary, { timeout: 60_000, onTimeout: () => new Error(`${heir} does not become a primary`) });
    await delay(1_000); // several checks of the proxy
  };
  await takeOver("pg-1", "pg-2");
  await expect(nameAt(publisher)).rejects.toThrow();
  expect(await nameAt(subscriber)).toBe("pg-2");
  await cluster.container("pg-1").handle.start();
  await cluster.up();
  expect(await nameAt(publisher)).toBe("pg-1");
  await takeOver("pg-2", "pg-1");
  await expect(nameAt(subscriber)).rejects.toThrow();
  expect(await nameAt(publisher)).toBe("pg-1");
});

test("the gateway of a network without containers counts as an address of this machine", async () => {
  const network = await docker.createNetwork({ Name: `address-${process.pid}` });
  try {
    const { IPAM }: Docker.NetworkInspectInfo = await network.inspect();
    const publishAddress = IPAM!.Config![0]!.Gateway!;
    await refuseUnavailableLocalPorts({ publishAddress }, [], []);
  } finally {
    await network.remove();
  }
});
