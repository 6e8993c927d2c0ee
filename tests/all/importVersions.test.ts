import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import Docker from "dockerode";
import { expect, test } from "vitest";
import { formerVersion, versions } from "../../src/core/postgres/versions.ts";
import { buildImage, imageOf } from "../../src/place/buildImage.ts";
import { freePorts, startCluster } from "../integration/support/cluster.ts";
import { provideDebian } from "../integration/support/newerDebian.ts";
import { query } from "../integration/support/query.ts";

const docker = (...args: string[]) => execFileSync("docker", args, { maxBuffer: 2 ** 28 });

const server = `initdb -U shop --auth=trust && echo 'host all all all trust' >> "$PGDATA/pg_hba.conf" &&
  echo 'create database shop' | postgres --single postgres && exec postgres -c listen_addresses=* -c wal_level=logical`;

test.each(versions.map((each) => [each, each === formerVersion ? each + 1 : formerVersion]))(
  "PostgreSQL %i moves into %i: a server, its dumps, its volume",
  async (version, postgres) => {
    for (const each of [version, postgres]) await provideDebian(each);
    await using cluster = await startCluster("async", {
      postgres,
      nodes: [{ name: "pg-1" }],
      backups: { enabled: false },
    });
    const image = imageOf({ stack: cluster.name, postgres: version });
    await buildImage(new Docker(), image, () => {});
    const [name, port] = [`${cluster.name}-former-${version}`, await freePorts()];
    // Since 18, the official image has its volume one folder higher, and its data in one that is named after the version.
    const layout = [`--volume=${name}:/var/lib/postgresql`, `--env=PGDATA=/var/lib/postgresql/${version}/docker`];
    docker(
      "run",
      "--detach",
      `--name=${name}`,
      `--publish=127.0.0.1:${port}:5432`,
      ...layout,
      image.name,
      "sh",
      "-c",
      server,
    );
    const address = `postgres://shop:any@127.0.0.1:${port}/shop`;
    await expect.poll(() => query(address, "select"), { timeout: 60_000 }).toHaveLength(1);
    await query(
      address,
      "create table item (id serial primary key, name text not null); insert into item (name) select generate_series(1, 500)",
    );
    const moveIn = async (from: string, kind: string, ...more: string[]) => {
      await cluster.run("import", "--from", from, "--into", `${kind}${version}`, ...more);
      expect(await cluster.sql("pg-1", "select count(*)::int from item", `${kind}${version}`), kind).toEqual([
        { count: 500 },
      ]);
    };
    await moveIn(address, "server", "--follow");
    await query(address, "select setval('item_id_seq', 9000, false)");
    await cluster.run("import", "--finish", "--into", `server${version}`);
    expect(await cluster.sql("pg-1", "select nextval('item_id_seq')::int", `server${version}`)).toEqual([
      { nextval: 9000 },
    ]);
    for (const format of ["custom", "plain"]) {
      const file = join(cluster.directory, `shop.${format}`);
      writeFileSync(file, docker("exec", name, "pg_dump", "-U", "shop", `--format=${format}`, "shop"));
      await moveIn(file, format);
    }
    docker("stop", name);
    await moveIn(`volume:${name}`, "volume");
  },
);
