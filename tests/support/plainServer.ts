import Docker from "dockerode";
import { expect } from "vitest";
import { buildImage, imageOf } from "../../src/docker/buildImage.ts";
import { runCommand } from "../../src/util/subprocess.ts";
import { freePorts, type TestCluster } from "./cluster.ts";
import { query } from "./query.ts";

const server = `initdb -U shop --auth=trust && echo 'host all all all trust' >> "$PGDATA/pg_hba.conf" &&
  echo 'create database shop' | postgres --single postgres && exec postgres -c listen_addresses=* -c wal_level=logical`;

/**
 * A server of any supported version to import from, without Patroni. Its database `shop` has the table `item` with 500 rows. `name` is
 * the name of its container and its volume, which are removed with the cluster.
 */
export async function startPlainServer(
  cluster: TestCluster,
  version: number,
): Promise<{ name: string; address: string }> {
  const image = imageOf({ stack: cluster.name, postgres: version });
  await buildImage(new Docker(), image, () => {});
  const [name, port] = [`${cluster.name}-source-${version}`, await freePorts()];
  // Since 18, the official image has its volume one folder higher, and its data in one that is named after the version.
  const layout = [`--volume=${name}:/var/lib/postgresql`, `--env=PGDATA=/var/lib/postgresql/${version}/docker`];
  await runCommand("docker", [
    "run",
    "--detach",
    `--name=${name}`,
    `--publish=127.0.0.1:${port}:5432`,
    ...layout,
    image.name,
    "sh",
    "-c",
    server,
  ]);
  const address = `postgres://shop:any@127.0.0.1:${port}/shop`;
  await expect.poll(() => query(address, "select"), { timeout: 60_000 }).toHaveLength(1);
  await query(
    address,
    "create table item (id serial primary key, name text not null); insert into item (name) select generate_series(1, 500)",
  );
  return { name, address };
}
