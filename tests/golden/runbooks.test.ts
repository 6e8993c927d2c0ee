import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { alerts } from "../../src/observe/alerts.ts";

const read = (file: string) => readFileSync(file, "utf8");

const readHeadings = (page: string) => [...read(`docs/runbooks/${page}`).matchAll(/^## (.+)/gm)].map(([, heading]) => heading);

/** A call that creates a failure or a note, up to its first argument. A `pass` is spread into an object to give it a remedy. */
const reportingCall = /(?:(?<!\w\.)\b(?:fail|unknown|note|judgeRows)\)?|\.\.\.pass)\(\s*(?:"([^"]+)")?/g;

/** Each such call in the source. `check` is undefined if the id is not a string literal. */
const reportingCalls = globSync("{src,components}/**/*.ts").flatMap((file) => {
  const source = read(file);
  if (!/\/(finding|rows)\.ts";$/m.test(source)) return [];
  return [...source.matchAll(reportingCall)].map(([, check]) => ({ file, check }));
});

test("check ids are string literals, so that this test finds them", () => {
  const forwarding = reportingCalls.filter(({ check }) => check === undefined).map(({ file }) => file);
  // These two pass on the id of an alert, and of a call of `judgeRows`.
  expect(forwarding.toSorted()).toEqual(["src/health/checks/metrics.ts", "src/observe/rows.ts"]);
});

test("checks.md has one entry for each check that can fail or give a note, in alphabetical order", () => {
  const ids = new Set([...reportingCalls, ...alerts].flatMap(({ check }) => check ?? []));
  expect(readHeadings("checks.md")).toEqual([...ids].sort());
});

test("alerts.md has one entry for each alert, in alphabetical order", () => {
  expect(readHeadings("alerts.md")).toEqual(alerts.map(({ name }) => name).sort());
});
