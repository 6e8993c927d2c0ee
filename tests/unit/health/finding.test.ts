import { expect, test } from "vitest";
import { renderReport } from "../../../src/health/report.ts";
import { pass } from "../../../src/model/finding.ts";
import { textTable } from "../../../src/util/textTable.ts";

const reportOf = (lines: number) =>
  renderReport({
    stack: "unit",
    mode: "logical",
    ok: true,
    at: "",
    clients: "",
    recovery: "",
    milliseconds: 1,
    findings: [
      pass("commit", "returned"),
      ...Array.from({ length: lines }, (_, index) => pass("rows", `public.t${index}: all 0 rows are equal`, "pg-2")),
    ],
  });

test("a line for each detail, and the check's name on the first", () => {
  expect(reportOf(2).split("\n")).toEqual([
    "ok  commit  returned",
    "ok  rows    pg-2: public.t0: all 0 rows are equal",
    "            pg-2: public.t1: all 0 rows are equal",
    "replication works: 3 findings of 2 checks, no fault (1 ms)",
  ]);
});

test("printing takes time in proportion to the lines", () => {
  const start = performance.now();
  expect(reportOf(20_000).split("\n")).toHaveLength(20_002);
  expect(performance.now() - start).toBeLessThan(5_000);
});

test("columns are as wide as their widest cell, and a cell may have several lines", () => {
  expect(
    textTable(
      ["name", "state"],
      [
        ["pg-1", "does not\nanswer"],
        ["proxy", "running"],
      ],
    ),
  ).toBe("name   state\npg-1   does not\n       answer\nproxy  running");
});
