import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Top } from "../../../src/health/top/readTop.ts";
import { startBrowser } from "../../support/browser.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";
import { query } from "../../support/query.ts";

/** One cluster, which starts without tuning. */
let cluster: TestCluster;

const asApplication = async (sql: string) => query(await cluster.connectionString(), sql);
const top = async (...options: string[]): Promise<Top> =>
  JSON.parse((await cluster.run("top", "--json", ...options)).stdout);
const hostile = `<img src=x onerror=alert(1)></td>\u001b[2J`;

beforeAll(async () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2", resources: { memory: "4GB", cpus: 2 } }];
  cluster = await startCluster("quorum", { nodes });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

test("without statement statistics, `top` says how to get them", async () => {
  expect((await cluster.run("top")).stdout).toContain("Set `postgres-cluster:tuning: auto`");
});

test("`tuning: auto` is previewed and applied for each node's resources, and `parameters` win", async () => {
  cluster.configure({ tuning: "auto", parameters: { random_page_cost: 2 } });
  const { stdout, stderr } = await cluster.run("preview");
  for (const line of [
    "pg-1: shared_buffers = 256MB (was 128MB)",
    "pg-2: shared_buffers = 1GB",
    "pg-2: shmSize = 512MB",
  ])
    expect(stdout + stderr).toContain(line);
  await cluster.up();
  const settings = `select current_setting('shared_buffers') buffers, current_setting('random_page_cost') as cost,
    current_setting('max_parallel_workers_per_gather') workers`;
  expect(await cluster.sql("pg-1", settings)).toEqual([{ buffers: "256MB", cost: "2", workers: "2" }]);
  expect(await cluster.sql("pg-2", settings)).toEqual([{ buffers: "1GB", cost: "2", workers: "1" }]);
});

test("slow statements are logged and ranked, without bind parameters or the cluster's own polling", async () => {
  const client = new pg.Client(await cluster.connectionString());
  await client.connect();
  await client.query("select pg_sleep(3), $1::text", ["a secret"]).finally(() => client.end());
  await cluster.run("status");
  const { stdout, stderr } = await cluster.run("logs", "--since", "1h");
  expect(stdout + stderr).toMatch(/duration: .* select pg_sleep\(3\)/);
  expect(stdout + stderr).not.toContain("a secret");
  const [busiest] = (await top()).statements!.list;
  expect(busiest).toMatchObject({ role: "app", calls: 1, query: expect.stringContaining("pg_sleep") });
  for (const node of ["pg-1", "pg-2"])
    expect(
      await cluster.sql(node, "select query from pg_stat_statements where userid = 'postgres'::regrole and calls > 10"),
    ).toEqual([]);
});

test("the bloat estimate is what a rewrite frees, and a fillfactor is not bloat", async () => {
  const rows = "as select id, repeat('x', 100) from generate_series(1, 50000) id";
  await asApplication(`create table bloated ${rows}; delete from bloated where id % 4 <> 0;
    create table sparse with (fillfactor = 50) ${rows}`);
  await asApplication("analyze bloated, sparse");
  const { largestTables, bloatedTables } = await top();
  expect(largestTables.slice(0, 2).map(({ table }) => table)).toEqual(["public.sparse", "public.bloated"]);
  expect(bloatedTables.map(({ table }) => table)).toEqual(["public.bloated"]);
  await asApplication("create table compact as table bloated");
  // Not the file's size: a bulk load extends the file by up to 64 pages at once.
  const [used] = (await asApplication("select (max(ctid)::text::point)[0] + 1 as pages from compact")) as [
    { pages: number },
  ];
  const { tableBytes, bloatBytes } = bloatedTables[0]!;
  expect(bloatBytes! / (tableBytes - used.pages * 8192)).toBeCloseTo(1, 1);
});

test("`top` shows a lock queue without joining it, and its command ends the blocker", async () => {
  const blocker = new pg.Client(await cluster.connectionString());
  blocker.on("error", () => {}); // the session is terminated below
  await blocker.connect();
  await blocker.query("begin");
  const { pid } = (await blocker.query("select pg_backend_pid() as pid from sparse limit 1")).rows[0];
  const migration = asApplication("alter table sparse add note text");
  await expect
    .poll(() => top(), { timeout: 60_000 })
    .toMatchObject({
      locks: [{ pid, state: "idle in transaction", blockedBy: [] }, { blockedBy: [pid] }],
      largestTables: expect.arrayContaining([expect.objectContaining({ table: "public.sparse" })]),
    });
  await cluster.paste(/`(npm run psql .*)`/.exec((await cluster.run("top")).stdout)![1]!);
  await migration;
  expect((await top()).locks).toEqual([]);
});

test("names and statements stay text, in a terminal and in a browser", async () => {
  await asApplication(`create table "${hostile}" as select 1 as id`);
  await asApplication(`select pg_sleep(2) /* <script>document.title = 1</script> */ from "${hostile}"`);
  const { stdout } = await cluster.run("top");
  expect(stdout).toContain("<img src=x onerror=alert(1)></td> [2J");
  expect(stdout).not.toContain("\u001b");
  const port = await freePorts();
  const serving = cluster.try("open", "--port", `${port}`);
  try {
    await expect.poll(() => fetch(`http://127.0.0.1:${port}/none`), { timeout: 60_000 }).toMatchObject({ status: 404 });
    await using browser = await startBrowser();
    const { page, errors } = await browser.newTab();
    await page.goto(`http://127.0.0.1:${port}`);
    const dom = await page.innerHTML("main");
    expect(errors).toEqual([]);
    expect(dom).toContain(`<td>public."&lt;img src=x onerror=alert(1)&gt;&lt;/td&gt; [2J"</td>`);
    expect(dom).toContain("&lt;script&gt;document.title = 1&lt;/script&gt;");
    expect(dom).not.toMatch(/<img|<script/);
  } finally {
    cluster.kill();
    await serving;
  }
});

test("the status page shows a switchover, and a stopped standby as the root cause", async () => {
  const eventually = { timeout: 120_000 };
  const before = await cluster.primary();
  await cluster.run("switchover");
  const after = await cluster.primary();
  const port = await freePorts();
  await using browser = await startBrowser();
  const { page } = await browser.newTab();
  const serving = cluster.try("open", "--port", `${port}`);
  try {
    await expect.poll(() => fetch(`http://127.0.0.1:${port}/none`), eventually).toMatchObject({ status: 404 });
    await page.goto(`http://127.0.0.1:${port}`);
    expect(await page.textContent(".primary b")).toBe(after);
    expect(await page.textContent(`.link.good[data-to=${before}]`)).toMatch(/lag [\d.]+ \w?B/);
    await page.getByText(`${after} promoted`).first().waitFor();
    await page.locator(".time-line .band.good").waitFor();
    await cluster.container(before).handle.stop();
    await page.locator(`#node-${before}`).getByText("exited").waitFor();
    expect(await page.textContent(".cause b")).toContain(before);
    await cluster.paste((await page.textContent(".cause dd code"))!);
    await expect.poll(() => page.textContent("#health"), eventually).toBe("healthy");
  } finally {
    cluster.kill();
    await serving;
  }
  await expect.poll(() => page.textContent("#health"), eventually).toBe("unknown");
});

test("a tuned node with full buffers and 60 sorting sessions is not killed for memory", async () => {
  await asApplication(
    "create table large with (fillfactor = 10) as select id, repeat('x', 700) as pad from generate_series(1, 36000) id",
  );
  await cluster.sql(await cluster.primary(), "create extension pg_prewarm", "app");
  await expect
    .poll(() => cluster.sql("pg-1", "select pg_prewarm('large')", "app"), { timeout: 60_000 })
    .toHaveLength(1);
  const url = await cluster.connectionString({ readOnly: (await cluster.primary()) !== "pg-1" });
  const pool = new pg.Pool({ connectionString: url, max: 60 });
  const clients = await Promise.all(Array.from({ length: 60 }, () => pool.connect()));
  // An open cursor keeps the memory of its sort, so all sessions hold theirs at once.
  for (const client of clients)
    await client.query(
      "begin; declare c cursor for select * from (table large limit 4000) x order by id desc; fetch c",
    );
  const greedy =
    "set work_mem = '2GB'; select count(x) from (select repeat(pad, 2), g from large, generate_series(1, 40) g order by 2 offset 0) x";
  for (const client of clients) {
    expect((await client.query("fetch c")).rowCount).toBe(1);
    client.release(true);
  }
  await pool.end();
  await expect(query(url, greedy)).rejects.toMatchObject({ code: "53200" });
});

test("parallel index builds, hash joins and vacuum fit into the derived shmSize", async () => {
  const parallel = "set min_parallel_table_scan_size = 0; set parallel_setup_cost = 0; set parallel_tuple_cost = 0";
  await asApplication("create table wide as select id, md5(id::text) from generate_series(1, 500000) id");
  const client = new pg.Client(await cluster.connectionString());
  await client.connect();
  onTestFinished(() => client.end());
  await client.query(`${parallel}; analyze wide`);
  const { rows } = await client.query("explain analyze select count(a.id + b.id) from wide a join wide b using (md5)");
  expect(JSON.stringify(rows)).toContain("Parallel Hash");
  await client.query("create index on wide (id); create index on wide (md5); delete from wide where id % 2 = 0");
  await client.query("vacuum (parallel 2) wide");
  await client.query("drop table wide");
});

test("a tuned cluster's backup is restored, and tuning can be turned off again", async () => {
  await asApplication("drop table large");
  await cluster.run("backup");
  cluster.configure({ tuning: "none" });
  await cluster.up();
  for (const node of ["pg-1", "pg-2"])
    expect(await cluster.sql(node, "show shared_buffers")).toEqual([{ shared_buffers: "128MB" }]);
  expect((await top()).statements).toBeNull();
});
