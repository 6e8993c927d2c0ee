import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";

/** The Dockerfile's own commands for PGDG, against local repositories of empty packages that have the shape of the real ones. */

const dockerfile = readFileSync("src/image/Dockerfile", "utf8");
const addPgdg = /if ! apt-cache show "postgresql-.*?\n {4}fi/s.exec(dockerfile)![0];
const installExtensions = /if \[ -n "\$EXTENSIONS" \].*?\n {4}fi/s.exec(dockerfile)![0];

test("an extension from PGDG gets the libraries that it needs from there, and all other packages stay Debian's", async () => {
  await using job = await JobContainer.start({
    stack: "catalogue",
    purpose: "test",
    image: "debian:trixie-slim",
    chown: true,
  });
  const script = `${readFileSync(join(import.meta.dirname, "dummyRepositories.sh"), "utf8")}
    POSTGRES_VERSION=18 EXTENSIONS=postgis release=trixie-pgdg
    {
      ${addPgdg}
      apt-get install -y postgresql-18 pgbouncer
      ${installExtensions}
    } >&2
    dpkg-query --show --showformat '\${Package} \${Version}\\n' | grep -E ' [0-9]+\\+(debian|pgdg)$'`;
  expect((await job.run(["sh", "-ec", script])).split("\n")).toEqual([
    "gdal-data 39+pgdg",
    "libgdal39 39+pgdg",
    "libgeos-c1t64 14+pgdg",
    "libpq5 18+pgdg",
    "libprotobuf-c1 1+debian",
    "pgbouncer 1+debian",
    "postgresql-18 18+pgdg",
    "postgresql-18-postgis-3 3+pgdg",
  ]);
});
