import { stackConfigPath } from "../../src/model/clusterSpec.ts";
import { shellQuote } from "../../src/util/commandLine.ts";
import { projectDir } from "../../src/util/project.ts";
import { startCluster } from "../../tests/support/cluster.ts";
import { type Benchmark, measureSeconds, lastRelease as release } from "./run.ts";

export const statusBenchmark: Benchmark = {
  title: "`status` of three healthy nodes",
  unit: "s",
  targets: [{ of: "status", over: `status of ${release}`, atMost: 1 }],
  async contestants(resources) {
    const cluster = resources.use(await startCluster("quorum"));
    await cluster.run("backup"); // the first backup would otherwise compete for the CPU
    await cluster.paste(`set -eo pipefail; mkdir ${release}
      git -C ${shellQuote(projectDir)} archive ${release} | tar -x -C ${release}
      cp ${stackConfigPath(cluster.name)} ${release}/configs; ln -s ../node_modules ${release}`);
    const statusIn = (folder: string) =>
      cluster.paste(`cd ${folder} && ${shellQuote(process.execPath)} src/cli/main.ts status --stack ${cluster.name}`);
    for (const folder of [".", release]) await statusIn(folder); // fills the compile cache
    return [
      async () => ({ status: await measureSeconds(() => statusIn(".")) }),
      async () => ({ [`status of ${release}`]: await measureSeconds(() => statusIn(release)) }),
    ];
  },
};
