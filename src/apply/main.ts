import { exitAfterSuspension } from "../lock/watchdog.ts";
import { writeStderr } from "../util/output.ts";
import { redact } from "../util/redact.ts";
import "../util/lazyModules.mjs";
import { enableCompileCache } from "node:module";
import { describeError } from "../docker/describeError.ts";
import { compileCache } from "../toolchain/compileCache.mjs";

// Caching the compiled libraries halves the run time of each hook.
enableCompileCache(compileCache);

/** The tasks of Command resources: `node apply/main.ts TASK`, with all input in the environment. Pulumi's state records these names. */
const hooks: Readonly<Record<string, () => Promise<void>>> = {
  "provide-files": async () => (await import("./provideFiles.ts")).provideFiles(),
  "provide-image": async () => (await import("./provideImage.ts")).provideImage(),
  "await-joined": async () => (await import("./awaitJoined.ts")).awaitJoined(),
  "release-machine": async () => (await import("./releaseMachine.ts")).releaseMachine(),
  "check-lock": async () => (await import("./checkLock.ts")).checkLock(),
  converge: async () => (await import("./postDeploy.ts")).postDeploy(),
};

const hook = hooks[process.argv[2] ?? ""];
if (hook === undefined) throw new Error(`usage: main.ts ${Object.keys(hooks).join("|")}; run by Pulumi`);
exitAfterSuspension();
try {
  await hook();
} catch (error) {
  writeStderr(`${redact(describeError(error))}\n`);
  process.exitCode = 1;
}
