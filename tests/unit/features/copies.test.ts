import fc from "fast-check";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { findTightened, listAppliedRules } from "../../../src/features/copies/appliedRules.ts";
import type { Column, Table } from "../../../src/features/copies/catalog.ts";
import { patternsOf } from "../../../src/features/copies/leakSearch.ts";
import { applyRules } from "../../../src/features/copies/maskedTables.ts";
import { parseRules, parseRulesDocument } from "../../../src/features/copies/rules.ts";
import { addMissingRules } from "../../../src/operations/copy/draftRules.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const column = (name: string, more: Partial<Column> = {}): Column => ({
  ...{ name, sql: `"${name}"`, type: "text", baseType: "text", typeName: "text", category: "S" },
  ...{ isNotNull: false, maxLength: null, isGenerated: false, isIdentity: false, checks: [], default: null, ...more },
});
const number = { type: "int4", baseType: "int4", category: "N" };
const table = (name: string, columns: readonly Column[], more: Partial<Table> = {}): Table => ({
  ...{ name, sql: `public.${name}`, alias: name, owner: "app", isPartitioned: false, isView: false, isUnlogged: false },
  ...{ columns, parts: [], partitionKey: [], uniqueColumns: [], constraints: [], foreignKeys: [], ...more },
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

const types = {
  int: number,
  uuid: { baseType: "uuid", category: "U" },
  date: { baseType: "date", category: "D" },
  bool: { baseType: "bool", category: "B" },
  enum: { baseType: "choice", category: "E" },
  text: {},
} as const;

/** `definition`: such as `users.age int`. The table also has a column `city`, and the database a table `companies`. */
function isKept(definition: string): boolean {
  const [tableName = "", name = "", type] = definition.split(/[. ]/);
  const columns = [column(name, types[type as keyof typeof types]), column("city")];
  const rules = parseRules(draft([table(tableName, columns), table("companies", [])]), "").tables.get(tableName);
  return rules === "keep" || (typeof rules === "object" && rules.columns.get(name) === "keep");
}

test.for([
  ...["api_key uuid", "session_id uuid", "session_id int", "otp int", "mobile int", "msisdn int", "national_id int"],
  ...[
    "account_number int",
    "telegram_id int",
    "born_on date",
    "birth_date date",
    "hiv_status text",
    "religion_type text",
  ],
  ...[
    "immigration_status text",
    "gender enum",
    "diagnosis enum",
    "is_pregnant bool",
    "heart_rate int",
    "state text",
    "x7 int",
  ],
])("a draft does not keep users.%s", (definition) => expect(isKept(`users.${definition}`)).toBe(false));

test.for(["sessions.id uuid", "sessions.id int", "patients.status enum", "migrations.imap_password text"])(
  "a draft does not keep %s",
  (definition) => expect(isKept(definition)).toBe(false),
);

test.for([
  ...["id int", "company_id int", "parentId int", "commentable_type text", "unit_price int", "created_at date"],
  ...["is_active bool", "status enum", "payment_status text"],
])("a draft keeps orders.%s", (definition) => expect(isKept(`orders.${definition}`)).toBe(true));

test.for([
  ["pgmigrations", ["id", "name"]],
  ["doctrine_migration_versions", ["version", "execution_time"]],
  ["django_content_type", ["id", "app_label", "model"]],
  ["__EFMigrationsHistory", ["MigrationId", "ProductVersion"]],
  ["databasechangelog", ["ID", "AUTHOR", "FILENAME", "MD5SUM", "DEPLOYMENT_ID"]],
] as const)("a draft keeps the history %s", ([name, columns]) => {
  expect(
    parse(
      draft([
        table(
          name,
          columns.map((each) => column(each)),
        ),
      ]),
    ),
  ).toEqual({ [name]: "keep" });
});

test("a unique column never gets a constant, and is named if no mask fits", () => {
  const columns = [column("code", { maxLength: 2, isNotNull: true }), column("ip", { category: "I", isNotNull: true })];
  const document = parseRulesDocument("", "");
  const { undrafted } = addMissingRules(document, [table("keys", columns, { uniqueColumns: ["code", "ip"] })]);
  expect([document.toJS(), undrafted]).toEqual([{ keys: { code: "scramble" } }, ["keys.ip"]]);
});

test.for([
  [types.enum, "'asc'::sorting_direction", { sql: "'asc'" }],
  [types.bool, "true", { sql: "true" }],
  [types.int, "100", { sql: "100" }],
  [types.int, "'-1'::integer", { sql: "'-1'" }],
  [types.int, "pick(100)", "null"],
  [types.int, null, "null"],
] as const)("a nullable column %j with the default %s gets the rule %j", ([type, expression, rule]) => {
  const catalog = [table("users", [column("x7", { ...type, default: expression })])];
  expect(parse(draft(catalog))).toEqual({ users: { x7: rule } });
});

test("public.users is users, for a refresh and for a draft", () => {
  const catalog = [table("users", [column("bio"), column("email")])];
  const text = draft(catalog, "public.users: { bio: keep }");
  expect(parse(text)).toEqual({ "public.users": { bio: "keep", email: "email" } });
  expect(applyRules(parseRules(text, ""), catalog).mistakes).toEqual([]);
});

test.for([
  ["users: { skipsearch: [email] }", "did you mean skipSearch?"],
  ["users:\n  keep: id, created_at", "write a list, as in keep: [id, created_at]"],
  ["users: { email: emial }", "did you mean email?"],
  ["users: keep\npublic.users: empty", "two entries"],
] as const)("a mistake that needs no database has its remedy: %j", ([text, remedy]) => {
  expect(parseRules(text, "").mistakes).toEqual([expect.stringContaining(remedy)]);
});

test.for([
  ["# reviewed\nusers: { keep: [id, ssn], city: text, bio: null, skipSearch: [city] }", []],
  ["users: { keep: [id, ssn], city: text, bio: text, added: hash, skipSearch: [city] }\nother: empty", []],
  ["public.users: keep", []],
  ["users: { keep: [id], ssn: hash, city: text, skipSearch: [city] }", ["users.ssn"]],
  ["users: { keep: [id], city: text, skipSearch: [city] }", ["users.ssn"]],
  ["users: { keep: [id, ssn], city: null, skipSearch: [city] }", ["users.city"]],
  ["users: { keep: [id, ssn], city: text }", ["users.city"]],
  ["users: empty", ["users.id", "users.ssn", "users.city"]],
] as const)("only an edit that may mask more makes a base outdated: %j", ([edited, columns]) => {
  const catalog = [
    table(
      "users",
      ["id", "ssn", "city", "bio"].map((name) => column(name)),
    ),
  ];
  const rules = parseRules("users: { keep: [id, ssn], city: text, bio: null, skipSearch: [city] }", "");
  expect(findTightened(listAppliedRules(applyRules(rules, catalog).tables), parseRules(edited, ""))).toEqual(columns);
});

test.for([
  [{ copies: { days: 2 } }, "copies.rules"],
  [{ copies: { rules: "a.yaml", database: "other" } }, "is not declared"],
  [{ copies: { rules: "a.yaml" }, backups: { enabled: false } }, "are made from backups"],
] as const)("the key `copies` is validated: %j", ([keys, problem]) => {
  const config = { mode: "async", nodes: [{ name: "pg-1" }], ...keys };
  expect(() => validateSpec({ stack: "shop", config, secure: [] })).toThrow(problem);
});
