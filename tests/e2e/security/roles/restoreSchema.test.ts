import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { startIsolatedServer } from "../../../../src/postgres/isolatedServer.ts";
import { Server } from "../../../../src/postgres/server.ts";
import { readArchive } from "../../../../src/replication/archive.ts";
import { restoreSchema } from "../../../../src/replication/restoreSchema.ts";
import { startImage } from "../../../support/image.ts";

const read = (file: string) => readFileSync(new URL(file, import.meta.url), "utf8");

test.for([17, 18])(
  "a schema arrives with its owners and privileges, whatever those may create (PostgreSQL %i)",
  async (version) => {
    await using image = await startImage(version);
    const { container } = image;
    await startIsolatedServer(container, ["--fsync=off"]);
    const psql = (user: string, database: string, sql: string) =>
      container.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-U", user, database], sql);
    await psql("postgres", "postgres", `create user app; create user etl; create role "etl postgres"`);
    await using server = new Server(container);
    const dump = async (database: string) =>
      (await container.run(["pg_dump", "--schema-only", "--encoding=UTF8", database])).replaceAll(
        /^\\(un)?restrict .*/gm,
        "",
      );

    for (const [database, user, sql] of [
      ["owners", "postgres", `set client_encoding = UTF8; ${read("owners.sql")}`],
      ["markers", "app", read("markers.sql").replaceAll("OWN", "public")],
    ] as const) {
      for (const name of [database, `${database}_copy`])
        await server.rows(`create database ${name} owner app template template0 encoding LATIN1 locale 'C'`);
      await psql(user, database, sql);
      await container.run(["pg_dump", "--schema-only", "--format=directory", "-f", `/tmp/${database}`, database]);
      const [source, target] = [await server.client(database), await server.client(`${database}_copy`)];
      await restoreSchema({ source, target, entries: await readArchive(container, `/tmp/${database}`, source) });
      expect(await dump(`${database}_copy`)).toBe(await dump(database));
    }
    expect(await server.values("select rolname from pg_roles where rolname ~ '^postgres_cluster'")).toEqual([]);
  },
);
