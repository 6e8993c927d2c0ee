import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parseDocument } from "yaml";
import { engineAt } from "../../../src/docker/engine.ts";
import { serverOf } from "../../../src/features/copies/copies.ts";
import { createCopy } from "../../../src/features/copies/createCopy.ts";
import { openStore } from "../../../src/features/copies/store.ts";
import { projectDir } from "../../../src/util/project.ts";
import { dayMs } from "../../../src/util/units.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { mountDisk } from "../../support/disk.ts";
import { query } from "../../support/query.ts";

/** One cluster with planted.sql, whose copies are on a small disk of their own. The tests build on each other. */
const resources = new AsyncDisposableStack();
const disk = resources.use(mountDisk("ext4", 1.5e9));
let cluster: TestCluster;
let rules: string;
let url: string;

const writeRules = (text: string) => writeFileSync(join(cluster.directory, "configs/copies.yaml"), text);
const copy = async (...args: readonly string[]) => (await cluster.run("copy", ...args)).stdout.trim();
const plan = () => ({ ...cluster.plan, copies: cluster.plan.copies! });
const server = (name: string) => serverOf(plan(), name);
const listed = async () => JSON.parse(await copy("--json"));
const store = () => join(disk.path, `${cluster.name}-copies`);
const folders = () => readdirSync(store()).flatMap((name) => /^(.*)-\w{8}$/.exec(name)?.[1] ?? []);

async function refusal(...args: readonly string[]): Promise<string> {
  const { exitCode, stderr } = await cluster.try("copy", ...args);
  expect(exitCode).toBe(1);
  expect(stderr).not.toMatch(/zebra|\n +at /i);
  return stderr;
}

beforeAll(async () => {
  cluster = resources.use(
    await startCluster("async", {
      nodes: [{ name: "pg-1" }],
      databases: [{ name: "app", extensions: ["pg_cron"] }],
      copies: { rules: "copies.yaml", folder: disk.path, max: 2 },
    }),
  );
  const planted = readFileSync(join(import.meta.dirname, "planted.sql"), "utf8");
  await cluster.container("pg-1").run(["psql", "-v", "ON_ERROR_STOP=1", "app"], planted);
});
afterAll(() => resources.disposeAsync());

test("before the first refresh, each command says what to do next", async () => {
  expect(await refusal("--refresh")).toContain("--rules");
  expect(await refusal("pr-1")).toContain("has no masked base of app");
  expect((await cluster.run("status")).stdout).toContain("there is no masked base");
  expect(await refusal("../x")).toContain("lower-case letters");
  expect(await refusal("pr-1", "--try", "true", "--image", "")).toContain("must not be empty");
});

test("mistakes that need no database are reported before the restore", async () => {
  writeRules("users: { phone: phoen }\naudits: all");
  const output = await refusal("--refresh");
  expect(output).toMatch(
    /audits: "all" is not a rule for a table.*\n.*users.phone: "phoen" is not a rule; did you mean phone/,
  );
  expect(output).not.toContain("Restoring");
});

test("all other mistakes in the rules are reported at once, before anything is loaded", async () => {
  writeRules(`users:
  keep: [id, created_at, words, nmae]
  email: hash
  name: { sql: "repeat('x', 41)" }
  code: email
  token: { sql: "'00000000-0000-0000-0000-000000000000'" }
  tier: name
  tags: null
  phone: null
  manager: { sql: "phone::int" }
  greeting: text
logins: { keep: [tenant], email: email }
sessions: { email: { sql: "pg_read_file('/etc/passwd')" } }
events: { keep: [id], day: { sql: "no_such_function()" } }
user: keep
schema_migrations: { version: text }
`);
  const output = await refusal("--refresh");
  for (const mistake of [
    "users.nmae: there is no such column; did you mean name?",
    "users.words: a tsvector has the words",
    "users.email: check_violation of address_check. Use scramble",
    "users.name: string_data_right_truncation. The result is too long",
    "users.code: the mask email has 28 characters, but the column takes 8",
    "users.token: unique_violation of users_token_key",
    "users.tier: the mask name is for text",
    "users.tags: the rule is null, but the column is `not null`",
    "users.manager: invalid_text_representation",
    "users.greeting: the column is generated",
    "logins.id: the column has no rule, but cannot be left out",
    "logins.email: breaks the foreign key logins_email_fkey, because users.email has another rule",
    "schema_migrations.version: values of the mask text may collide in a unique index",
    "sessions.email: insufficient_privilege",
    "events.day: function no_such_function() does not exist",
    "user: there is no such table; did you mean users?",
  ])
    expect(output).toContain(mistake);
  expect(output).toContain("has 16 mistakes");
  expect(output).not.toContain("Loading");
  expect(folders()).toEqual([]);
});

test("the drafted rules keep what the file has, and give a base", async () => {
  writeRules('# Ours.\npublic.users: { code: { sql: "id" } }\naudits: empty\nno_columns: keep\n');
  await copy("--rules");
  expect(await copy("--rules")).toContain("No column lacks a rule");
  rules = readFileSync(join(cluster.directory, "configs/copies.yaml"), "utf8");
  expect(rules).toMatch(/# Ours.*audits: empty.*schema_migrations: keep/s);
  // These two have no rule from here on.
  rules = rules.replace(/^ {2}reason: .*\n/m, "").replace(/^job_runs:\n.*\n/m, "");
  rules = rules.replace('details: "null"', "details: keep").replace('ids: "null"', "ids: keep");
  writeRules(rules);
  const { stderr } = await cluster.run("copy", "--refresh");
  expect(stderr).toContain("Not copied, for lack of a rule: job_runs, Billing.closed_accounts.reason");
  expect((await cluster.run("status")).stdout).toMatch(/copies: the masked base has the data of \d+ \w+ ago/);
  url = await copy("pr-1");
  expect(await copy("pr-1")).toBe(url);
});

test("no original is in any file of the base, of a copy, or in the dump", async () => {
  const search = (folder: string) => `grep -rlia zebra ${folder} || [ $? = 1 ]`;
  const inProduction = await cluster.shell("pg-1", search("/var/lib/postgresql/data"));
  expect(inProduction).toMatch(/pg_wal.*/);
  expect(inProduction.match(/\/base\//g)!.length).toBeGreaterThan(10);
  expect(await cluster.paste(search(store()))).toBe("");
  // Compression would hide a text from grep.
  const inCatalog =
    "select from pg_statistic s where s::text ~* 'zebra' union all select from pg_statistic_ext_data d where stxdmcv::bytea::text ~ '7a65627261'";
  expect(await cluster.sql("pg-1", inCatalog, "app")).not.toEqual([]);
  expect(await server("pr-1").run(["psql", "-At", "app", "-c", `select count(*) from (${inCatalog}) hits`])).toBe(
    "0\n",
  );
  await copy("--dump", "masked.dump");
  const dumped = await cluster.paste(`docker exec -i ${cluster.name}-pg-1 pg_restore -f - < masked.dump`);
  expect(dumped).toMatch(/COPY public.users .*\n1\t\w{16}@example.com/);
  expect(dumped).not.toMatch(/zebra/i);
  const { password } = new URL(await cluster.connectionString());
  const secrets = `-e ${password} -e 'SCRAM-SHA-256$4096'`;
  expect(await cluster.paste(`grep -rlaF ${secrets} ${store()}/base/ || [ $? = 1 ]`)).toBe("");
  expect(folders()).toEqual(["base", "copy-pr-1"]);
});

test("joins, constraints, sequences and derived data hold in a copy", async () => {
  const [counts] = await query(
    url,
    `select (select count(*) from users join logins using (email) where users.id = logins.id)::int as logins,
      (select count(*) from users join sessions on sessions.email = users.email::text)::int as sessions,
      (select count(*) from users join directory using (name, email) where greeting = 'Dear ' || name)::int as directory,
      (select count(*) from initials)::int as initials, (select count(ids) from events)::int as events,
      (select count(*) from "Billing".accounts)::int as accounts, (select count(reason) from "Billing".closed_accounts)::int as reasons,
      (select count(*) from audits)::int as audits, (select count(*) from no_columns)::int as no_columns`,
  );
  expect(counts).toEqual({
    logins: 2000,
    sessions: 100,
    directory: 2000,
    initials: 2000,
    events: 120,
    accounts: 2,
    reasons: 0,
    audits: 0,
    no_columns: 1,
  });
  // Replayed WAL puts a sequence up to 32 values ahead.
  const insert = "insert into users (email, name) values ('a@b', 'A') returning id between 2001 and 2033 as continues";
  expect(await query(url, insert)).toEqual([{ continues: true }]);
  await expect(query(url, "insert into logins values (1, 0, 'nobody@b')")).rejects.toThrow("foreign key");
});

test("a copy has no network, no job, no subscription and no foreign server, and admits only its own password", async () => {
  expect(await server("pr-1").run(["ls", "/sys/class/net"])).not.toMatch(/eth/);
  expect((await server("pr-1").inspect())!.HostConfig.Memory).toBe(2 ** 30);
  const leftovers = `select (select count(*) from cron.job) + (select count(*) from pg_subscription) + (select count(*) from pg_user_mapping)
    + (select count(*) from pg_stat_activity where backend_type ~ 'cron|logical') + (select count(*) from pg_largeobject)`;
  expect(await server("pr-1").run(["psql", "-At", "app", "-c", leftovers])).toBe("0\n");
  await expect(query(url, "table remote_users")).rejects.toThrow("has no handler");
  await expect(query(url, "select pg_read_file('../password')")).rejects.toThrow("permission denied");
  const { password } = new URL(await cluster.connectionString());
  await expect(query(url.replace(/:\w+@/, `:${password}@`), "select")).rejects.toThrow(
    "password authentication failed",
  );
  await expect(query(url.replace("//app:", "//postgres:"), "select")).rejects.toThrow("no pg_hba.conf entry");
  await expect(query(url.replace("verify-full", "disable").replace(/&sslrootcert.*/, ""), "select")).rejects.toThrow(
    "no encryption",
  );
});

test("an original in kept JSON, text or the schema refuses the base, and the former base stays", async () => {
  const { base } = await listed();
  await cluster.sql(
    "pg-1",
    `update logins set details = '{"note": "from\\nZEBRA7@corp.test"}' where id = 5;
     insert into schema_migrations select '{"by": "Zebra M\\u00fcller' || n || '"}' from generate_series(1, 40) n;
     update logins set details = jsonb_build_object('to', 'sent\nto ' || email) where id between 100 and 140;
     comment on table users is '${Array.from({ length: 40 }, (_, index) => `zebra${index + 1}@corp.test`).join(" ")}'`,
    "app",
  );
  const output = await refusal("--refresh");
  expect(output).toMatch(/logins.details has a value of \w+.email/);
  expect(output).toContain("schema_migrations.version has a value of users.name");
  expect(output).toMatch(/the schema has a value of \w+.email/);
  expect((await listed()).base).toEqual(base);
  expect(folders()).toEqual(["base", "copy-pr-1"]);
  await cluster.sql("pg-1", "update logins set details = null; comment on table users is null", "app");
});

test("a refresh that is killed leaves nothing, and of two at once one is refused", async () => {
  const document = parseDocument(rules);
  document.setIn(["public.users", "skipSearch"], ["name", 'Odd "name"']);
  writeRules(document.toString());
  const holder = await openStore(plan());
  await holder.call("claim_refresh");
  expect(await refusal("--refresh")).toContain("Another refresh");
  await holder[Symbol.asyncDispose]();
  await cluster.disturb("Copying the schema", (group) => process.kill(-group, "SIGKILL"), "copy", "--refresh");
  await expect.poll(() => listed().then(folders), { timeout: 60_000 }).toEqual(["base", "copy-pr-1"]);
  const { base } = await listed();
  await copy("--refresh");
  expect((await listed()).base.dataTime).toBeGreaterThan(base.dataTime);
  expect(folders()).toEqual(["base", "copy-pr-1"]);
  expect(await query(url, "select from users where id > 2000")).toHaveLength(1);
});

test("`up` and `preview` leave copies alone, and `copies.max` limits them", async () => {
  cluster.configure({ parameters: { work_mem: "8MB" } });
  await cluster.up();
  await copy("pr-2");
  expect(await refusal("pr-3")).toContain("allows no more than pr-1, pr-2");
  expect(await copy("pr-2", "--delete")).toContain("Deleted");
  expect(await copy("pr-2", "--delete")).toContain("There is no copy");
  expect(folders()).toEqual(["base", "copy-pr-1"]);
});

test("a copy expires without any command", async () => {
  // This process looks for the rules in its own checkout.
  const rules = relative(join(projectDir, "configs"), join(cluster.directory, "configs/copies.yaml"));
  await createCopy({ ...plan(), copies: { ...plan().copies, rules, days: 15_000 / dayMs } }, "brief");
  const containers = () => engineAt().listContainers({ all: true, filters: { name: [`${cluster.name}-copy-brief`] } });
  await expect.poll(containers, { timeout: 60_000 }).toEqual([]);
  expect(await cluster.paste(`ls -A ${store()}/copy-brief-*`)).toBe("");
});

test("a migration that would fill the disk loses its copy instead", async () => {
  const image = (await cluster.container("backup").inspect())!.Config.Image;
  const fill = `psql -c "create table filler as select repeat('x', 1000) from (select generate_series(1, 3000000)) n"`;
  const { exitCode, stdout } = await cluster.try("copy", "pr-2", "--image", image, "--try", fill);
  expect([exitCode, stdout]).toEqual([1, expect.stringContaining("less than 15 % of its disk is free")]);
  await expect.poll(() => listed().then(folders), { timeout: 60_000 }).not.toContain("copy-pr-2");
  await cluster.paste(
    `fallocate -l $(( $(df -B1 --output=avail ${disk.path} | tail -1) - 230000000 )) ${disk.path}/ballast`,
  );
  expect(await refusal("pr-2")).toContain("not enough disk space");
  expect(await refusal("--refresh")).toMatch(/disk space/);
  await cluster.paste(`rm ${disk.path}/ballast`);
  await copy("pr-2");
});

test("a base needs no masked column", async () => {
  writeRules("");
  await copy("--refresh");
  expect(await query(await copy("pr-1", "--delete").then(() => copy("pr-1")), "table users")).toEqual([]);
});

test("`destroy` deletes the copies and the base", async () => {
  await cluster.run("destroy", "--yes");
  expect(await server("pr-2").inspect()).toBeUndefined();
  expect(readdirSync(disk.path)).toEqual(["lost+found"]);
});
