import packageJson from "../../package.json" with { type: "json" };
import { projectName } from "../model/clusterSpec.ts";

// The files that `init` writes. They hold nothing that a later version of the package would have to change.

/** The program as an ES module, which is also a clone's index.ts. `module`: where the component comes from. */
export const indexText = (module: string): string => `import { PostgresCluster } from "${module}";

// The cluster that configs/Pulumi.<stack>.yaml declares.
export default (await PostgresCluster.ofStack()).outputs;
`;

/**
 * The program in both module formats, by file name: Pulumi loads it according to the `type` of the package.json beside
 * it. The files are hidden because `tsc` skips hidden files, whatever an application's `include` and `allowJs` are.
 */
export const programs = {
  ".program.mjs": indexText(packageJson.name),
  ".program.cjs": `// The cluster that configs/Pulumi.<stack>.yaml declares.
module.exports = async () => {
  const { PostgresCluster } = await import("${packageJson.name}");
  return (await PostgresCluster.ofStack()).outputs;
};
`,
} as const;

export const projectText = (id: string, main: string): string => `name: ${projectName}
description: PostgreSQL, replicated
projectId: ${id} # tells this project's clusters from others of the same name; never change it
main: ${main}
stackConfigDir: configs
options:
  refresh: always # Pulumi detects a deleted container only in a refresh
runtime:
  name: nodejs
  options:
    typescript: false
    packagemanager: npm
    nodeargs: --allow-natives-syntax --import=${packageJson.name}/start
`;

export const stackText = (postgres: number, port: number): string => `config:
  postgres-cluster:postgres: ${postgres}
  postgres-cluster:mode: quorum # a commit is acknowledged once a standby has it, too
  postgres-cluster:port: ${port} # always reaches the primary; ${port + 1} any healthy standby
  postgres-cluster:nodes:
    - name: pg-1
    - name: pg-2
    - name: pg-3
  postgres-cluster:tuning: auto # derives PostgreSQL's settings from the resources
  postgres-cluster:resources:
    memory: 1GB # for each node
  postgres-cluster:parameters:
    max_connections: 200
`;

/** A package.json with a script per command. In the wrong folder `npm run` fails, whereas `npx` would query the registry. */
export function packageText(commands: readonly string[]): string {
  const scripts = Object.fromEntries(commands.map((command) => [command, `exec ${packageJson.name} ${command}`]));
  const { allowScripts } = packageJson;
  return `${JSON.stringify({ name: "database", private: true, type: "module", scripts, allowScripts }, null, 2)}\n`;
}
