import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectDir } from "../../../src/toolchain/project.ts";

const python = spawnSync("python3", ["--version"]);

// Whoever has no Python on this machine runs them in CI.
test.skipIf(python.error !== undefined)("the pure parts of image/, by the tests beside this one", () => {
  const { status, stderr } = spawnSync(
    "python3",
    ["-m", "unittest", "discover", "--start-directory", import.meta.dirname],
    {
      encoding: "utf8",
      env: { ...process.env, PYTHONPATH: join(projectDir, "src/image"), PYTHONDONTWRITEBYTECODE: "1" },
    },
  );
  expect(stderr).toMatch(/Ran \d+ tests?/);
  expect(status, stderr).toBe(0);
});

test("no file has its rights in the image from the checkout, whose umask may let only its owner read", () => {
  const copies = readFileSync(join(projectDir, "src/image/Dockerfile"), "utf8").match(/^COPY .*/gm)!;
  expect(copies.filter((line) => !line.includes("--chmod="))).toEqual([]);
});
