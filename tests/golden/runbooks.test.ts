import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { alerts } from "../../src/observe/alerts.ts";

const read = (file: string) => readFileSync(file, "utf8");

/** The entries of a runbook page: by heading, the first sentence, which is the entry's summary in the index. */
function readEntries(page: string): readonly (readonly [heading: string, summary: string])[] {
  const entries = read(`docs/runbooks/${page}`).matchAll(/^## (.+)\n\n((?:.+\n)+)/gm);
  return [...entries].map(([, heading, paragraph]) => [heading!, paragraph!.split(/(?<=\.)\s/)[0]!]);
}

const checkEntries = readEntries("checks.md");
const alertEntries = readEntries("alerts.md");

/** A call that creates a failure or a note, up to its first argument. A `pass` is spread into an object to give it a remedy. */
const reportingCall = /(?:(?<!\w\.)\b(?:fail|unknown|note|judgeRows)\)?|\.\.\.pass)\(\s*(?:"([^"]+)")?/g;

/** Each such call in the source. `check` is undefined if the id is not a string literal. */
const reportingCalls = globSync("{src,components}/**/*.ts").flatMap((file) => {
  const source = read(file);
  if (!/\/(finding|rows)\.ts";$/m.test(source)) return [];
  return [...source.matchAll(reportingCall)].map(([, check]) => ({ file, check }));
});

test("check ids are string literals, so that this test finds them", () => {
  const forwarding = reportingCalls.filter(({ check }) => check === undefined).map(({ file }) => file);
  // These two pass on the id of an alert, and of a call of `judgeRows`.
  expect(forwarding.toSorted()).toEqual(["src/health/checks/metrics.ts", "src/observe/rows.ts"]);
});

test("checks.md has one entry for each check that can fail or give a note, in alphabetical order", () => {
  const ids = new Set([...reportingCalls, ...alerts].flatMap(({ check }) => check ?? []));
  expect(checkEntries.map(([heading]) => heading)).toEqual([...ids].sort());
});

test("alerts.md has one entry for each alert, in alphabetical order", () => {
  expect(alertEntries.map(([heading]) => heading)).toEqual(alerts.map(({ name }) => name).sort());
});

const incidents = [
  ["The disk is full", "disk"],
  ["There is no primary, or there are two (split brain)", "leader"],
  ["Commits hang", "durability"],
  ["Queries hang on a lock", "locks"],
  ["Too many connections", "connections"],
  ["Clients cannot connect", "clients"],
  ["A node or another container is down", "container"],
  ["A standby has replication lag", "lag"],
  ["PostgreSQL crashes or runs out of memory", "crashes"],
  ["Backups fail", "backup"],
  ["A replication slot retains WAL", "slot"],
  ["Transaction ID wraparound is close", "transaction-ids"],
  ["Data is corrupt", "checksums"],
] as const;

test("docs/runbooks/README.md", async () => {
  const link = (page: string, heading: string, text = heading) =>
    `[${text}](${page}#${heading.toLowerCase().replaceAll(" ", "-")})`;
  const alertSummaries = new Map(alertEntries);
  const alertRows = alerts.map(
    ({ name, severity, check }) =>
      `| ${link("alerts.md", name)} | ${severity} | ${alertSummaries.get(name)} | ${link("checks.md", check)} |`,
  );
  const index = `<!-- Generated from checks.md, alerts.md and src/observe/alerts.ts by \`npm run golden\`. -->

# Runbooks

In an incident, run \`npm run status -- --stack NAME\` first. It prints each root cause with a remedy, and the path of its runbook.
For an error message, see [Troubleshooting](../troubleshooting.md). For deleted data, see [Restore](../how-to/restore.md).

## Common incidents

${incidents.map(([text, check]) => `- ${link("checks.md", check, text)}`).join("\n")}

## Checks

\`status\`, \`verify\` and \`up\` print these ids after \`FAIL\`, \`UNKNOWN\` or \`Note\`.

| Check | Meaning |
|---|---|
${checkEntries.map(([check, summary]) => `| ${link("checks.md", check)} | ${summary} |`).join("\n")}

## Alerts

| Alert | Severity | Meaning | Check |
|---|---|---|---|
${alertRows.join("\n")}
`;
  await expect(index).toMatchFileSnapshot("../../docs/runbooks/README.md");
});
