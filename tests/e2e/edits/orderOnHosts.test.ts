import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { containerPlanOf } from "../../../src/model/clusterPlan.ts";
import { labels } from "../../../src/model/labels.ts";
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

test("both repositories move to other hosts, where their volumes have the stack's labels", async () => {
  let folder = "";
  const backupsOn = (host: string, second: string) => ({ backups: { host, second: { host: second, folder } } });
  await using site = await ClusterOnHosts.start(3, 1, async (_, cluster) => {
    folder = mkdtempSync(join(cluster.directory, "second-"));
    cluster.configure({ mode: "async", ...backupsOn("h2", "h3") });
  });
  const { cluster } = site;
  cluster.configure(backupsOn("h3", "h2"));
  await cluster.pulumi("up", "--yes", "--skip-preview");
  for (const name of ["backup", "backup-second"]) {
    const container = cluster.container(name);
    expect((await container.inspect())?.State.Running, name).toBe(true);
    const volume = container.engine.getVolume(containerPlanOf(cluster.plan, name).volumeMount!.volume);
    expect((await volume.inspect()).Labels, name).toMatchObject({ [labels.stack]: cluster.name });
  }
});
