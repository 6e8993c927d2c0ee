import { engineAt } from "../../src/docker/engine.ts";
import { startCluster } from "../../tests/support/cluster.ts";
import { sourcePassword, startSourceServer } from "../../tests/support/sourceServer.ts";
import { measureSeconds, type Run } from "./run.ts";
import { insertShopRows, shopSchema } from "./subscriber.ts";

/** The manual equivalent, with one job per core of the two-core benchmark machine. */
const manualScript = `read -r PGPASSWORD; export PGPASSWORD; copy=$(mktemp -d)
pg_dump --host="$0" --username=shop --format=directory --jobs=2 --file="$copy/shop" shop
createdb "$1"; pg_restore --dbname="$1" --jobs=2 --no-owner --no-acl "$copy/shop"; rm -r "$copy"`;

export async function importContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = resources.use(await startCluster("async", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] }));
  const source = await startSourceServer(cluster);
  const client = await source.connect();
  await client.query(`create schema large; set search_path = large; ${shopSchema}`);
  const size = async () => (await client.query("select pg_database_size('shop') / 1e9 as size")).rows[0].size;
  while ((await size()) < 1) await client.query(insertShopRows(80_000));
  await client.query("vacuum (analyze)");
  await client.end();
  await engineAt().getNetwork(cluster.name).connect({ Container: source.container.name });
  const address = (await source.container.inspect())!.NetworkSettings.Networks[cluster.name]!.IPAddress;
  const primary = await cluster.primary();
  const contestant = (name: string, database: string, work: () => Promise<unknown>) => async () => {
    const elapsed = await measureSeconds(work);
    await cluster.sql(primary, `drop database ${database} with (force)`);
    return { [name]: elapsed };
  };
  return [
    contestant("npm run import", "ours", () => cluster.run("import", "--from", source.address, "--into", "ours")),
    contestant("pg_dump and pg_restore", "hand", () =>
      cluster.container(primary).run(["bash", "-ec", manualScript, address, "hand"], `${sourcePassword}\n`),
    ),
  ];
}
