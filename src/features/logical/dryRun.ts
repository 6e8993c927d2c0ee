import type { Client } from "pg";
import type { Container } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import { timeLimits } from "../../docker/timeLimits.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { withConnection } from "../../postgres/connections.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import { createMissingRoles } from "../../replication/subscription.ts";
import { installLogicalSchema } from "./install.ts";
import { dumpSchemaScript, enterTempDir, listRoles } from "./schemaCopy.ts";

/** Runs `changes` on a temporary server that has the publisher's schema but no rows, so that errors surface before any real change. */
export async function dryRunChanges(
  { stack, database, owner, nodes }: ClusterPlan,
  publisher: Client,
  container: Container,
  changes: (client: Client) => Promise<void>,
): Promise<void> {
  const image = (await container.inspect())!.Image;
  const limits = nodes.find((node) => node.container === container.name)!.resources;
  await using job = await JobContainer.start({ stack, purpose: "schema", image, limits }, container.engine);
  const [schema] = await Promise.all([
    container
      .withTimeLimit(timeLimits.maintenance)
      .run(["bash", "-c", `set -euo pipefail; ${enterTempDir}\n${dumpSchemaScript}`, "dump", database]),
    startIsolatedServer(job.container, ["--wal_level=logical", "--fsync=off"]),
  ]);
  await withConnection(job.container, async (client) => {
    await createMissingRoles(client, await listRoles(publisher));
    await client.query(`create database "${database}" owner "${owner}"`);
  });
  await job.container.run(["psql", "-Xq1", "-v", "ON_ERROR_STOP=1", "-d", database, "-o", "/dev/null"], schema);
  const work = async (client: Client) => {
    await installLogicalSchema(client, owner);
    await client.query("begin");
    await changes(client);
  };
  await withConnection(job.container, work, database);
}
