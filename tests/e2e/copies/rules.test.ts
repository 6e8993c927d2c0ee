import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";

/** One cluster, first with shapes.sql and then also with failures.sql. The tests build on each other. */
let cluster: TestCluster;

const rulesFile = () => join(cluster.directory, "configs/copies.yaml");
const copy = async (...args: readonly string[]) => (await cluster.run("copy", ...args)).stdout.trim();
const load = async (file: string) =>
  query(await cluster.connectionString(), readFileSync(join(import.meta.dirname, file), "utf8"));

async function refusal(...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await cluster.try("copy", ...args);
  expect(stdout + stderr).not.toMatch(/zebra|\n +at /i);
  expect(exitCode, stderr).toBe(1);
  return stderr;
}

function refreshFailure(rules: readonly string[]): Promise<string> {
  writeFileSync(rulesFile(), rules.join("\n"));
  return refusal("--refresh");
}

/** `value` is kept, so only PostgreSQL's error, or the search, stands between it and the output. */
const computing = (table: string, sql: string) => `${table}: { keep: [id, value], result: { sql: "${sql}" } }`;

beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], copies: { rules: "copies.yaml" } });
  await load("shapes.sql");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("another program's volume of the same name is left alone", async () => {
  const volume = `${cluster.name}-copies`;
  await cluster.paste(`docker volume create ${volume}`);
  const { exitCode, stderr } = await cluster.try("copy");
  await cluster.paste(`docker volume rm ${volume}`);
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("another program has created that volume")]);
});

test("drafted rules fit short keys, checks and partitions at the first refresh, and keep nothing personal", async () => {
  await copy("--rules");
  await copy("--refresh");
  const url = await copy("old");
  const everything = `select concat((select array_agg(c) from customers c), (select array_agg(m) from migrations m),
    (select array_agg(s) from sessions s)) as text`;
  const [session] = await query(await cluster.connectionString(), "select id, api_key from sessions limit 1");
  const originals = [
    "zebra",
    "1980-01-01",
    ",123456\\)",
    ",x,t,",
    "7000000017",
    "4930000017",
    ...Object.values(session!),
  ];
  expect(JSON.stringify(await query(url, everything))).not.toMatch(new RegExp(originals.join("|"), "i"));
  const joined = "select from payments_south join customers using (customer_id) join countries on code = country";
  expect(await query(url, joined)).toHaveLength(50);
});

test("after an edit that masks more, the base gives no copy and no dump, and `status` names the old copy", async () => {
  const rules = readFileSync(rulesFile(), "utf8");
  writeFileSync(rulesFile(), `# Reviewed.\n${rules}`);
  await copy("second");
  await copy("second", "--delete");
  expect((await cluster.run("status")).stdout).not.toContain("now mask");
  writeFileSync(
    rulesFile(),
    rules.replace(", payment_date", "").replace("payments:", "payments:\n  payment_date: null"),
  );
  for (const args of [["second"], ["--dump", "masked.dump"], ["old", "--try", "true"]])
    expect(await refusal(...args)).toMatch(/now masks more of payments.payment_date. First: .* --refresh/);
  expect((await cluster.run("status")).stdout).toMatch(/new copies are refused.*the copy old may have data/s);
  await copy("--refresh");
  await copy("second");
  const { stdout } = await cluster.run("status");
  expect(stdout).toContain("the copy old may have data that the rules now mask");
  expect(stdout).not.toMatch(/refused|the copy second/);
});

const people = (search: string) => `people: { id: keep, email: email, full_name: name, search: { ${search} } }`;

test("a rule that copies words of a masked column is refused, and the remedy gives a search of the masked names", async () => {
  await load("failures.sql");
  expect(await refreshFailure([people(`sql: "to_tsvector('simple', full_name)"`)])).toContain(
    "people.search: the rule copies words of the masked column full_name. Use { fromMasked",
  );
  writeFileSync(
    rulesFile(),
    [people(`fromMasked: "to_tsvector('simple', full_name)"`), computing("viewed", "value")].join("\n"),
  );
  const { stdout, stderr } = await cluster.run("copy", "--refresh");
  expect(stdout + stderr).not.toMatch(/zebra/i);
  expect(stderr).toContain("REFRESH MATERIALIZED VIEW public.numbers: invalid_text_representation");
  const matches = "select from people where search @@ plainto_tsquery('simple', full_name) and search::text !~ 'zebra'";
  expect(await query(await copy("search"), matches)).toHaveLength(1500);
});

test("rules and constraints that fail during the load are all named, without a value", async () => {
  const output = await refreshFailure([
    computing("bad_json", "value::jsonb"),
    computing("raising", "refuse(value)"),
    ...["too_long", "checked", "checked_by_function"].map((table) => computing(table, "value")),
    computing("required", "case when value is null then '' end"),
  ]);
  for (const failure of [
    "bad_json.result: the rule fails with invalid_text_representation",
    "raising.result: the rule fails with an SQLSTATE that a function has defined",
    "too_long.result: string_data_right_truncation",
    "checked: check_violation of short",
    "checked_by_function: an SQLSTATE that a function has defined",
    "required.result: not_null_violation",
  ])
    expect(output).toContain(failure);
});

test("indexes and foreign keys that fail are all named, without a value", async () => {
  const output = await refreshFailure([
    ...["duplicates", "excluded", "indexed"].map((table) => computing(table, "value")),
    `people: { id: keep, email: { sql: "'user' || id || '@example.com'" } }`,
    "invites: keep",
  ]);
  const failures = output.split("cannot be loaded:\n")[1]!.split("\n").slice(0, -2);
  expect(failures.toSorted()).toEqual([
    expect.stringMatching(/excluded ADD CONSTRAINT no_twins .*: exclusion_violation/),
    expect.stringMatching(/invites ADD CONSTRAINT invited .*: foreign_key_violation. Give the columns/),
    expect.stringMatching(/INDEX indexed_number .*: invalid_text_representation/),
    expect.stringMatching(/UNIQUE INDEX duplicates_result .*: unique_violation/),
  ]);
});

test("a rule that fails on the first rows, and statistics that fail, print no value", async () => {
  expect(await refreshFailure([people(`sql: "refuse(email)"`)])).toContain("people.search: an SQLSTATE that");
  expect(await refreshFailure([computing("analyzed", "value")])).toContain("ANALYZE failed");
});
