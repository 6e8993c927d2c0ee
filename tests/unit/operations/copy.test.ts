import fc from "fast-check";
import { expect, test } from "vitest";
import { withoutLiterals } from "../../../src/operations/copy/busiestQueries.ts";
import { examineLocks, examineOutcome, finding } from "../../../src/operations/copy/findings.ts";
import type { Relation, Sample } from "../../../src/operations/copy/observeCopy.ts";
import { renderTrialMarkdown } from "../../../src/operations/copy/report.ts";
import type { LoggedStatement } from "../../../src/operations/copy/statementLog.ts";
import { describeStatements, type Statement } from "../../../src/operations/copy/statements.ts";
import { maxCommentLength } from "../../../src/plan/changes/review.ts";

const tables = new Map([[7, { name: "orders" } as Relation]]);
const lock = (transaction: string, table = 7) => ({ pid: 1, transaction, table, mode: "AccessExclusiveLock" });

function logged(
  transaction: string,
  start: number,
  end: number,
  locks: LoggedStatement["locks"] = [],
): LoggedStatement {
  return { pid: 1, transaction, text: "", start, end, rewrites: [], locks };
}

/** One every 100 ms for 10 s, with the lock of `transaction` from `from` to `to`. */
const samplesWith = (transaction: string, from: number, to: number): Sample[] =>
  Array.from({ length: 100 }, (_, index) => 100 * index + 50).map((at) => ({
    at,
    bytes: 0,
    locks: at > from && at < to ? [lock(transaction)] : [],
  }));

const secondsOf = (statements: readonly Statement[]) =>
  statements.map(({ locks }) => locks.map(({ seconds }) => seconds));

test("a lock counts for the statement that took it, until its transaction ends", () => {
  const statements = [
    logged("a", 1000, 1001, [{ ...lock("a"), at: 1001 }]),
    logged("a", 1002, 6000),
    logged("b", 6001, 9000),
  ];
  expect(secondsOf(describeStatements(statements, samplesWith("a", 1000, 6000), tables))).toEqual([[5], [], []]);
});

test("a procedure that commits holds a lock only for one of its transactions", () => {
  const described = describeStatements([logged("a", 0, 9000)], samplesWith("inner", 4000, 4500), tables);
  expect(secondsOf(described)).toEqual([[0.6]]);
});

test("a lock on a table that the migration has created blocks nobody", () => {
  const statement = { ...logged("a", 0, 9000, [{ ...lock("a", 8), at: 1 }]), lockTimeout: 0 };
  expect(describeStatements([statement], samplesWith("a", 0, 0), tables)).toMatchObject([
    { locks: [], lacksLockTimeout: false },
  ]);
});

const statement = (more: Partial<Statement>): Statement => ({
  ...{ text: "", seconds: 0, locks: [], rewrites: [], growthBytes: 0, lacksLockTimeout: false },
  ...more,
});

test("a table that is empty only in the copy is no proof", () => {
  const locks = [{ table: "audits", mode: "ShareLock", blocks: "writes", seconds: 0 }] as const;
  const base = { time: 0, version: 17, database: "app", emptyTables: ["audits"], keepsNulls: {} };
  expect(examineLocks([statement({ locks })], base, 1)).toMatchObject([{ level: "warning", kind: "empty-table" }]);
});

test("an error that the command ignores is reported, unless it is that of a tool's own query", () => {
  const kindsAfter = (text: string) => examineOutcome(false, [statement({ text, error: "no" }), statement({})]);
  expect(kindsAfter("alter table x")).toMatchObject([{ kind: "ignored-error" }]);
  expect(kindsAfter("SELECT from history")).toEqual([]);
});

test("production's statements lose their strings and comments", () => {
  expect(
    withoutLiterals(`/* user=ann */ select "it's", 'a''nn', E'a\\'nn', $x$ann$x$, $1 -- ann\nfrom t where $2`),
  ).toBe(`select "it's", '…', '…', '…', $1 from t where $2`);
});

test("whatever a migration writes stays inside code blocks, and within the size of a comment", () => {
  const hostile = fc.array(
    fc.constantFrom("`", "```", "\n", "\r", " ", "</details>", "@team", "\u001b", "x".repeat(9000)),
  );
  const property = fc.property(hostile, (parts) => {
    const text = parts.join("");
    const [findings, statements] = [[finding("failed", text)], [statement({ text, error: text })]];
    const markdown = renderTrialMarkdown({
      copy: "pr-1",
      dataTime: 0,
      seconds: 1,
      findings,
      statements,
      output: [text],
    });
    expect(markdown.replaceAll(/^(`{3,})\n.*?\n\1$/gms, "")).not.toMatch(/@team|`|xxx/);
    expect(markdown).not.toMatch(/[^\P{Cc}\n]/u);
    expect(markdown.length).toBeLessThan(maxCommentLength);
  });
  fc.assert(property, { seed: 1, numRuns: 200 });
});
