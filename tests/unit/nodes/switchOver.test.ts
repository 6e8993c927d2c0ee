import type { Client } from "pg";
import { expect, test } from "vitest";
import { awaitReplayed } from "../../../src/nodes/switchOver.ts";

/** Each look has the bytes that the standbys have not replayed, the least first. */
test.for<[string, string | undefined, Record<string, number>[], string | undefined]>([
  ["Patroni chooses if all are ready", undefined, [{ a: 0, b: 0 }], undefined],
  ["one that lags is passed over", undefined, [{ b: 0, a: 9 }], "b"],
  ["one that was asked for is waited for", "a", [9, 4, 0].map((a) => ({ b: 0, a })), "a"],
  ["one that does not follow is left to Patroni", "c", [{ a: 9 }], "c"],
])("who takes over has replayed what it has received: %s", async ([, candidate, looks, chosen]) => {
  const answers = [
    [{ lsn: "0/9" }],
    ...looks.map((each) => Object.entries(each).map(([name, bytes]) => ({ name, bytes }))),
  ];
  const leader = { query: async () => ({ rows: answers.shift() }) } as unknown as Client;
  expect(await awaitReplayed(leader, candidate, () => {})).toBe(chosen);
  expect(answers).toEqual([]);
});
