import { afterAll, beforeAll, expect, test } from "vitest";
import { engineAt } from "../../../src/docker/engine.ts";
import { TestCluster } from "../../support/cluster.ts";
import { Hosts } from "../../support/hosts.ts";
import { SshServers } from "../../support/sshServers.ts";

/** Two sites whose Engines are reached through real ssh logins. The other tests of hosts use the Engines' sockets. */
let hosts: Hosts;
let servers: SshServers;
let cluster: TestCluster;

const resources = new AsyncDisposableStack();
const eventually = { timeout: 180_000, interval: 1000 };
const numbers = [1, 2];

beforeAll(async () => {
  hosts = resources.use(await Hosts.start(2));
  servers = resources.use(new SshServers(hosts));
  for (const host of numbers) await servers.install(host);
  const config = {
    mode: "async",
    hosts: numbers.map((host) => ({
      name: `h${host}`,
      address: hosts.address(host),
      docker: servers.docker(host),
      site: host === 1 ? "east" : "west",
    })),
    nodes: numbers.map((host) => ({ name: `pg-${host}`, host: `h${host}` })),
  };
  cluster = resources.use(await TestCluster.create(config));
  cluster.before = hosts.fromOutside;
});
afterAll(() => resources.disposeAsync());

test("`up` refuses a host whose key is unknown, and deploys after a first login", async () => {
  servers.trust(1);
  const { exitCode, stderr } = await cluster.try("up", "--yes");
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("new host h2: Host key verification failed")]);
  expect(await engineAt(hosts.docker(1)).listNetworks({ filters: { name: [cluster.name] } })).toEqual([]);
  servers.trust(2);
  expect(await cluster.paste(/without a prompt: (.*)/.exec(stderr)![1]!)).toContain("Server:");
  await cluster.up();
  await cluster.pulumi("preview", "--expect-no-changes");
  await cluster.sql("pg-1", "set role app; create table events as select 1 as id", "app");
  await expect.poll(() => cluster.sql("pg-2", "table events", "app"), eventually).toEqual([{ id: 1 }]);
});

test("`failover` and `backup` work right after a power failure, which leaves the shared login to that host hanging", async () => {
  await cluster.run("status");
  hosts.kill(1);
  await cluster.run("failover", "--to", "pg-2", "--allow-data-loss");
  await cluster.sql("pg-2", "insert into events values (2)", "app");
  await cluster.run("backup");
  expect((await cluster.try("status")).stdout).toContain("host h1 does not answer: ssh:");
});

test("the host returns, and takes the primary role back", async () => {
  await hosts.boot(1);
  await expect.poll(async () => (await cluster.try("status")).stdout, eventually).toContain(": healthy");
  await cluster.run("switchover", "--to", "pg-1");
  expect(await cluster.primary()).toBe("pg-1");
  expect(await cluster.sql("pg-1", "table events", "app")).toEqual([{ id: 1 }, { id: 2 }]);
});

test("`destroy` removes the containers of both hosts", async () => {
  await cluster.run("destroy", "--yes");
  for (const host of numbers) {
    const containers = await engineAt(hosts.docker(host)).listContainers({ all: true });
    expect(containers.flatMap(({ Names }) => Names)).toEqual(["/sshd"]);
  }
});
