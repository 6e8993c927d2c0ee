import { checkOut } from "../../tests/support/checkOut.ts";
import { TestCluster } from "../../tests/support/cluster.ts";
import { writeProgram } from "../../tests/support/program.ts";
import { type Benchmark, measureSeconds } from "./run.ts";

/** The last commit whose component took no outputs. */
const beforeInputs = "fd2dc65a";

const measure = (kind: "plain values" | "outputs", revision?: string) => async () => {
  await using cluster = await TestCluster.create({ mode: "quorum" });
  if (revision) checkOut(cluster, revision);
  writeProgram(cluster, kind);
  await cluster.pulumi("preview");
  return { [revision ?? kind]: await measureSeconds(() => cluster.pulumi("up", "--yes", "--skip-preview")) };
};

export const inputsBenchmark: Benchmark = {
  title: "the first `pulumi up` of a program with `hosts`",
  unit: "s",
  targets: [
    { of: "plain values", over: beforeInputs, atMost: 1 },
    { of: "outputs", over: "plain values", atMost: 1.1 },
  ],
  contestants: async () => [measure("plain values", beforeInputs), measure("plain values"), measure("outputs")],
};
