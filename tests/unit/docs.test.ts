import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { expect, test } from "vitest";

/** As GitHub makes them from a page's headings. */
const anchorsOf = (file: string) =>
  [...readFileSync(file, "utf8").matchAll(/^#+ (.*)/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );

const pages = execFileSync("git", ["ls-files", "*.md", ":!tests/golden"], { encoding: "utf8" }).trim().split("\n");

test("each link in the docs leads to a file and a heading that exist", () => {
  const links = pages.flatMap((file) =>
    [...readFileSync(file, "utf8").matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)]*))?\)/g)].map(([, path, anchor]) => ({
      file,
      target: path ? normalize(join(dirname(file), path)) : file,
      anchor,
    })),
  );
  expect(links.length).toBeGreaterThan(50);
  const broken = links.filter(
    ({ target, anchor }) => !existsSync(target) || (anchor && !anchorsOf(target).includes(anchor)),
  );
  expect(broken.map(({ file, target, anchor = "" }) => `${file}: ${target}#${anchor}`)).toEqual([]);
});

test("each row of a table has as many cells as its header, since GitHub drops further cells", () => {
  const tables = pages.flatMap((file) =>
    [...readFileSync(file, "utf8").matchAll(/(^\|.*\n)+/gm)].map(([table]) => ({
      file,
      rows: table.trim().split("\n"),
    })),
  );
  expect(tables.length).toBeGreaterThan(50);
  const countCells = (row: string) => row.split(/(?<!\\)\|/).length;
  const broken = tables.flatMap(({ file, rows }) =>
    rows.filter((row) => countCells(row) !== countCells(rows[0]!)).map((row) => `${file}: ${row}`),
  );
  expect(broken).toEqual([]);
});

test("each test that docs/guarantees.md quotes exists", () => {
  const quotes = [...readFileSync("docs/guarantees.md", "utf8").matchAll(/\]\(\.\.\/(tests\/\S+?)\) "(.+?)"/g)];
  expect(quotes.length).toBeGreaterThan(30);
  const missing = quotes.filter(([, file, words]) => !readFileSync(file!, "utf8").includes(words!));
  expect(missing.map(([quote]) => quote)).toEqual([]);
});

test("no stack file that is shared has what belongs to one checkout", () => {
  const grep = ["grep", "--count", "encryptionsalt", "HEAD", "--", "configs"];
  expect(spawnSync("git", grep, { encoding: "utf8" })).toMatchObject({ status: 1, stdout: "" });
});
