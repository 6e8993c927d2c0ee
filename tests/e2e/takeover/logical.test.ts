import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { checkOut, useOwnPlugins } from "../../support/checkOut.ts";
import { TestCluster } from "../../support/cluster.ts";

/** Clusters in mode logical that released versions have created are taken over by one `up`. */

const count = async (cluster: TestCluster, node: string) =>
  (await cluster.sql<{ count: number }>(node, "select count(*)::int from t", "app"))[0]!.count;

test.each(["b5db8c5b", "0ca4dfa1", "eaf26dc", "e68f6ca"])(
  "%s, in mode logical: subscribers keep replicating without a new copy",
  async (revision) => {
    const tables = [{ name: "public.t", columns: ["id"] }];
    const publications = [{ name: "all", tables }];
    await using cluster = await TestCluster.create({ mode: "async" });
    using _ = useOwnPlugins(cluster);
    const { port, readOnlyPort } = cluster.plan;
    const subscriber = { name: "pg-2", port: readOnlyPort };
    const ofFormat = {
      eaf26dc: { nodes: [{ name: "pg-1" }, subscriber], publisher: "pg-1", port, readOnlyPort: port - 9_000 },
      e68f6ca: { nodes: [{ name: "pg-1", port }, subscriber], primary: "pg-1", port: undefined },
    };
    cluster.configure({
      mode: "logical",
      schema: ["schema/t.sql"],
      publications,
      ...ofFormat[revision === "e68f6ca" ? revision : "eaf26dc"],
    });
    writeFileSync(join(cluster.directory, "configs/schema/t.sql"), "create table t (id int primary key, note text);");
    checkOut(cluster, revision);
    await cluster.up();
    await cluster.sql("pg-1", "insert into t select generate_series(1, 1000)", "app");
    await expect.poll(() => count(cluster, "pg-2"), { timeout: 20_000 }).toBe(1000);
    const rows = () => cluster.sql("pg-2", "select xmin::text, ctid::text from t where id <= 1000 order by id", "app");
    const written = await rows();

    checkOut(cluster);
    await cluster.up();
    await cluster.sql("pg-1", "insert into t values (1001)", "app");
    await expect.poll(() => count(cluster, "pg-2"), { timeout: 20_000 }).toBe(1001);
    expect(await rows()).toEqual(written);
    const definers = "select proname, proowner::regrole from pg_proc where prosecdef order by 1";
    const expected = ["run_step", "send_change", "send_truncate"].map((proname) => ({ proname, proowner: "postgres" }));
    for (const node of ["pg-1", "pg-2"]) expect(await cluster.sql(node, definers, "app")).toEqual(expected);
  },
);
