#!/usr/bin/env node
// The entry point of every command; runs on Node 20 or newer. In a clone, it syncs node_modules with package-lock.json.
// Then it starts cli/main on the bundled Node. It loads nothing that the usual case does not need.
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { constants, homedir } from "node:os";
import { dirname, join } from "node:path";
import { compileCache, modules, root as project } from "./compileCache.mjs";

const isClone = modules === join(project, "node_modules");
// Inside node_modules, so that both are deleted together; written only after a successful install.
const stampFile = join(modules, ".postgres-cluster-installed");

/** Identifies what node_modules depends on. */
function wantedStamp() {
  const lockFile = readFileSync(join(project, "package-lock.json"));
  return `${createHash("sha256").update(lockFile).digest("hex")} ${process.platform} ${process.arch}\n`;
}

/** Whether node_modules matches the lock file, including when the user ran `npm install` themselves. */
function isInstalled(stamp) {
  if (existsSync(stampFile) && readFileSync(stampFile, "utf8") === stamp) return true;
  // npm's record of the contents of node_modules, written when an install has finished.
  const record = join(modules, ".package-lock.json");
  if (!existsSync(record)) return false;
  const [installed, wanted] = [record, join(project, "package-lock.json")].map(
    (file) => JSON.parse(readFileSync(file, "utf8")).packages,
  );
  const hasWantedVersion = (path) => installed[path]?.version === wanted[path]?.version;
  const missing = Object.keys(wanted).filter((path) => path !== "" && !installed[path] && !wanted[path].optional);
  if (missing.length > 0 || !Object.keys(installed).every(hasWantedVersion)) return false;
  writeFileSync(stampFile, stamp);
  return true;
}

function npmCi() {
  const options = [
    "ci",
    "--include=dev",
    "--include=optional",
    "--loglevel=error",
    "--ignore-scripts",
    "--no-audit",
    "--no-fund",
  ];
  // Under `npm run`, use the same npm that the user called.
  const npm = process.env.npm_execpath;
  const [command, args] = npm?.endsWith("npm-cli.js") ? [process.execPath, [npm, ...options]] : ["npm", options];
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { cwd: project, stdio: ["ignore", 2, 2] });
    child.on("error", reject);
    child.on("exit", (code, signal) => {
      if (code === 0) resolve();
      else reject(new Error(`npm ci failed (${signal ?? `exit code ${code}`}); its message is above.`));
    });
  });
}

/** `npm ci` would empty the target of a symlinked node_modules, which other checkouts may share. */
function refuseSymlinkedModules() {
  if (!lstatSync(modules, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  throw new Error(
    `${modules} is a link, and its target does not match package-lock.json. Nothing was changed, because other checkouts may use ` +
      `it. To install separate dependencies, remove the link and run the command again: rm '${modules.replaceAll("'", "'\\''")}'`,
  );
}

async function install(stamp) {
  refuseSymlinkedModules();
  const { exclusively } = await import("../util/exclusively.mjs");
  await exclusively(
    `npm ci in ${project}`,
    async () => {
      if (isInstalled(stamp)) return; // installed by the process that held the lock
      const start = performance.now();
      process.stderr.write("Installing dependencies (npm ci) …\n");
      await npmCi();
      writeFileSync(stampFile, stamp);
      process.stderr.write(`Installed dependencies in ${((performance.now() - start) / 1000).toFixed(1)} s.\n`);
    },
    () => process.stderr.write("Waiting for another command that installs dependencies …\n"),
  );
}

/** The Node that runs TypeScript: the one in node_modules if there is one for this platform, else this one if it can. */
function chooseNode() {
  // Not through the link in .bin, which pnpm does not create here.
  const bundled = join(modules, `node-${process.platform}-${process.arch}`, "bin", "node");
  if (existsSync(bundled)) return bundled;
  const [major, minor] = process.versions.node.split(".").map(Number);
  if (major > 22 || (major === 22 && minor >= 18)) return process.execPath;
  throw new Error(
    `Node ${process.versions.node} (${process.execPath}) cannot run TypeScript, and node_modules has no Node for ` +
      `${process.platform}-${process.arch}. Install Node 22.18 or newer and run the command again.`,
  );
}

function startCli(node) {
  const env = { NODE_COMPILE_CACHE: compileCache, ...process.env };
  const main = join(project, "src", "cli", isClone ? "main.ts" : "main.js");
  const child = spawn(node, [main, ...process.argv.slice(2)], {
    stdio: ["inherit", "inherit", "inherit", "ipc"],
    env,
  });
  // A terminal, `timeout` and npm signal either the whole process group or only this process. Only the child knows
  // whether it was signalled too, so it gets a message instead of a second signal. See util/signals.ts.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => child.connected && child.send({ signal }, () => {}));
  }
  child.on("error", fail);
  child.on("exit", (code, signal) => process.exit(signal === null ? code : 128 + constants.signals[signal]));
}

/** Sets USER and HOME if missing: a CI job's user may have no name, which Pulumi needs, and no home for Pulumi, npm and Go. */
function ensureUserAndHome() {
  process.env.USER ||= `${process.getuid()}`;
  let home = "/";
  try {
    home = homedir();
  } catch (error) {
    if (error.info?.code !== "ENOENT") throw error;
  }
  if (home !== "/" && existsSync(home)) return;
  process.env.HOME = join(dirname(modules), ".pulumi-home", "user");
  mkdirSync(process.env.HOME, { recursive: true });
}

function fail(error) {
  process.stderr.write(`${error.message}\n`);
  process.exit(1);
}

try {
  ensureUserAndHome();
  if (isClone) {
    const stamp = wantedStamp();
    if (!isInstalled(stamp)) await install(stamp);
  }
  startCli(chooseNode());
} catch (error) {
  fail(error);
}
