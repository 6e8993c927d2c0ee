import Docker from "dockerode";
import { describe, expect, test } from "vitest";
import { versions } from "../../src/core/postgres/versions.ts";
import type { Account } from "../../src/drill/witness.ts";
import { buildImage, imageOf } from "../../src/place/buildImage.ts";
import { ThrowAwayContainer } from "../../src/place/throwAway.ts";
import { ensureBaseImage } from "../../src/toolchain/baseImage.ts";
import { createProgress } from "../../src/toolchain/run.ts";
import { freePorts, startCluster } from "../integration/support/cluster.ts";
import { doMainJob } from "../integration/support/mainJob.ts";
import { provideDebian } from "../integration/support/newerDebian.ts";

/** What the check of a stack file knows, asked in the image. Extensions' parameters have a dot in their names. */
const catalogue = `select json_build_object(
  'version', split_part(current_setting('server_version'), ' ', 1),
  'extensions', (select json_agg(name order by name collate "C") from pg_available_extensions),
  'parameters', (select json_agg(json_strip_nulls(json_build_object('name', name, 'vartype', vartype, 'context', context,
      'boot', boot_val, 'unit', unit, 'min', min_val, 'max', max_val, 'enumvals', enumvals)) order by name collate "C")
    from pg_settings where name not like '%.%'))`;

/** One entry a line, so that a diff shows what a new version brings. */
const listed = (name: string, entries: readonly unknown[]) =>
  `  "${name}": [\n${entries.map((each) => `    ${JSON.stringify(each)}`).join(",\n")}\n  ]`;

describe.each(versions)("PostgreSQL %i", (version) => {
  test("what it says of itself is what stack files are checked with: `vitest --update` writes that down", async () => {
    await provideDebian(version);
    await ensureBaseImage(createProgress());
    const image = imageOf({ stack: "catalogue", postgres: version });
    await buildImage(new Docker(), image, () => {});
    await using errand = await ThrowAwayContainer.start({ stack: "catalogue", purpose: "ask", image: image.name });
    const said = await errand.container.run(["bash", "-ec", script], catalogue);
    const { version: minor, extensions, parameters } = JSON.parse(said);
    const text = `{\n  "version": "${minor}",\n${listed("extensions", extensions)},\n${listed("parameters", parameters)}\n}\n`;
    await expect(text).toMatchFileSnapshot(`../../src/core/postgres/${version}.json`);
  });

  test("the main job", () => doMainJob(version));

  test.runIf(versions.includes(version + 1))("a drill moves the writes to the next version, and back", async () => {
    for (const each of [version, version + 1]) await provideDebian(each);
    const config = {
      postgres: version,
      nodes: [{ name: "pg-1" }, { name: "pg-2" }],
      pooling: { port: await freePorts() },
    };
    await using cluster = await startCluster("quorum", config);
    const declared = cluster.plan;
    const { stdout } = await cluster.run("drill", "--scenario", "upgrade", "--pooled", "--rate", "50", "--json");
    const { lost, unexpected, errors, leaders }: Account = JSON.parse(stdout).account;
    expect({ lost, unexpected, errors, terms: leaders.length }).toEqual({
      lost: [],
      unexpected: [],
      errors: {},
      terms: 3,
    });
    expect(cluster.plan).toEqual(declared);
  });
});

const script = `cp -a /usr/local/share/trial /tmp
pg_ctl start --silent --wait -D /tmp/trial -l /tmp/log -o "-c listen_addresses= -c unix_socket_directories=/tmp" >&2
psql -h /tmp -XAt`;
