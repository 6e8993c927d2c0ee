import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Mode } from "../../../../src/model/clusterSpec.ts";
import { checkOut } from "../../../support/checkOut.ts";
import { freePorts, TestCluster } from "../../../support/cluster.ts";
import { ClusterOnHosts } from "../../../support/clusterOnHosts.ts";
import { EditGenerator } from "../../../support/edits/generator.ts";
import type { Mapping } from "../../../support/edits/paths.ts";
import type { Random } from "../../../support/edits/random.ts";
import { folderNames, schemaFiles } from "../../../support/edits/values.ts";
import type { Hosts } from "../../../support/hosts.ts";
import { provideDebian } from "../../../support/newerDebian.ts";

export interface Topology {
  readonly mode: Mode;
  readonly postgres: number;
  readonly hosts: number;
}

export function writeSchemaFiles({ directory }: TestCluster): void {
  for (const [path, text] of Object.entries(schemaFiles)) writeFileSync(join(directory, "configs", path), text);
}

export function createFolders(folder: string): void {
  for (const name of folderNames) mkdirSync(join(folder, name), { recursive: true });
}

/** Deploys the first file of a chain. `cleanup` removes the cluster. */
export async function deployFirstFile(
  { mode, postgres, hosts }: Topology,
  random: Random,
  cleanup: AsyncDisposableStack,
) {
  await provideDebian(postgres);
  const prepare = async (cluster: TestCluster, simulated?: Hosts) => {
    if (process.env.TEST_REVISION) checkOut(cluster, process.env.TEST_REVISION);
    writeSchemaFiles(cluster);
    const folder = mkdtempSync(join(cluster.directory, "folders-"));
    createFolders(folder);
    // Otherwise a node that moves would find its old data on the new host.
    for (let host = 1; host <= hosts; host++) simulated?.mountOwnFolder(host, join(folder, "data"));
    const declaredHosts = hosts > 1 ? cluster.spec.hosts : [];
    // Only simulated hosts are sure to have the lowest and the highest port free.
    const pairs =
      hosts > 1 ? [5440, 5442, 5444, 5446, 1, 65_534] : await Promise.all(Array.from({ length: 6 }, freePorts));
    const generator = new EditGenerator(random, {
      stack: cluster.name,
      ports: pairs.flatMap((port) => [port, port + 1]),
      folder,
      subnets: [`10.213.${(pairs[0]! / 2) % 256}.0/24`, `10.214.${(pairs[0]! / 2) % 256}.0/28`],
      hosts: declaredHosts.map(({ name }) => name!),
    });
    const file: Mapping = generator.firstFile(mode, { postgres, ...(hosts > 1 && { hosts: declaredHosts }) });
    cluster.replaceConfig(file);
    return { cluster, generator, file, folder };
  };

  if (hosts === 1) {
    const prepared = await prepare(cleanup.use(await TestCluster.create({ mode: "async" })));
    await prepared.cluster.up();
    return prepared;
  }
  const prepared = Promise.withResolvers<Awaited<ReturnType<typeof prepare>>>();
  cleanup.use(
    await ClusterOnHosts.start(hosts, hosts, (simulated, cluster) =>
      prepare(cluster, simulated).then(prepared.resolve),
    ),
  );
  return prepared.promise;
}
