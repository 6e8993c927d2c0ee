import { runDrill } from "../../src/operations/drill/drill.ts";
import { checkOut } from "../../tests/support/checkOut.ts";
import { TestCluster } from "../../tests/support/cluster.ts";
import { ClusterOnHosts } from "../../tests/support/clusterOnHosts.ts";
import { measureHostLoss } from "./hosts.ts";
import { type Benchmark, lastRelease, type Run } from "./run.ts";

const config = { mode: "quorum" };
const scenarios = ["kill", "switchover"] as const;
const labelOf = (fault: string, revision?: string) => (revision ? `${fault}, ${revision}` : fault);
const targetOf = (of: string) => ({ of, over: labelOf(of, lastRelease), atMost: 1.1 });

export const releaseBenchmark: Benchmark = {
  title: "this code and the last release: longest gap in acknowledged writes",
  unit: "s",
  targets: scenarios.map(targetOf),
  async contestants(resources) {
    const start = async (revision?: string): Promise<readonly Run[]> => {
      const cluster = resources.use(await TestCluster.create(config));
      if (revision) checkOut(cluster, revision);
      await cluster.up();
      const url = await cluster.connectionString();
      return scenarios.map((scenario) => async () => {
        const options = { scenario, clients: 8, rate: 500 };
        const result = await runDrill(cluster.plan, url, options, () => {}, new AbortController().signal);
        if (!result.ok) throw new Error(JSON.stringify(result, null, 2));
        return { [labelOf(scenario, revision)]: result.account.longestGap.milliseconds / 1000 };
      });
    };
    const [ours, released] = await Promise.all([start(), start(lastRelease)]);
    return ours.flatMap((run, index) => [run, released[index]!]);
  },
};

export const releaseHostBenchmark: Benchmark = {
  title: "the same when the primary's host loses power",
  unit: "s",
  targets: [targetOf("host loss")],
  contestants: (resources) =>
    Promise.all(
      [undefined, lastRelease].map(async (revision) => {
        const cluster = resources.use(await ClusterOnHosts.start(3, 3, config, [], revision));
        return async () => ({ [labelOf("host loss", revision)]: await measureHostLoss(cluster) });
      }),
    ),
};
