import type { Client } from "pg";
import type { Container } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { withConnection } from "../../postgres/connections.ts";
import { startIsolatedServer } from "../../postgres/isolatedServer.ts";
import { restoreSchema } from "../../replication/restoreSchema.ts";
import { createMissingRoles } from "../../replication/subscription.ts";
import { installLogicalSchema } from "./install.ts";
import { dumpSchema, listRoles } from "./schemaCopy.ts";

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
  const [entries] = await Promise.all([
    dumpSchema(container, database),
    startIsolatedServer(job.container, ["--wal_level=logical", "--fsync=off"]),
  ]);
  await withConnection(job.container, async (client) => {
    await createMissingRoles(client, await listRoles(publisher));
    await client.query(`create database "${database}" owner "${owner}"`);
  });
  const work = async (client: Client) => {
    await restoreSchema({ source: publisher, target: client, entries });
    await installLogicalSchema(client, owner);
    await client.query("begin");
    await changes(client);
  };
  await withConnection(job.container, work, database);
}
