import { expect, test } from "vitest";
import { findUnequalTables } from "../../../src/operations/upgrade/compare.ts";
import { type Checksums, compareChecksums, inRanges } from "../../../src/replication/compareData.ts";

const sums = (edited: string, short: number): Checksums =>
  new Map([
    ["same", { rows: 5, hash: "1" }],
    ["edited", { rows: 3, hash: edited }],
    ["short", { rows: short, hash: `${short}` }],
    ["large objects", { rows: 2, hash: "4" }],
  ]);
const [source, target] = [sums("2", 10), sums("-7", 9)];

test("a comparison finds a table with changed values and one with a missing row", () => {
  expect(compareChecksums(source, source).differences).toEqual([]);
  expect(compareChecksums(source, target)).toEqual({
    tables: 3,
    rows: 18,
    largeObjects: 2,
    differences: [
      { table: "edited", source: 3, target: 3 },
      { table: "short", source: 10, target: 9 },
    ],
  });
});

test("an upgrade finds the same tables", () => {
  const tables = [...source.keys()].map((name) => ({ name, size: 0, query: () => "", path: "", hashes: () => "" }));
  expect(findUnequalTables(tables, source, target).map(({ name }) => name)).toEqual(["edited", "short"]);
});

test("the ranges of a large table cover every page once, also on a side that has more pages", () => {
  const table = { name: "large", size: 200e6, pages: 100, path: "", query: (where: string) => where };
  const bounds = inRanges(table).map(({ query }) =>
    [...query("").matchAll(/(>=|<)\) '\((\d+)/g)].map(([, is, page]) => `${is}${page}`),
  );
  expect(bounds).toEqual([[">=0", "<33"], [">=33", "<66"], [">=66"]]);
  expect(inRanges({ ...table, pages: 0 })).toHaveLength(1);
});
