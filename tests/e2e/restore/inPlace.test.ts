import { expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { type Attempt, runClients } from "../../../src/operations/drill/clients.ts";
import { withConnection } from "../../../src/postgres/connections.ts";
import { startCluster } from "../../support/cluster.ts";
import { two } from "../../support/nodes.ts";
import { until } from "../../support/until.ts";

/** `restore --in-place` can be undone, and interrupted. */

test("a cluster is restored to an earlier time, then to a later one, and then to another timeline", async () => {
  await using cluster = await startCluster("async", two);
  await cluster.run("backup");
  const write = async (row: string) => {
    await cluster.sql(await cluster.primary(), `insert into t values ('${row}')`, "app");
    const [moment] = await cluster.sql<{ now: string }>(
      await cluster.primary(),
      "select clock_timestamp()::text as now",
    );
    await cluster.sql(await cluster.primary(), "select pg_sleep(0.1)");
    return moment!.now;
  };
  await cluster.sql(await cluster.primary(), "create table t (row text)", "app");
  const [a, b] = [await write("a"), await write("b")];
  await cluster.sql(await cluster.primary(), "select pg_create_restore_point('after b')");
  await write("lost");
  const readRows = async () => {
    const rows = await cluster.sql<{ row: string }>(await cluster.primary(), "select row from t order by 1", "app");
    return rows.map(({ row }) => row);
  };
  const restoreTo = async (moment: string) => {
    await cluster.run("restore", "--in-place", "--yes", "--to", moment);
    return readRows();
  };
  expect(await restoreTo(a)).toEqual(["a"]);
  const c = await write("c");
  await write("lost");
  // `up` refuses a pending edit only after the data was replaced.
  cluster.configure({ resources: { memory: "512MB" }, parameters: { shared_buffers: "1GB" } });
  const { exitCode, stderr } = await cluster.try("restore", "--in-place", "--yes", "--to", b);
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("The restored data is in place")]);
  expect(stderr).not.toContain("Nothing was changed");
  cluster.configure({ resources: undefined, parameters: undefined });
  await cluster.paste(/finish the restore: (.+)/.exec(stderr)![1]!);
  expect(await readRows()).toEqual(["a", "b"]);
  expect(await restoreTo(c)).toEqual(["a", "c"]);
  // Backups that came later, or belong to another timeline, do not interfere.
  await cluster.run("backup");
  expect(await restoreTo("after b")).toEqual(["a", "b"]);
  await cluster.run("restore", "--as", `${cluster.name}-newest`);
  const newest = new Container(`${cluster.name}-newest-pg-1`);
  const { rows } = await withConnection(newest, (client) => client.query("select row from public.t order by 1"), "app");
  expect(rows).toEqual([{ row: "a" }, { row: "b" }]);
});

test("clients write during an in-place restore: acknowledged commits stay restorable, also if the restore is interrupted", async () => {
  await using cluster = await startCluster("async", two);
  await cluster.sql(
    await cluster.primary(),
    "create table t (id bigint primary key); alter table t owner to app",
    "app",
  );
  await cluster.run("backup");
  const acknowledged: { readonly id: number; readonly at: number }[] = [];
  const ended = new AbortController();
  const work = {
    connectionString: await cluster.connectionString(),
    applicationName: "writer",
    clients: 2,
    rate: 200,
    query: (id: number) => ({ text: "insert into t values ($1)", values: [id] }),
    done: ({ number, outcome }: Attempt) => {
      if (outcome === "acknowledged") acknowledged.push({ id: number, at: Date.now() });
    },
    errors: {},
  };
  const writing = runClients(work, ended.signal);
  const enough = () => Promise.resolve(acknowledged.length > 500 || undefined);
  await until(enough, { timeout: 30_000, onTimeout: () => new Error("too few writes are acknowledged") });
  const early = await cluster.interrupt("restoring the files", "restore", "--in-place", "--yes");
  expect([early.exitCode, early.stderr]).toEqual([130, expect.stringContaining("Nothing was changed")]);
  expect(await cluster.shell("pg-1", "ls /var/lib/postgresql")).not.toMatch(/restored/);
  const late = await cluster.interrupt("Stopping the cluster", "restore", "--in-place", "--yes");
  expect([late.exitCode, late.stderr]).toEqual([130, expect.stringContaining("npm run up")]);
  const last = acknowledged.at(-1)!.at;
  await cluster.up();
  ended.abort();
  await writing;
  // A recovery to a time ends with the first commit after it.
  const moment = last - 100;
  await cluster.run("restore", "--as", `${cluster.name}-forward`, "--to", new Date(moment).toISOString());
  const forward = new Container(`${cluster.name}-forward-pg-1`);
  const { rows } = await withConnection(forward, (client) => client.query("select id::int from public.t"), "app");
  const present = new Set(rows.map(({ id }) => id));
  expect(acknowledged.filter(({ id, at }) => at <= moment && !present.has(id))).toEqual([]);
});
