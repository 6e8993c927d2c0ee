// As in the README of pg-logical-replication: whatever happens, it subscribes again. Prints the id of each row that it reads.
import { LogicalReplicationService, PgoutputPlugin } from "pg-logical-replication";

const plugin = new PgoutputPlugin({ protoVersion: 1, publicationNames: ["debezium"] });
const service = new LogicalReplicationService({ connectionString: process.env.DATABASE_URL });
service.on("data", (_lsn, { tag, new: row }) => {
  if (tag === "insert") process.stdout.write(`${row.id}\n`);
});
service.on("error", () => {});
for (;;) {
  await service.subscribe(plugin, "debezium").catch((error) => process.stderr.write(`${error.message}\n`));
  await new Promise((resolve) => setTimeout(resolve, 100));
}
