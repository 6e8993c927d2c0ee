import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { defaultVersion, type Parameter, versions } from "../../../src/model/postgres/versions.ts";
import { projectDir } from "../../../src/util/project.ts";
import { startImage } from "../../support/image.ts";
import { doMainJob, drillUpgrade } from "../../support/mainJob.ts";

/** Reads from the image what stack files are validated against. Extensions' parameters have a dot in their names. */
const catalogue = `select json_build_object(
  'version', split_part(current_setting('server_version'), ' ', 1),
  'extensions', (select json_agg(name order by name collate "C") from pg_available_extensions),
  'parameters', (select json_agg(json_strip_nulls(json_build_object('name', name, 'vartype', vartype, 'context', context,
      'boot', boot_val, 'unit', unit, 'min', min_val, 'max', max_val, 'enumvals', enumvals)) order by name collate "C")
    from pg_settings where name not like '%.%' and context <> 'internal'))`;

/** One entry a line, so that a diff shows what a new version brings. */
const listed = (name: string, entries: readonly unknown[]) =>
  `  "${name}": [\n${entries.map((each) => `    ${JSON.stringify(each)}`).join(",\n")}\n  ]`;

/** Recorded for every version, although the tested server may be older. `up` tries parameters on the real server. */
const addedInMinorReleases = ["composite_type_mismatch"];

describe.each(versions)("PostgreSQL %i", (version) => {
  test("stack files are validated against the server's own parameters and extensions: TEST_RECORD=1 records them", async () => {
    await using server = await startImage(version);
    const output = await server.container.run(["bash", "-ec", script], catalogue);
    const { version: minor, extensions, parameters } = JSON.parse(output);
    const text = `{\n  "released": ${/^[\d.]+$/.test(minor)},\n${listed("extensions", extensions)},\n${listed("parameters", parameters)}\n}\n`;
    const file = join(projectDir, `src/model/postgres/${version}.json`);
    if (process.env.TEST_RECORD) writeFileSync(file, text);
    // Minor releases add parameters and extensions, and defaults depend on who built the server.
    const recorded = JSON.parse(readFileSync(file, "utf8"));
    const identify = ({ name, vartype, context, unit }: Parameter) => `${name} ${vartype} ${context} ${unit}`;
    const present = new Set(parameters.map(identify));
    const gone = (recorded.parameters as Parameter[]).filter((each) => !present.has(identify(each)));
    expect(gone.filter(({ name }) => !addedInMinorReleases.includes(name))).toEqual([]);
    expect(extensions).toEqual(expect.arrayContaining(recorded.extensions));
  });

  // The other tests use that version.
  if (version !== defaultVersion) test("the main job", () => doMainJob(version));
});

// The smoke test upgrades from the oldest version.
test.each(versions.slice(1, -1))(
  "a drill cuts over from PostgreSQL %i to the next version, and rolls back",
  drillUpgrade,
);

const script = `cp -a /usr/local/share/trial /tmp
pg_ctl start --silent --wait -D /tmp/trial -l /tmp/log -o "-c listen_addresses= -c unix_socket_directories=/tmp" >&2
psql -h /tmp -XAt`;
