import { afterAll, beforeAll, expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { startClients } from "./clients.ts";
import { inject } from "./inject.ts";
import { describeUsage, readUsage } from "./resources.ts";
import { type FaultKind, interruptions, longPartition, maintenance, type Round, scheduleOf } from "./schedule.ts";
import type { Answers } from "./workload.ts";

/**
 * Bank transfers and list appends through the pool and the proxy of each of three hosts, under a random schedule of overlapping faults.
 * TEST_SEED chooses the schedule, TEST_FAULTS its length. A seed repeats the faults and their times, not the order of the transactions.
 * TEST_MINUTES ends the schedule early.
 */
const seed = Number(process.env.TEST_SEED ?? 1);
const faults = Number(process.env.TEST_FAULTS ?? 20);
const minutes = Number(process.env.TEST_MINUTES ?? Number.POSITIVE_INFINITY);
const poolPort = 5444;

let spread: ClusterOnHosts;
beforeAll(async () => {
  spread = await ClusterOnHosts.startWithClient({ pooling: { port: poolPort } });
});
afterAll(() => spread?.[Symbol.asyncDispose]());

/** Ends at the first violation. Faults are only ended: the cluster must recover without an operator. */
async function run(rounds: readonly Round[]): Promise<Answers["check"] & { injected: FaultKind[]; tried: number }> {
  using clients = await startClients(spread, poolPort);
  const started = performance.now();
  const injected: FaultKind[] = [];
  let tried = 0;
  for (const [index, { faults, awaitsRejoin }] of rounds.entries()) {
    const primary = Number((await clients.request("primary")).at(-1));
    const described = faults.map(
      ({ kind, target, start, seconds }) => `${kind} +${target} at ${start} s for ${seconds} s`,
    );
    process.stdout.write(
      `seed ${seed}, round ${index + 1} of ${rounds.length}, primary pg-${primary}: ${described.join("; ")}\n`,
    );
    const done = await Promise.all(faults.map((fault) => inject(spread, primary, fault)));
    injected.push(...faults.filter((_, index) => done[index]).map(({ kind }) => kind));
    tried += faults.length;
    const minute = Math.floor((performance.now() - started) / 60_000);
    const isLast = index === rounds.length - 1 || minute >= minutes;
    if (!awaitsRejoin && !isLast) continue;
    await spread.awaitReplication();
    await clients.request("primary");
    const result = await clients.request("check");
    process.stdout.write(`minute ${minute}, at most: ${describeUsage(await readUsage(spread))}\n`);
    if (isLast || Object.keys(result.violations).length > 0) {
      const kinds = [...Map.groupBy(injected, (kind) => kind)].map(([kind, { length }]) => `${length} ${kind}`);
      process.stdout.write(`${injected.length} faults (${kinds.join(", ")}): ${JSON.stringify(result.counts)}\n`);
      return { ...result, injected, tried };
    }
  }
  throw new Error("the schedule is empty");
}

test("with quorum commit, no fault loses an acknowledged transaction or lets two primaries acknowledge", {
  timeout: (10 + faults) * 60_000,
}, async () => {
  const rounds = [longPartition, maintenance, ...interruptions, ...scheduleOf(seed, faults)];
  const { violations, counts, injected, tried } = await run(rounds);
  expect(violations, `to repeat this schedule: TEST_SEED=${seed} TEST_FAULTS=${faults}`).toEqual({});
  // A run in which nothing happened would have no violation either.
  expect(injected.length).toBeGreaterThan(tried * 0.8);
  expect(injected).toEqual(expect.arrayContaining(["kill during clone", "kill during rewind"]));
  expect(counts.primaries).toBeGreaterThan(1);
  for (const each of ["acknowledged", "refused", "totals"]) expect(counts[each], each).toBeGreaterThan(tried);
});

test("without quorum commit, the first of those faults loses acknowledged transactions, and the check finds them", async () => {
  spread.cluster.configure({ mode: "async" });
  await spread.cluster.up();
  expect((await run([longPartition])).violations).toHaveProperty(["acknowledged, and lost"]);
});
