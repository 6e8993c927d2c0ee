import { describeError } from "../docker/describeError.ts";
import { engineHasAnyResource, readEngineIdentity } from "../pulumi/sameEngine.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr, writeStdout } from "../util/output.ts";

/**
 * Fails if the Docker Engine in use is not the cluster's. Pulumi runs this in two cases: on an update, when the Engine's identity
 * differs from the recorded one (the previous output); and before `destroy`, when ENGINE is the recorded identity. Before
 * `destroy`, it also checks the cluster lock.
 */
const { ENGINE: input = "", PULUMI_COMMAND_STDOUT: previousOutput, CONTAINERS = "" } = process.env;
const containers = CONTAINERS.split(" ").map((id) => ({ type: "docker:index/container:Container", id }));
const [recorded, current] =
  previousOutput === undefined ? [input, await readEngineIdentity()] : [previousOutput, input];
if (current !== recorded && !(CONTAINERS && (await engineHasAnyResource(containers)))) {
  writeStderr(`The cluster was created on the Docker Engine ${recorded}, but the one in use is ${current}.
Nothing was changed. Switch to the cluster's Engine. If that Engine was only renamed: ${commandLine("up")} --stack NAME\n`);
  process.exit(1);
}
if (process.env.SPEC_stack) {
  const { checkLock } = await import("./checkLock.ts");
  await checkLock().catch((error) => {
    writeStderr(`${describeError(error)}\n`);
    process.exit(1);
  });
}
writeStdout(current);
