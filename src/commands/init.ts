import { spawn } from "node:child_process";
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "yaml";
import packageJson from "../../package.json" with { type: "json" };
import { isInstalled, run } from "../core/command.ts";
import { projectName, stackConfigPath } from "../core/spec.ts";
import { UserError } from "../core/userError.ts";
import { modules } from "../toolchain/compileCache.mjs";
import { newestPostgres } from "../toolchain/newestPostgres.ts";
import { ifThere } from "../toolchain/project.ts";
import { commonProgramText, programText } from "./programText.ts";
import { inCharge } from "./signals.ts";

/**
 * All that a folder needs besides the package. Nothing here follows from its version, so nothing has to be merged later. `postgres`: its
 * version. At the end, the program's name, and what it says.
 */
const files = (
  stack: string,
  postgres: number,
  [name, text]: readonly [string, string],
): Readonly<Record<string, string>> => ({
  "Pulumi.yaml": `name: ${projectName}
description: PostgreSQL, replicated
main: ${name}
stackConfigDir: configs
options:
  refresh: always # a container that is gone shows only when Pulumi looks
runtime:
  name: nodejs
  options:
    typescript: false # Node runs it as it is
    packagemanager: npm
    nodeargs: --import=postgres-cluster/start
`,
  [name]: text,
  [stackConfigPath(stack)]: `config:
  postgres-cluster:postgres: ${postgres}
  postgres-cluster:mode: quorum # a commit is acknowledged once a standby has it, too
  postgres-cluster:port: 5442 # always leads to the primary; 5443 to any healthy standby
  postgres-cluster:nodes:
    - name: pg-1
    - name: pg-2
    - name: pg-3
  postgres-cluster:parameters:
    max_connections: 200
`,
  "package.json": `${JSON.stringify({ private: true, type: "module" }, null, 2)}\n`,
});

const ignored = ["node_modules", ".pulumi-home", ".pulumi-state", ".postgres-cluster"];
const ignoredText = "# Pulumi's state and this folder's passphrase: keep them elsewhere as well";

/**
 * Makes a folder from which a cluster can be brought up. Leaves every file as it is that is there already, so it may be that of an
 * application.
 */
export async function init(folder: string, stack: string): Promise<number> {
  if (!isInstalled) throw new UserError(`This is a clone, which has all that it needs: ${run("up")} --stack quorum`);
  const read = (path: string) => ifThere(() => readFileSync(join(folder, path), "utf8"));
  const project = parse(read("Pulumi.yaml") ?? `name: ${projectName}`);
  if (project?.name !== projectName) throw new UserError(otherProgram);
  ignoreSecrets(folder, read(".gitignore"));
  const postgres = await newestPostgres();
  for (const [path, text] of Object.entries(files(stack, postgres, programFor(read, project.main)))) {
    const file = join(folder, path);
    const isThere = existsSync(file);
    process.stderr.write(`${isThere ? "kept" : "made"} ${path}\n`);
    if (isThere) continue;
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
  const { dependencies, devDependencies } = JSON.parse(read("package.json")!);
  if (!(packageJson.name in { ...dependencies, ...devDependencies })) {
    const code = await inCharge(
      spawn("npm", ["install", "--no-audit", "--no-fund", source()], { cwd: folder, stdio: ["ignore", 2, 2] }),
    );
    if (code !== 0) return code;
  }
  process.stdout.write(`Next: ${run("up")} --stack ${stack}\n`);
  return 0;
}

const otherProgram = `Pulumi.yaml is that of another program. Nothing was changed. Run this in a folder of its own, or have your program make the cluster: npm install ${packageJson.name}, and new PostgresCluster(…)`;

/**
 * Pulumi loads a program as the package.json beside it says, and an application may have an index.ts of its own. `present`: which
 * one an earlier run has chosen.
 */
function programFor(read: (path: string) => string | undefined, present?: string): [name: string, text: string] {
  const isModule = JSON.parse(read("package.json") ?? '{ "type": "module" }').type === "module";
  const free = read("index.ts") === undefined ? "index.ts" : "postgres-cluster.ts";
  if (isModule) return [present ?? free, programText(packageJson.name)];
  return [present ?? "postgres-cluster.cjs", commonProgramText(packageJson.name)];
}

/** Else the next commit would hold the folder's passphrase. */
function ignoreSecrets(folder: string, present: string | undefined): void {
  const lines = (present ?? "").split("\n").map((line) => line.trim().replaceAll(/^\/|\/$/g, ""));
  const missing = ignored.filter((each) => !lines.includes(each));
  process.stderr.write(`${present === undefined ? "made" : missing.length > 0 ? "extended" : "kept"} .gitignore\n`);
  if (missing.length === 0) return;
  const gap = present && !present.endsWith("\n") ? "\n" : "";
  appendFileSync(join(folder, ".gitignore"), `${gap}${ignoredText}\n${missing.join("\n")}\n`);
}

/** Where this package was installed from: what \`npx\` was given, or else the registry. */
function source(): string {
  const { name, version } = packageJson;
  const { dependencies = {} } = JSON.parse(readFileSync(join(dirname(modules), "package.json"), "utf8"));
  const given: string | undefined = dependencies[name];
  if (given === undefined || /^[\d^~]/.test(given)) return `${name}@^${version}`;
  return given.startsWith("file:") ? join(dirname(modules), given.slice("file:".length)) : given;
}
