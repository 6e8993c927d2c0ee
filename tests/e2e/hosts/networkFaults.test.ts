import { setTimeout as delay } from "node:timers/promises";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

/**
 * Random accidents to a cluster over three simulated hosts, with clients on every host, also on the side that is cut off. The same
 * TEST_SEED brings the same accidents; TEST_TRIALS says how many, by default one of each kind.
 */
const numbersBelowOne = fc.sample(fc.noBias(fc.nat(999_999)), {
  seed: Number(process.env.TEST_SEED ?? 1),
  numRuns: 10_000,
});
const random = () => numbersBelowOne.pop()! / 1e6;
const between = (least: number, most: number) => least + random() * (most - least);
const oneOf = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;

describe("accidents to hosts", () => {
  let all: ClusterOnHosts;
  beforeAll(async () => {
    all = await ClusterOnHosts.start(3);
  });
  afterAll(() => all?.[Symbol.asyncDispose]());

  /** What is done to the leader, who is on the host with its number. Returns how it is undone. */
  const accidents = {
    "its power fails": async (leader: number) => {
      all.hosts.kill(leader);
      return () => all.hosts.boot(leader);
    },
    "its cable is out": async (leader: number) => {
      all.hosts.cable(leader, "down");
      return async () => all.hosts.cable(leader, "up");
    },
    "a standby's cable is out": async (leader: number) => {
      const other = oneOf(others(leader));
      all.hosts.cable(other, "down");
      return async () => all.hosts.cable(other, "up");
    },
    "it is cut off from one standby": async (leader: number) => {
      const other = oneOf(others(leader));
      return cut([leader, other], [other, leader]);
    },
    "it hears others, and they don't hear it": async (leader: number) =>
      cut(...others(leader).map((other) => [leader, other] as const)),
    "others hear it, and it does not hear them": async (leader: number) =>
      cut(...others(leader).map((other) => [other, leader] as const)),
    "it is frozen": async (leader: number) => {
      const { handle } = all.cluster.container(`pg-${leader}`);
      await handle.pause();
      return () => handle.unpause();
    },
    "its container is killed": async (leader: number) => {
      const { handle } = all.cluster.container(`pg-${leader}`);
      await handle.kill();
      return () => handle.start();
    },
    "its cable is out, and it restarts": async (leader: number) => {
      all.hosts.cable(leader, "down");
      await all.cluster.container(`pg-${leader}`).handle.restart({ t: 1 });
      return async () => all.hosts.cable(leader, "up");
    },
    "its cable is out during a switchover": async (leader: number) => {
      const moment = between(0, 1500);
      const switchover = all.cluster.try("switchover");
      await delay(moment);
      all.hosts.cable(leader, "down");
      return async () => {
        all.hosts.cable(leader, "up");
        await switchover;
      };
    },
    "its cable is out during an edit": async (leader: number) => {
      const moment = between(2000, 8000);
      all.cluster.configure({ parameters: { work_mem: `${Math.ceil(between(4, 64))}MB` } });
      const up = all.cluster.try("up", "--yes");
      await delay(moment);
      all.hosts.cable(leader, "down");
      return async () => {
        all.hosts.cable(leader, "up");
        await up;
      };
    },
  };
  const others = (leader: number) => all.numbers.filter((number) => number !== leader);

  function cut(...ways: readonly (readonly [number, number])[]): () => Promise<void> {
    for (const [from, to] of ways) all.hosts.way(from, to, "down");
    return async () => {
      for (const [from, to] of ways) all.hosts.way(from, to, "up");
    };
  }

  const names = Object.keys(accidents) as (keyof typeof accidents)[];
  const trials = Number(process.env.TEST_TRIALS ?? names.length);
  test.for(Array.from({ length: trials }, (_, index) => names[index % names.length]!))("%s", async (name) => {
    const leader = await all.whole();
    // One that loses its network with its host could not say anything in the end.
    const sides = name === "its power fails" ? others(leader) : all.numbers;
    await using clients = new AsyncDisposableStack();
    const witnesses = await Promise.all(sides.map((host) => all.clientsOn(host)));
    for (const witness of witnesses) clients.use(witness);
    const seconds = between(1, oneOf([4, 30]));
    const undo = await accidents[name](leader);
    await delay(seconds * 1000);
    await undo();
    const next = await all.whole();
    await delay(500);
    const accounts = await Promise.all(witnesses.map((witness) => witness.account()));
    await all.equal();
    const gaps = accounts.map(({ longestGap }) => (longestGap.milliseconds / 1000).toFixed(1));
    const acknowledged = accounts.reduce((sum, each) => sum + each.acknowledged, 0);
    console.log(
      `${name}, ${seconds.toFixed(1)} s: pg-${leader} → pg-${next}, ${acknowledged} rows, longest gaps ${gaps.join(", ")} s`,
    );
    for (const account of accounts) expect(account).toMatchObject({ lost: [], unexpected: [], secondPrimary: [] });
  });
});
