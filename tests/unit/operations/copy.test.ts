import fc from "fast-check";
import { expect, test } from "vitest";
import { withoutLiterals } from "../../../src/operations/copy/busiestQueries.ts";
import { examineLocks, examineOutcome, finding } from "../../../src/operations/copy/findings.ts";
import { examineMaskedReads } from "../../../src/operations/copy/maskedReads.ts";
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

function maskedReadsOf(texts: readonly string[], last: Partial<LoggedStatement> = {}): string[] {
  const users = (email: string) =>
    new Map([[7, { oid: 7, name: "users", isTable: true, columns: { 1: "id", 2: email } } as unknown as Relation]]);
  const base = { time: 0, version: 17, database: "app", emptyTables: [], keepsNulls: { "users.email": true } };
  const definitions = [
    { name: "backfill", text: "update orders set x = (table addresses)" },
    { name: "addresses", text: "select email from public.users" },
  ];
  const statements = texts.map((text, index) => ({
    ...logged("a", 0, 1),
    text,
    ...(index === texts.length - 1 && last),
  }));
  const state = { base, before: users("email"), after: users("Mail"), definitions };
  return examineMaskedReads(statements, state).map(({ text }) => text);
}

test.for([
  ["insert into emails select lower(EMAIL) from public.users"],
  ['/* renamed */ update "users" set x = "Mail"::int'],
  ["create table emails as select email from users"],
  ["select u.* from users u"],
  ["do $$ begin execute 'delete from users where email is null'; end $$"],
  ["create index on users ((email::int))"],
  ["call backfill()"],
  ["create function fill() returns void as $$ update users set x = email $$ language sql", "select fill()"],
])("success depends on a masked column: %s", (texts) => {
  const all = [texts].flat();
  expect(maskedReadsOf(all)).toEqual([expect.stringMatching(`^statement ${all.length} reads users.email.*may fail`)]);
});

test.for([
  "select count(*) from users",
  "update users set x = id -- not email",
  "create index on users (email)",
  "alter table users alter email type text",
  "comment on column users.email is 'x'",
  "insert into emails select email from signups",
])("success depends on no masked column: %s", (text) => expect(maskedReadsOf([text])).toEqual([]));

test("the mask may be the cause of an error about values, but not of any other", () => {
  const failedWith = (errorCode: string) =>
    maskedReadsOf(["alter table users alter email set not null"], { error: "failed", errorCode });
  expect(failedWith("23502")).toEqual([expect.stringContaining("the mask may be the cause")]);
  expect(failedWith("42501")).toEqual([]);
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
