import { globSync, readdirSync } from "node:fs";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { selectByChanges } from "../../runner/changes.ts";
import { readDurations } from "../../runner/durations.ts";
import { containerTests, features } from "../../runner/features.ts";
import { readOptions } from "../../runner/options.ts";
import { unexpectedSkips } from "../../runner/results.ts";
import { shardsOf } from "../../runner/shards.ts";

describe("shards", () => {
  test("have each file once, and differ by no more than the longest file", () => {
    const property = fc.property(
      fc.array(fc.nat(1200), { minLength: 1 }),
      fc.integer({ min: 1, max: 12 }),
      (seconds, count) => {
        const durations = Object.fromEntries(seconds.map((each, index) => [`${index}`, each]));
        const shards = shardsOf(Object.keys(durations), durations, count);
        expect(shards.flat().toSorted()).toEqual(Object.keys(durations).toSorted());
        const totals = shards.map((files) => files.reduce((sum, file) => sum + durations[file]!, 0));
        expect(Math.max(...totals) - Math.min(...totals)).toBeLessThanOrEqual(Math.max(...seconds));
      },
    );
    fc.assert(property, { seed: 1 });
  });

  test("count a new file as an average one", () => {
    expect(shardsOf(["a", "b", "new"], { a: 300, b: 100 }, 2)).toEqual([["a"], ["new", "b"]]);
  });

  test("have no duration of a file that is gone", () => {
    expect(containerTests()).toEqual(expect.arrayContaining(Object.keys(readDurations())));
  });
});

describe("--changed", () => {
  const tests = [
    "tests/e2e/backups/a.test.ts",
    "tests/e2e/logical/b.test.ts",
    "tests/e2e/logical/c.test.ts",
    "tests/smoke/d.test.ts",
  ];

  test.each([
    ["src/features/logical/runtime.ts", "bcd", false],
    ["src/image/backup/schedule.py", "ad", false],
    ["tests/e2e/logical/b.test.ts", "b", false],
    ["tests/e2e/logical/migrations/1.sql", "bc", false],
    ["src/model/clusterPlan.ts", "d", true],
    ["docs/how-to/logical-replication.md", "", false],
  ])("%s selects '%s'", (file, letters, isShared) => {
    const { selected, shared } = selectByChanges([file], tests, new Map());
    expect(selected.map((each) => each.at(-".test.ts".length - 1)).join("")).toBe(letters);
    expect(shared).toEqual(isShared ? [file] : []);
  });

  test("selects the tests of a feature that imports a changed file of another", () => {
    const { selected } = selectByChanges(["src/features/upgrade/sides.ts"], containerTests());
    expect(selected).toContain("tests/e2e/copies/masking.test.ts");
    expect(selected).not.toContain("tests/e2e/patroni/behave.test.ts");
  });

  test("knows each folder of tests/e2e, and only source that exists", () => {
    expect(Object.keys(features)).toEqual(readdirSync("tests/e2e"));
    expect(
      Object.values(features)
        .flat()
        .filter((glob) => globSync(glob).length === 0),
    ).toEqual([]);
  });
});

test.each([
  [["--all", "--shard", "3/12", "--bail=1"], { all: true, shard: { number: 3, count: 12 }, forVitest: ["--bail=1"] }],
  [["--shard=12/12", "--record"], { all: false, shard: { number: 12, count: 12 }, record: true, forVitest: [] }],
  [["--changed", "main~2", "-t", "a b"], { changed: "main~2", filtersByName: true, forVitest: ["-t", "a b"] }],
  [["e2e/hosts", "--changed", "--bail", "1"], { changed: "HEAD", forVitest: ["e2e/hosts", "--bail", "1"] }],
])("the options %j", (args, expected) => {
  expect(readOptions(args)).toMatchObject(expected);
});

test.each(["0/12", "13/12", "3", "three"])("there is no shard %s", (shard) => {
  expect(() => readOptions(["--shard", shard])).toThrow("--shard takes K/N");
});

test("a skipped test is named, unless it is listed or its file has failed anyway", () => {
  const file = (status: string, ...skipped: readonly string[]) => ({
    name: "a.test.ts",
    status,
    startTime: 0,
    endTime: 0,
    assertionResults: [
      { fullName: "runs", status: "passed" },
      ...skipped.map((fullName) => ({ fullName, status: "skipped" })),
    ],
  });
  const testResults = [
    file("passed", "hosts", "a state is handed over without a change to them"),
    file("failed", "later"),
  ];
  expect(unexpectedSkips({ testResults })).toEqual(["a.test.ts: hosts"]);
});

test("a test without Docker sees nothing of the user's shell or home", () => {
  expect(Object.keys(process.env).filter((name) => /^(PULUMI|PG|DOCKER|npm_)/.test(name))).toEqual([]);
  expect(process.env.HOME).toContain("node_modules");
});
