import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { expect, test } from "vitest";
import { capabilities } from "../../src/capabilities.ts";

const rooms = readdirSync("src", { withFileTypes: true }).filter((each) => each.isDirectory());

function importsOf(folder: string): { readonly file: string; readonly target: string }[] {
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((file) => /\.m?ts$/.test(file));
  return files.flatMap((file) => {
    const path = join(folder, file);
    const found = readFileSync(path, "utf8").matchAll(/(?:from|import\() ?"(.+?)"/g);
    return [...found].map(([, target]) => ({
      file: path,
      target: target!.startsWith(".") ? normalize(join(dirname(path), target!)) : target!,
    }));
  });
}

test("CONTRIBUTING.md names each room", () => {
  const [, table = ""] = readFileSync("CONTRIBUTING.md", "utf8").split("| room |");
  const plan = table.matchAll(/^\| ((?:`\w+\/` ?)+)\|/gm);
  const named = [...plan].flatMap(([, names]) => [...names!.matchAll(/`(\w+)\/`/g)].map(([, name]) => name));
  expect(named.sort()).toEqual(rooms.map(({ name }) => name).filter((name) => name !== "benchmarks"));
});

test("links in the docs lead to what is there", () => {
  const tracked = execFileSync("git", ["ls-files", "*.md"], { encoding: "utf8" }).trim().split("\n");
  const found = tracked
    .filter((file) => !file.startsWith("tests/golden/"))
    .flatMap((file) => {
      const links = readFileSync(file, "utf8").matchAll(/\]\((?!\w+:)([^)#\s]+)(?:#[^)]*)?\)/g);
      return [...links].map(([, target]) => ({ file, target: normalize(join(dirname(file), target!)) }));
    });
  expect(found.length).toBeGreaterThan(50);
  expect(found.filter(({ target }) => !existsSync(target))).toEqual([]);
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

test("the core and the checks know capabilities by their lists alone", () => {
  const own = rooms
    .map(({ name }) => name)
    .filter((name) => name !== "core" && readdirSync(join("src", name)).includes("capability.ts"));
  expect(own).toHaveLength(capabilities.length);
  const found = ["src/core", "src/health"].flatMap((folder) =>
    importsOf(folder).filter(({ target }) => own.some((name) => target.startsWith(`src/${name}/`))),
  );
  expect(found).toEqual([]);
});

test("core/ knows neither Docker nor a running cluster, and Pulumi in one place", () => {
  const outside = /^(?:@pulumi\/.*|dockerode|node:(?:child_process|https?))$/;
  const found = importsOf("src/core").filter(({ target }) => outside.test(target));
  expect(found).toEqual([{ file: "src/core/read/fromPulumi.ts", target: "@pulumi/pulumi" }]);
});
