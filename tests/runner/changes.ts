import { spawnSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { dirname, join, matchesGlob } from "node:path";
import { UserError } from "../../src/util/userError.ts";
import { features } from "./features.ts";

/** The files of the working tree that differ from a commit, untracked ones included. */
export function changedSince(commit: string): string[] {
  const git = (...args: readonly string[]) => {
    const { status, stdout, stderr } = spawnSync("git", args, { encoding: "utf8" });
    if (status !== 0) throw new UserError(`--changed ${commit}: ${stderr.trim()}`);
    return stdout.split("\0").filter(Boolean);
  };
  return [
    ...git("diff", "-z", "--name-only", "--no-renames", commit, "--"),
    ...git("ls-files", "-z", "--others", "--exclude-standard"),
  ];
}

/** For each file of the product, the files that import it directly. Indirectly, the CLI imports every file. */
export function readImporters(): ReadonlyMap<string, readonly string[]> {
  const importers = new Map<string, string[]>();
  for (const file of globSync("{src,components}/**/*.ts"))
    for (const [, path] of readFileSync(file, "utf8").matchAll(/(?:from |import\()"(\.[^"]+)"/g)) {
      const imported = join(dirname(file), path!);
      importers.set(imported, [...(importers.get(imported) ?? []), file]);
    }
  return importers;
}

/** Code that runs in tests on containers. */
const code =
  /^(src\/|tools\/offline-pulumi\/|components\/|configs\/|index\.ts$|Pulumi\.yaml$|tests\/(support|image)\/)/;

/**
 * Chooses among `tests`: those that have changed themselves, those of each feature whose source or fixtures have changed or whose source
 * imports a changed file, and the smoke tests if any code has changed. `shared`: changed code that belongs to no feature.
 */
export function selectByChanges(
  changed: readonly string[],
  tests: readonly string[],
  importers = readImporters(),
): { selected: string[]; shared: string[] } {
  const featuresOf = (file: string) =>
    Object.keys(features).filter((name) =>
      file.startsWith(`tests/e2e/${name}/`)
        ? !file.endsWith(".test.ts")
        : features[name]!.some((glob) => matchesGlob(file, glob)),
    );
  const changedCode = changed.filter((file) => code.test(file));
  const folders = [
    ...[...new Set(changed.flatMap((file) => [file, ...(importers.get(file) ?? [])]))]
      .flatMap(featuresOf)
      .map((name) => `tests/e2e/${name}/`),
    ...(changedCode.length > 0 ? ["tests/smoke/"] : []),
  ];
  return {
    selected: tests.filter((test) => changed.includes(test) || folders.some((folder) => test.startsWith(folder))),
    shared: changedCode.filter((file) => featuresOf(file).length === 0),
  };
}
