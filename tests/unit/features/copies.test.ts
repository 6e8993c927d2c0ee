import fc from "fast-check";
import { expect, test } from "vitest";
import { parse } from "yaml";
import type { Column, Table } from "../../../src/features/copies/catalog.ts";
import { patternsOf } from "../../../src/features/copies/leakSearch.ts";
import { applyRules, withoutValues } from "../../../src/features/copies/maskedTables.ts";
import { parseRules, parseRulesDocument } from "../../../src/features/copies/rules.ts";
import { addMissingRules } from "../../../src/operations/copy/draftRules.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const column = (name: string, more: Partial<Column> = {}): Column => ({
  ...{ name, sql: `"${name}"`, type: "text", baseType: "text", category: "S" },
  ...{ isNotNull: false, maxLength: null, isGenerated: false, default: null, ...more },
});
const number = { type: "int4", baseType: "int4", category: "N" };
const table = (name: string, columns: readonly Column[], more: Partial<Table> = {}): Table => ({
  ...{ name, sql: `public.${name}`, alias: name, isPartitioned: false, isView: false, isUnlogged: false },
  ...{ columns, parts: [], partitionKey: [], uniqueColumns: [], foreignKeys: [], ...more },
});

function draft(catalog: readonly Table[], text = ""): string {
  const document = parseRulesDocument(text, "copies.yaml");
  addMissingRules(document, catalog);
  return document.toString();
}

test("a draft keeps only what is unlikely to be personal, and gives a foreign key the rule of its parent", () => {
  const numbers = ["id", "salary", "homeLat"].map((name) => column(name, number));
  const users = table("users", [...numbers, ...["login", "status", "workEmail", "bio"].map((name) => column(name))], {
    uniqueColumns: ["login"],
  });
  const foreignKeys: Table["foreignKeys"] = [{ name: "key", parent: "public.users", columns: [["author", "login"]] }];
  expect(
    parse(draft([users, table("posts", [column("author")], { foreignKeys }), table("_prisma_migrations", [])])),
  ).toEqual({
    users: { keep: ["id", "status"], salary: "null", homeLat: "null", login: "hash", workEmail: "email", bio: "text" },
    posts: { author: "hash" },
    _prisma_migrations: "keep",
  });
});

test("whatever the names, a draft has a valid rule for each column, and a second draft adds nothing", () => {
  const name = fc.oneof(
    fc.string({ minLength: 1 }),
    fc.constantFrom("keep", "skipSearch", "null", "1", "true", "<<", "sql"),
  );
  const columns = fc.uniqueArray(fc.tuple(name, fc.boolean()), { selector: ([each]) => each });
  const property = fc.property(name, columns, (tableName, all) => {
    const catalog = [
      table(
        tableName,
        all.map(([each, isNumber]) => column(each, isNumber ? number : {})),
      ),
    ];
    const text = draft(catalog);
    const { tables, mistakes } = applyRules(parseRules(text, ""), catalog);
    expect([mistakes, tables[0]!.columns.filter(({ rule }) => !rule)]).toEqual([[], []]);
    expect(draft(catalog, text)).toBe(text);
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});

test("a column without a rule is null, or has its default; its original is never read", () => {
  const columns = [column("secret"), column("theme", { isNotNull: true, default: "'light'" })];
  const { tables } = applyRules(parseRules("\uFEFFusers: {}\r\n", ""), [
    table("users", columns),
    table("other", columns),
  ]);
  expect(tables[0]!.columns.map(({ value }) => value)).toEqual(["(null\n)::text", "('light'\n)::text"]);
  expect(tables[1]).toMatchObject({ isEmpty: true, columns: [] });
});

test("a foreign key to a table that stays empty is a mistake, unless the column is null", () => {
  const foreignKeys: Table["foreignKeys"] = [{ name: "key", parent: "public.users", columns: [["author", "id"]] }];
  const catalog = [table("users", [column("id")]), table("posts", [column("author")], { foreignKeys })];
  const mistakesOf = (text: string) => applyRules(parseRules(text, ""), catalog).mistakes;
  expect(mistakesOf("posts: keep")).toEqual([expect.stringContaining("because users stays empty")]);
  expect(mistakesOf("posts: { author: null }")).toEqual([]);
});

test.for([
  ["- users", "is not a mapping"],
  ["users: keep\nusers: empty", "at line 2"],
  ["users:\n\tid: keep", "Tabs are not allowed"],
] as const)("a rules file that cannot be read is refused with its name: %j", ([text, problem]) => {
  expect(() => parseRules(text, "copies.yaml")).toThrow(new RegExp(`^copies.yaml.*${problem}`));
});

test("the search knows a value's escaped forms, and leaves out short ones", () => {
  expect(patternsOf("Jürgen\nO")).toEqual(["jürgen o", "jÜrgen o", "j\\\\u00fcrgen o"]);
  expect(["Anna", "123456", "{}", "     "].flatMap(patternsOf)).toEqual([]);
  expect(patternsOf(`${"word ".repeat(11)}trunca`)).toEqual(["word ".repeat(11).trim()]);
});

test("an error of PostgreSQL loses the value that it quotes, but not the name of a constraint", () => {
  expect(withoutValues('invalid input syntax for type integer: "Ann "A" Lee"')).not.toContain("Lee");
  expect(withoutValues('violates check constraint "positive"')).toContain("positive");
});

test.for([
  [{ copies: { days: 2 } }, "copies.rules"],
  [{ copies: { rules: "a.yaml", database: "other" } }, "is not declared"],
  [{ copies: { rules: "a.yaml" }, backups: { enabled: false } }, "are made from backups"],
] as const)("the key `copies` is validated: %j", ([keys, problem]) => {
  const config = { mode: "async", nodes: [{ name: "pg-1" }], ...keys };
  expect(() => validateSpec({ stack: "shop", config, secure: [] })).toThrow(problem);
});
