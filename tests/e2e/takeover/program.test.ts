import { expect, test } from "vitest";
import { checkOut } from "../../support/checkOut.ts";
import { TestCluster } from "../../support/cluster.ts";
import { writeProgram } from "../../support/program.ts";

test("a program of e3b3fbd4 with `hosts` keeps its resources, also when its values become outputs", async () => {
  await using cluster = await TestCluster.create({ mode: "quorum" });
  const up = () => cluster.pulumi("up", "--yes", "--skip-preview");
  checkOut(cluster, "e3b3fbd4");
  writeProgram(cluster, "plain values");
  await up();
  checkOut(cluster);
  writeProgram(cluster, "plain values");
  const replaced = [...(await up()).matchAll(/:(\w+) \S+ replaced/g)].map(([, type]) => type);
  // The image and the certificate's lifetime have changed.
  expect(new Set(replaced)).toEqual(new Set(["Container", "LocallySignedCert"]));
  writeProgram(cluster, "outputs");
  await cluster.pulumi("preview", "--expect-no-changes");
});
