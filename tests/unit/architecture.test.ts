import { globSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { expect, test } from "vitest";

/** From the bottom up. A folder imports only from earlier rows. Each folder in `features/` counts as a folder of that row. */
const layers = [
  ["src/util"],
  ["src/model"],
  ["src/docker"],
  ["src/lock"],
  ["src/postgres", "src/pulumi"],
  ["src/observe"],
  ["src/cluster"],
  ["src/replication"],
  ["src/features"],
  ["src/plan", "tools/offline-pulumi"],
  ["src/runtime"],
  ["src/toolchain", "src/health"],
  ["src/reconcile"],
  ["src/compat"],
  ["src/apply", "src/operations"],
  ["src/cli", "components"],
];

const layerOf = (file: string) => layers.findIndex((row) => row.some((folder) => file.startsWith(`${folder}/`)));
const unitOf = (file: string) => /^(?:components|src\/features\/\w+|\w+\/[\w-]+)/.exec(file)![0];

/** Every import of the product's TypeScript, type imports and dynamic ones included. */
const imports = globSync(layers.flat().map((folder) => `${folder}/**/*.{ts,mjs}`)).flatMap((file) =>
  [...readFileSync(file, "utf8").matchAll(/(?:\bfrom |\bimport[ (])"(.+?)"/g)].map(([, target]) => ({
    file,
    target: target!.startsWith(".") ? normalize(join(dirname(file), target!)) : target!,
  })),
);
const internal = imports.filter(({ target }) => /^(src|components|tools)\//.test(target));

test("each folder of src/ has a layer, and a row in docs/architecture.md", () => {
  const folders = readdirSync("src").map((name) => `src/${name}`);
  expect(folders.filter((folder) => !layers.flat().includes(folder))).toEqual(["src/image"]);
  const page = readFileSync("docs/architecture.md", "utf8");
  expect(folders.filter((folder) => !page.includes(`](../${folder})`))).toEqual([]);
});

test("a folder imports only from lower layers, and no feature imports another", () => {
  const crossing = internal.filter(({ file, target }) => unitOf(file) !== unitOf(target));
  expect(crossing.length).toBeGreaterThan(1000);
  expect(crossing.filter(({ file, target }) => layerOf(target) < 0 || layerOf(target) >= layerOf(file))).toEqual([]);
});

/** The imports that are part of a cycle, or lead from one to another. `nodeOf` maps a file to its node of the graph. */
function findCycles(nodeOf: (file: string) => string): string[] {
  let edges = internal.map(({ file, target }) => [nodeOf(file), nodeOf(target)]).filter(([from, to]) => from !== to);
  for (let before = 0; before !== edges.length; ) {
    before = edges.length;
    const [importers, imported] = [0, 1].map((end) => new Set(edges.map((edge) => edge[end])));
    edges = edges.filter(([from, to]) => importers!.has(to) && imported!.has(from));
  }
  return [...new Set(edges.map((edge) => edge.join(" -> ")))];
}

test("no file is part of an import cycle", () => {
  expect(findCycles((file) => file)).toEqual([]);
});

test("no folder is part of an import cycle, at any depth", () => {
  // The files that lie directly in a folder with subfolders count one by one.
  const folders = [...new Set(imports.map(({ file }) => dirname(file)))];
  const hasSubfolders = (folder: string) => folders.some((each) => each.startsWith(`${folder}/`));
  expect(findCycles((file) => (hasSubfolders(dirname(file)) ? file : dirname(file)))).toEqual([]);
});

test("model/ and plan/ use neither Docker nor processes nor the network, and Pulumi in one file", () => {
  const impure =
    /^(?:@pulumi\/.*|dockerode|pg|node:(?:child_process|https?)|src\/(?:docker|postgres|pulumi|observe)\/.*)$/;
  const found = imports.filter(({ file, target }) => /^src\/(model|plan)\//.test(file) && impure.test(target));
  expect(found).toEqual([{ file: "src/plan/stackFile/fromPulumi.ts", target: "@pulumi/pulumi" }]);
});
