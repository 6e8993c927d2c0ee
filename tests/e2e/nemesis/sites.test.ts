import { setTimeout as delay } from "node:timers/promises";
import fc from "fast-check";
import { expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { startClients } from "./clients.ts";

/** The workload of nemesis.test.ts on two sites. In each round, a fault hits a switchover between them, at a random moment. */
const seed = Number(process.env.TEST_SEED ?? 1);
const poolPort = 5444;

/** Causes a fault, and returns what ends it. `from` and `to`: the numbers of the primary and of the candidate. */
type Inject = (sites: ClusterOnHosts, from: number, to: number) => Promise<() => unknown>;

const hostOf = (node: number) => Math.ceil(node / 2);
const kill = async ({ cluster }: ClusterOnHosts, name: string) => {
  const { handle } = cluster.container(name);
  await handle.kill();
  return () => handle.start();
};
const powerOff = async ({ hosts }: ClusterOnHosts, node: number) => {
  hosts.kill(hostOf(node));
  return () => hosts.boot(hostOf(node));
};
const powerOffBoth = async ({ hosts }: ClusterOnHosts) => {
  for (const host of [1, 2]) hosts.kill(host);
  return () => Promise.all([1, 2].map((host) => hosts.boot(host)));
};
const faults = Object.entries<Inject>({
  "kill the primary": (sites, from) => kill(sites, `pg-${from}`),
  "kill the candidate": (sites, _, to) => kill(sites, `pg-${to}`),
  "kill the primary's etcd": (sites, from) => kill(sites, `arbiter-h${hostOf(from)}`),
  "kill the candidate's etcd": (sites, _, to) => kill(sites, `arbiter-h${hostOf(to)}`),
  "power off the primary site": (sites, from) => powerOff(sites, from),
  "power off the standby site": (sites, _, to) => powerOff(sites, to),
  "power off both sites": powerOffBoth,
  "cut the link": async (sites) => {
    sites.link("down");
    return () => sites.link("up");
  },
});
const count = Number(process.env.TEST_FAULTS ?? faults.length);

test("no fault during a switchover between sites loses an acknowledged transaction, or lets both sites acknowledge", {
  timeout: (10 + 3 * count) * 60_000,
}, async () => {
  await using sites = await ClusterOnHosts.startSites({ pooling: { port: poolPort }, backups: { enabled: false } });
  using clients = await startClients(sites, poolPort);
  const rounds = fc.sample(fc.noBias(fc.record({ afterMs: fc.nat(2000), forMs: fc.nat(12_000), node: fc.nat(1) })), {
    seed,
    numRuns: count,
  });
  for (const [index, { afterMs, forMs, node }] of rounds.entries()) {
    const [name, inject] = faults[index % faults.length]!;
    const from = await sites.awaitReplication();
    const to = (from > 2 ? 1 : 3) + node;
    process.stdout.write(`seed ${seed}: pg-${from} to pg-${to}; ${name} after ${afterMs} ms, for ${forMs} ms\n`);
    const fault = async () => {
      sites.cluster.kill(); // the nodes must manage without the command
      await delay(afterMs);
      const end = await inject(sites, from, to);
      await delay(forMs);
      await end();
    };
    await sites.cluster.disturb("stopping;", fault, "switchover", "--to", `pg-${to}`);
    await sites.awaitReplication();
    await clients.request("primary");
    expect((await clients.request("check")).violations).toEqual({});
  }
  // A switchover that has ended stays in force.
  const to = (await sites.awaitReplication()) > 2 ? 1 : 3;
  await sites.cluster.run("switchover", "--to", `pg-${to}`);
  const powerOn = await powerOffBoth(sites);
  await powerOn();
  expect(hostOf(await sites.awaitReplication())).toBe(hostOf(to));
  await clients.request("primary");
  const { violations, counts } = await clients.request("check");
  expect(violations).toEqual({});
  expect(counts.primaries).toBeGreaterThan(1);
});
