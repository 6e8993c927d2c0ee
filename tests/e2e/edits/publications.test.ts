import { expect, test } from "vitest";
import { freePorts, TestCluster } from "../../support/cluster.ts";
import type { Mapping } from "../../support/edits/paths.ts";
import { EditedCluster } from "./chains/editedCluster.ts";
import { writeSchemaFiles } from "./chains/firstFile.ts";

test("a publication is renamed and split while clients write, and a new subscriber's cost is announced", async () => {
  const tables = ["public.written", "public.other"];
  const nodes = [{ name: "n1" }, { name: "n2", port: await freePorts() }];
  const file = {
    mode: "logical",
    port: await freePorts(),
    nodes,
    publisher: "n1",
    schema: ["schema/tables.sql"],
    publications: [{ name: "p1", tables }],
  };
  await using cluster = await TestCluster.create(file);
  writeSchemaFiles(cluster);
  await cluster.up();
  const edited = await EditedCluster.of(cluster, file);
  const apply = async (keys: Mapping) =>
    expect(await edited.edit({ file: { ...edited.file, ...keys }, by: "pulumi" }), edited.output).toEqual([]);

  await apply({ publications: [{ name: "p2", tables }] });
  expect(edited.output).not.toContain("copying");
  const names = "select pubname from pg_publication where pubname <> 'postgres_cluster'";
  expect(await cluster.sql("n1", names, "app")).toEqual([{ pubname: "p2" }]);

  await apply({
    publications: [
      { name: "p2", tables: ["public.other"] },
      { name: "p3", tables: ["public.written"] },
    ],
    nodes: [...nodes, { name: "n3", port: await freePorts() }],
  });
  expect(edited.output).toMatch(/the proxy is replaced.*\n +proxy: container changed: ports/);

  // A table that is no longer published keeps its rows, which `up` never deletes.
  const { publications } = edited.file;
  await apply({ nodes, publications: [{ name: "p2", tables: ["public.other"] }] });
  // Nor does it delete the backups of a removed subscriber, for a new one of that name.
  await cluster.removeVolume("n3-data");
  await apply({ publications, nodes: [...nodes, { name: "n3", port: await freePorts() }] });
  expect(edited.output).toMatch(/the backups of an earlier n3.*public.written must be copied/s);
  expect(edited.outcomes.at(-1)).toBe("applied");
});
