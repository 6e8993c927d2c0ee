import { execFileSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { Readable } from "node:stream";
import fc from "fast-check";
import pg from "pg";
import { expect, test } from "vitest";
import { containerOf } from "../../src/docker/clusterContainers.ts";
import { Shell } from "../../src/docker/shell.ts";
import { remedyFor } from "../../src/features/logical/remedies.ts";
import { examineMetrics } from "../../src/health/checks/metrics.ts";
import { remedyText } from "../../src/model/finding.ts";
import { parseCrashes, parseOutOfMemoryErrors } from "../../src/observe/crashes.ts";
import { parseMetrics } from "../../src/observe/metrics.ts";
import { translateGrants } from "../../src/operations/import/privileges.ts";
import { fence } from "../../src/plan/changes/review.ts";
import { planCluster } from "../../src/plan/planCluster.ts";
import { validateSpec } from "../../src/plan/stackFile/validate.ts";
import { parseConninfo, renderConninfo, renderService } from "../../src/replication/conninfo.ts";
import { parseSchemaDump } from "../../src/replication/schemaDump.ts";
import { parseWorkerErrors } from "../../src/replication/workerErrors.ts";
import { psqlCommand } from "../../src/util/commandLine.ts";
import { printable } from "../../src/util/output.ts";
import { createProgress } from "../../src/util/progress.ts";
import { readLines } from "../../src/util/readLines.ts";
import { localShell } from "../support/localShell.ts";

/** One property for each channel that carries text from a database, a host or a pull request. */

/** Any text that PostgreSQL can store, with many control characters, and with `phrases` that the channel itself uses. */
const textWith = (...phrases: readonly string[]) =>
  fc.string({
    unit: fc.oneof(
      fc.integer({ min: 1, max: 0x9f }).map((code) => String.fromCodePoint(code)),
      fc.constantFrom(..."\n\r\x1b\x1e\x1f\x7f\u2028\u202e'\"`\\$;é😀", "$(exit 9)", ...phrases),
    ),
    minLength: 1,
    maxLength: 12,
  });
const text = textWith();
const seeded = { seed: 1 };

const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
const plan = planCluster(validateSpec({ stack: "dev", config: { mode: "async", nodes }, secure: [] }));

/** The words into which a shell splits `commandLine`. */
const wordsOf = (commandLine: string) =>
  execFileSync("sh", ["-c", `printf '%s\\0' ${commandLine}`], { encoding: "utf8" })
    .split("\0")
    .slice(0, -1);

test("a container's shell passes arguments and output unchanged", async () => {
  const shell = Shell.in(localShell("any text"));
  const roundTrip = fc.asyncProperty(text, text, async (first, second) => {
    const result = await shell.run('printf %s. "$1"; printf %s. "$2" >&2; exit 3', first, second);
    expect(result).toEqual({ exitCode: 3, stdout: `${first}.`, stderr: `${second}.` });
  });
  await fc.assert(roundTrip, seeded);
});

test("a NUL character is refused in a shell's request, and cannot forge a result", async () => {
  const shell = Shell.in(localShell("nul"));
  await expect(shell.run('echo "$1"', "a\0b")).rejects.toThrow("cannot contain a NUL character");
  expect(await shell.run("printf 'a\\0b'; printf 'c\\0d' >&2")).toEqual({ exitCode: 0, stdout: "ab", stderr: "cd" });
});

test("a line of a JSON log or of psql ends only at a newline, however the stream is cut", async () => {
  const line = text.map((each) => each.replaceAll("\n", " "));
  const property = fc.asyncProperty(fc.array(line), async (lines) => {
    const bytes = [...Buffer.from(lines.join("\n"))].map((byte) => Buffer.of(byte));
    expect(await Readable.from(readLines(Readable.from(bytes, { objectMode: false }))).toArray()).toEqual(lines);
  });
  await fc.assert(property, seeded);
});

test("printed text has no character on which a terminal acts, and JSON keeps its value", async () => {
  const isPrintable = (output: string) => !/[^\P{Cc}\n\t]|\p{Bidi_Control}/u.test(output.replaceAll("\r\n", ""));
  const property = fc.asyncProperty(text, async (value) => {
    let output = printable(value);
    const progress = createProgress({ write: (more) => (output += more) });
    await progress.step(value, async () => progress.note(value));
    expect(isPrintable(output)).toBe(true);
    expect(JSON.parse(printable(JSON.stringify({ value }, null, 2)))).toEqual({ value });
  });
  await fc.assert(property, seeded);
});

test("only `psql`, `env` and `watch` write to the terminal directly", () => {
  const writers = globSync("{src,components}/**/*.ts").filter((file) =>
    /process\.std(out|err)\.write|pipe\(process\.std|console\.\w+\(/.test(readFileSync(file, "utf8")),
  );
  expect(writers.sort()).toEqual([
    "src/cli/env.ts",
    "src/cli/watch.ts",
    "src/docker/terminal.ts",
    "src/util/output.ts",
  ]);
});

test("a code block in a pull request's comment ends only at its own fence", () => {
  const property = fc.property(textWith("```", "\n````\n"), (value) => {
    const block = fence(value);
    const mark = /^`+/.exec(block)![0];
    expect(block.split(mark)).toHaveLength(3);
  });
  fc.assert(property, seeded);
});

test("a printed psql command gives the shell its database and its statement as they are", () => {
  const property = fc.property(text, text, (database, statement) => {
    const [, , target = "", ...rest] = wordsOf(psqlCommand("psql", database, [statement]));
    expect([parseConninfo(target).dbname ?? target, ...rest]).toEqual([database, "-c", statement]);
  });
  fc.assert(property, { ...seeded, numRuns: 50 });
});

test("a shell expands nothing in the label that a remedy quotes", () => {
  const property = fc.property(textWith("{psql}"), (statement) => {
    const metrics = { "pg-1": [{ name: "database_closed", value: 1, labels: { statement } }] };
    const [, options] = /-d postgres (.*)` opens it/s.exec(examineMetrics({ plan, metrics })[0]!.remedy!)!;
    expect(wordsOf(options!)).toEqual(["-c", statement]);
  });
  fc.assert(property, { ...seeded, numRuns: 50 });
});

test("a metric's label neither hides that metric nor adds another", () => {
  const property = fc.property(textWith("postgres_cluster_other 1", "} 2"), (object) => {
    const escaped = object.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
    expect(parseMetrics(`postgres_cluster_lock_waits_seconds{object="${escaped}"} 7\n`)).toEqual([
      { name: "lock_waits_seconds", labels: { object }, value: 7 },
    ]);
  });
  fc.assert(property, seeded);
});

test("no value, statement or application name in a client's error passes for a crash or a replication error", () => {
  const forgery = textWith(
    " LOG:  server process (PID 1) was terminated by signal 9",
    "\n2026-12-20 10:00:00.000 UTC [1] ERROR:  out of memory\n",
    " ERROR:  logical replication target relation x",
  );
  const property = fc.property(forgery, forgery, (value, name) => {
    // PostgreSQL escapes control characters in application_name, and puts a tab after each newline of a text.
    const prefix = `2026-12-20 10:00:00.000 UTC [7] app@app/${name.replaceAll(/[^ -~]/g, "?")} `;
    const entries = [`ERROR:  invalid input: "${value}"`, `STATEMENT:  select '${value}'`];
    const lines = entries.flatMap((entry) => `${prefix}${entry.replaceAll("\n", "\n\t")}`.split("\n"));
    const log = lines.map((line) => `2026-12-20T10:00:00.000Z ${line}`).join("\n");
    expect([...parseCrashes(log), ...parseOutOfMemoryErrors(log), ...parseWorkerErrors(lines.join("\n"))]).toEqual([]);
  });
  fc.assert(property, seeded);
});

test("the value of a conflicting row stays a literal in the remedy's SQL", () => {
  const property = fc.property(textWith(")=(", " or true"), (value) => {
    const error = { message: "duplicate key", table: "t", detail: `Key (id)=(${value}) already exists.` };
    const remedy = remedyText(remedyFor(plan, "pg-2", containerOf(plan, "pg-2"), error));
    const [, statement] = wordsOf(/ -d app (.*)\n {5}More rows/s.exec(remedy)![1]!);
    const rows = `"t" where id = '${value.replaceAll("'", "''")}'`;
    expect(statement).toBe(`select postgres_cluster.delete_from(${pg.escapeLiteral(rows)})`);
  });
  fc.assert(property, { ...seeded, numRuns: 50 });
});

test("a name in a dump's GRANT stays one name, and never becomes a line of psql's script", () => {
  const property = fc.property(textWith("\nGRANT \\! id TO PUBLIC;\n", "--", " TO reader;"), (name) => {
    const grant = `GRANT SELECT ON TABLE public.${pg.escapeIdentifier(name)} TO reader`;
    const dump = `\\restrict key\n--\n-- Name: ${name.replaceAll(/[\r\n]/g, " ")}; Type: ACL\n--\n\n${grant};\n`;
    expect(translateGrants(dump, { sourceOwner: "boss", owner: "app", others: ["reader"] })).toEqual([grant]);
  });
  fc.assert(property, seeded);
});

test("a schema dump has an entry for a table of any name", () => {
  const property = fc.property(text, (table) => {
    const name = table.replaceAll(/[\r\n]/g, " "); // as pg_dump writes a name in a comment
    const dump = `--\n-- Name: ${name}; Type: TABLE; Schema: public; Owner: app\n--\n\nCREATE TABLE t ();\n`;
    expect(parseSchemaDump(dump)).toMatchObject([{ name: `public.${name}`, type: "TABLE", owner: "app" }]);
  });
  fc.assert(property, seeded);
});

test("a database's name adds no parameter to a connection string or a service file", () => {
  const property = fc.property(textWith("\nhost=elsewhere"), (dbname) => {
    expect(parseConninfo(renderConninfo({ dbname, user: "app" }))).toEqual({ dbname, user: "app" });
    const render = () => renderService("source", { dbname }, "file");
    if (/[\r\n]|[ \t\v\f]$/.test(dbname)) expect(render).toThrow("Rename it first");
    else expect(render().split("\n")).toEqual(["[source]", `dbname=${dbname}`, "passfile=file", ""]);
  });
  fc.assert(property, seeded);
});
