import { setTimeout as delay } from "node:timers/promises";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

/**
 * Random faults in a cluster over three simulated hosts, with clients on every host, on both sides of a partition. The same
 * TEST_SEED repeats the same faults; TEST_TRIALS sets their number, by default one of each kind.
 */
const numbersBelowOne = fc.sample(fc.noBias(fc.nat(999_999)), {
  seed: Number(process.env.TEST_SEED ?? 1),
  numRuns: 10_000,
});
const random = () => numbersBelowOne.pop()! / 1e6;
const between = (least: number, most: number) => least + random() * (most - least);
const oneOf = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;

describe("host and network faults", () => {
  let all: ClusterOnHosts;
  beforeAll(async () => {
    all = await ClusterOnHosts.start(3);
  });
  afterAll(() => all?.[Symbol.asyncDispose]());

  /** Each takes the number of the primary's host, causes a fault, and returns the function that ends the fault. */
  const faults = {
    "the primary's host loses power": async (primary: number) => {
      all.hosts.kill(primary);
      return () => all.hosts.boot(primary);
    },
    "the primary's host is disconnected": async (primary: number) => {
      all.hosts.cable(primary, "down");
      return async () => all.hosts.cable(primary, "up");
    },
    "a standby's host is disconnected": async (primary: number) => {
      const other = oneOf(others(primary));
      all.hosts.cable(other, "down");
      return async () => all.hosts.cable(other, "up");
    },
    "the primary is partitioned from one standby": async (primary: number) => {
      const other = oneOf(others(primary));
      return cut([primary, other], [other, primary]);
    },
    "the primary's outgoing packets are dropped": async (primary: number) =>
      cut(...others(primary).map((other) => [primary, other] as const)),
    "the primary's incoming packets are dropped": async (primary: number) =>
      cut(...others(primary).map((other) => [other, primary] as const)),
    "the primary is frozen": async (primary: number) => {
      const { handle } = all.cluster.container(`pg-${primary}`);
      await handle.pause();
      return () => handle.unpause();
    },
    "the primary's container is killed": async (primary: number) => {
      const { handle } = all.cluster.container(`pg-${primary}`);
      await handle.kill();
      return () => handle.start();
    },
    "the primary is disconnected, and restarts": async (primary: number) => {
      all.hosts.cable(primary, "down");
      await all.cluster.container(`pg-${primary}`).handle.restart({ t: 1 });
      return async () => all.hosts.cable(primary, "up");
    },
    "the primary is disconnected during a switchover": async (primary: number) => {
      const moment = between(0, 1500);
      const switchover = all.cluster.try("switchover");
      await delay(moment);
      all.hosts.cable(primary, "down");
      return async () => {
        all.hosts.cable(primary, "up");
        await switchover;
      };
    },
    "the primary is disconnected during an edit": async (primary: number) => {
      const moment = between(2000, 8000);
      all.cluster.configure({ parameters: { work_mem: `${Math.ceil(between(4, 64))}MB` } });
      const up = all.cluster.try("up", "--yes");
      await delay(moment);
      all.hosts.cable(primary, "down");
      return async () => {
        all.hosts.cable(primary, "up");
        await up;
      };
    },
  };
  const others = (primary: number) => all.numbers.filter((number) => number !== primary);

  function cut(...links: readonly (readonly [number, number])[]): () => Promise<void> {
    for (const [from, to] of links) all.hosts.way(from, to, "down");
    return async () => {
      for (const [from, to] of links) all.hosts.way(from, to, "up");
    };
  }

  const names = Object.keys(faults) as (keyof typeof faults)[];
  const trials = Number(process.env.TEST_TRIALS ?? names.length);
  test.for(Array.from({ length: trials }, (_, index) => names[index % names.length]!))("%s", async (name) => {
    const primary = await all.awaitReplication();
    // Clients on a host that loses power lose their network with it, and could not account for their rows.
    const sides = name === "the primary's host loses power" ? others(primary) : all.numbers;
    await using clients = new AsyncDisposableStack();
    const witnesses = await Promise.all(sides.map((host) => all.clientsOn(host)));
    for (const witness of witnesses) clients.use(witness);
    const seconds = between(1, oneOf([4, 30]));
    const undo = await faults[name](primary);
    await delay(seconds * 1000);
    await undo();
    const next = await all.awaitReplication();
    await delay(500);
    const accounts = await Promise.all(witnesses.map((witness) => witness.account()));
    await all.awaitEqualRows();
    const gaps = accounts.map(({ longestGap }) => (longestGap.milliseconds / 1000).toFixed(1));
    const acknowledged = accounts.reduce((sum, each) => sum + each.acknowledged, 0);
    console.log(
      `${name}, ${seconds.toFixed(1)} s: pg-${primary} → pg-${next}, ${acknowledged} rows, longest gaps ${gaps.join(", ")} s`,
    );
    for (const account of accounts) expect(account).toMatchObject({ lost: [], unexpected: [], secondPrimary: [] });
  });
});
