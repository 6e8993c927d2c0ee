import { expect, test } from "vitest";
import { translatePsqlArguments } from "../../../src/cli/psqlArguments.ts";

test.each([
  [["-f", "a.sql"], ["-f", "-"], "a.sql"],
  [["-1qfa.sql", "-x"], ["-1qf", "-", "-x"], "a.sql"],
  [["--file=a b.sql"], ["--file", "-"], "a b.sql"],
  [["--file", "-"], ["--file", "-"], undefined],
  [["-c", "select 1", "-Ff"], ["-c", "select 1", "-F", "f"], undefined],
  [["-F", "-f", "app"], ["-F", "-f", "app"], undefined],
])("the script of %j comes through standard input", (given, args, file) => {
  expect(translatePsqlArguments(given)).toMatchObject({ args, script: file });
});

test("several scripts are refused rather than silently skipped", () => {
  expect(() => translatePsqlArguments(["-f", "a.sql", "-f", "b.sql"])).toThrow("cat a.sql b.sql");
});

test.each([
  [[], true],
  [["-At", "-v", "c=1"], true],
  [["-Atc", "select 'stdin'"], false],
  [["--comm=select 1"], false],
  [["-l"], false],
  [["-c", "copy (select * from t) to stdout"], false],
  [["-c", "select 1", "-f", "-"], true],
  [["-c", "COPY t\nFROM STDIN"], true],
  [["-c", "\\copy t from pstdin"], true],
  [["-c", "\\copy t from '/dev/stdin'"], true],
])("whether %j reads standard input: %s", (given, readsInput) => {
  expect(translatePsqlArguments(given).readsInput).toBe(readsInput);
});

test("-o replaces a local file, and -L appends to one", () => {
  expect(translatePsqlArguments(["-Atoa.csv", "--log-file=b.log"]).outputs).toEqual([
    { index: 1, file: "a.csv", appends: false },
    { index: 3, file: "b.log", appends: true },
  ]);
});

test.each([
  [["-o", "|gzip"], "Use your shell's `|`"],
  [["-f", "a.sql", "-c", "copy t from stdin"], "cannot read both a.sql and standard input"],
])("%j is refused", (given, reason) => {
  expect(() => translatePsqlArguments(given)).toThrow(reason);
});
