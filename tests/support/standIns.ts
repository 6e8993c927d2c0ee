import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { cliIn, projectPulumiHome } from "../../src/toolchain/pulumi.ts";
import { projectDir, pulumiVersion, resourcePlugins } from "../../src/util/project.ts";
import { installPlugins } from "../../tools/offline-pulumi/plugins/install.ts";

/** The caller's PULUMI_HOME if it has a CLI, official plugins or not; else the project's own. */
export function givenHome(): string {
  const home = [process.env.PULUMI_HOME ?? "", projectPulumiHome(projectDir)].find((folder) =>
    existsSync(cliIn(folder)),
  );
  if (home === undefined) throw new Error("there is no Pulumi CLI: `npm test` sets one up, or set PULUMI_HOME");
  return home;
}

/** The stand-ins are scripts, the official plugins are not. */
export async function hasStandIns(home: string): Promise<boolean> {
  const { version } = resourcePlugins[0]!;
  const plugin = await readFile(join(home, `plugins/resource-docker-v${version}/pulumi-resource-docker`));
  return plugin.subarray(0, 2).toString() === "#!";
}

/** Installs the stand-ins for Pulumi's plugins in a PULUMI_HOME of their own, and returns it. */
export async function installStandIns(home: string): Promise<string> {
  const cli = cliIn(givenHome());
  await installPlugins({ home, cli, pulumiVersion, plugins: resourcePlugins, node: process.execPath });
  return home;
}
