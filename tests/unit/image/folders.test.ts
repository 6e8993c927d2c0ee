import { globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { expect, test } from "vitest";
import { imageDir } from "./sources.ts";

/** The folders of the image, lowest layer first. A file imports only from its own folder and from lower layers. */
const layers = [
  // Needs no server.
  ["common"],
  // Libraries for a node's PostgreSQL server, and for pgBackRest's repository.
  ["postgres", "repository"],
  // Runs inside Patroni's process.
  ["patroni_patches"],
  // The programs, by the container that they run in.
  ["node", "arbiter", "backup", "proxy", "notify", "jobs", "server_certificate"],
  // Has an HAProxy too.
  ["pooler"],
];

const files = globSync("*/*", { cwd: imageDir }).filter((file) => !file.endsWith("__pycache__"));
const layerOf = (file: string) => layers.findIndex((folders) => folders.includes(dirname(file)));

/** The names of the files that a file imports or loads; for Python, also those of other packages, as if they were files. */
function importsOf(file: string): string[] {
  const text = readFileSync(join(imageDir, file), "utf8");
  if (file.endsWith(".lua")) return [...text.matchAll(/"\/usr\/local\/share\/(\w+\.lua)"/g)].map(([, name]) => name!);
  return [...text.matchAll(/^ *(?:import (\w+)|from (\w+)[\w.]* import )/gm)].map(([, a, b]) => `${a ?? b}.py`);
}

test("every file is in a known folder, under a name that is unique in the flat image", () => {
  expect(files.filter((file) => layerOf(file) < 0)).toEqual([]);
  expect(globSync("*.{py,lua}", { cwd: imageDir })).toEqual([]);
  const names = files.map((file) => basename(file));
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
});

test("imports between folders go only to lower layers, and only the node imports the patches", () => {
  const imports = files.flatMap((from) =>
    files
      .filter((to) => dirname(to) !== dirname(from) && importsOf(from).includes(basename(to)))
      .map((to) => ({ from, to })),
  );
  expect(imports).toContainEqual({ from: "node/node.py", to: "patroni_patches/patches.py" });
  expect(imports.filter(({ from, to }) => layerOf(to) >= layerOf(from))).toEqual([]);
  expect(imports.filter(({ to }) => dirname(to) === "patroni_patches")).toHaveLength(1);
});

test("only patroni_patches/ imports the patching helper and Patroni", () => {
  const others = files.filter((file) => dirname(file) !== "patroni_patches");
  expect(others.filter((file) => importsOf(file).includes("patching.py"))).toEqual([]);
  expect(others.filter((file) => importsOf(file).includes("patroni.py"))).toEqual([]);
});
