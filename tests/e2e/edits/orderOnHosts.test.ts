import { expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import { EditedCluster } from "./chains/editedCluster.ts";

test("no commit is lost when the primary, or every node, gets other ports between the hosts", async () => {
  const nodes = [
    { name: "x", host: "h1" },
    { name: "y", host: "h1" },
    { name: "z", host: "h2" },
  ];
  const keys = { mode: "async", port: 5440, nodes, backups: { enabled: false } };
  await using site = await ClusterOnHosts.start(3, 3, keys);
  const { cluster } = site;
  const edited = await EditedCluster.of(cluster, { ...keys, hosts: cluster.spec.hosts });
  await cluster.run("switchover", "--to", "y");

  // Without x, y is the first node of its host.
  for (const edit of [{ nodes: nodes.slice(1) }, { internalPorts: 7500 }]) {
    const faults = await edited.edit({ file: { ...edited.file, ...edit }, by: "pulumi" });
    expect([faults, edited.outcomes], edited.output).toEqual([[], ["applied"]]);
    expect(await cluster.primary()).toBe("z");
  }

  // The last node with the data cannot move, but another one can.
  for (const [moved, outcome] of [
    [[{ name: "z", host: "h1" }], "refused"],
    [
      [
        { name: "y", host: "h1" },
        { name: "z", host: "h3" },
      ],
      "applied",
    ],
  ]) {
    const faults = await edited.edit({ file: { ...edited.file, nodes: moved }, by: "pulumi" });
    expect([faults, edited.outcomes], edited.output).toEqual([[], [outcome]]);
  }
});
