import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { buildImage, imageOf } from "../../src/docker/buildImage.ts";
import { engineAt } from "../../src/docker/engine.ts";
import type { TestCluster } from "./cluster.ts";
import { environmentOfCopy } from "./environment.ts";

const script = `
const { prepare } = await import("./src/toolchain/prepare.ts");
const { rollOut } = await import("./src/operations/update.ts");
const stack = process.argv[1];
process.exitCode = await rollOut(await prepare({ pulumi: true, docker: "answers", stack }), stack);`;

/** Runs `update` without refreshing the base image, which the other stacks on this machine share. */
export async function rollOut({ directory, name }: TestCluster): Promise<void> {
  const options = { cwd: directory, env: environmentOfCopy(), maxBuffer: 2 ** 26 };
  await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", script, name], options);
}

/** Builds the declared image's layers in advance, so that a test's clients do not compete with the build for minutes. */
export const fillBuildCache = ({ spec }: TestCluster): Promise<void> =>
  buildImage(engineAt(), imageOf({ ...spec, stack: `${spec.stack}-cache` }), () => {});
