import type { Client } from "pg";
import { expect, test, vi } from "vitest";
import { disconnectStalledStandbys } from "../../../src/cluster/nodes/stalledStandbys.ts";
import { awaitReplayed } from "../../../src/cluster/nodes/switchover.ts";

/** Each poll has the bytes that the standbys have not replayed, least first. */
test.for<[string, string | undefined, Record<string, number>[], string | undefined]>([
  ["Patroni chooses if all are ready", undefined, [{ a: 0, b: 0 }], undefined],
  ["a lagging standby is skipped", undefined, [{ b: 0, a: 9 }], "b"],
  ["a requested candidate is waited for", "a", [9, 4, 0].map((a) => ({ b: 0, a })), "a"],
  ["a candidate that is not streaming is left to Patroni", "c", [{ a: 9 }], "c"],
])("the new primary has replayed the WAL that it received: %s", async ([, candidate, polls, chosen]) => {
  const { primary, answers } = primaryWith(polls);
  const unblock = vi.fn(async () => []);
  expect(await awaitReplayed(primary, candidate, () => {}, unblock)).toBe(chosen);
  expect(answers).toEqual([]);
  expect(unblock).not.toHaveBeenCalled();
});

test("only the candidate's sessions are terminated, and only when its replay does not advance", async () => {
  const { primary } = primaryWith([9, 4, 4, 0].map((a) => ({ a, b: 20 })));
  const lines: string[] = [];
  const unblock = vi.fn(async () => ["session 42"]);
  expect(await awaitReplayed(primary, undefined, (line) => lines.push(line), unblock)).toBe("a");
  expect(unblock.mock.calls).toEqual([["a"]]);
  expect(lines).toEqual(["a: WAL replay was blocked; terminated session 42"]);
});

function primaryWith(polls: readonly Record<string, number>[]) {
  const answers = [
    [{ lsn: "0/9" }],
    ...polls.map((each) => Object.entries(each).map(([name, bytes]) => ({ name, bytes }))),
  ];
  return { answers, primary: { query: async () => ({ rows: answers.shift() }) } as unknown as Client };
}

test("no standby is disconnected while the candidates for promotion are unknown", async () => {
  const query = vi.fn(async () => ({ rows: [{ pid: 7, name: "a", write_lsn: "0/1" }] }));
  await disconnectStalledStandbys({ query } as unknown as Client, [], () => {});
  expect(query).not.toHaveBeenCalledWith(expect.stringContaining("pg_terminate_backend"), [7]);
});
