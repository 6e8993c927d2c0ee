import { type ChildProcess, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Docker from "dockerode";
import type { Client, QueryResultRow } from "pg";
import { parse, stringify } from "yaml";
import { containerOf } from "../../src/docker/clusterContainers.ts";
import type { Container } from "../../src/docker/container.ts";
import type { Report } from "../../src/health/report.ts";
import { verify } from "../../src/health/verify.ts";
import type { ClusterPlan } from "../../src/model/clusterPlan.ts";
import { type ClusterSpec, type Mode, projectName, stackConfigPath } from "../../src/model/clusterSpec.ts";
import { labels } from "../../src/model/labels.ts";
import { planCluster } from "../../src/plan/planCluster.ts";
import { parseStackFile } from "../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../src/plan/stackFile/validate.ts";
import { Connections, withConnection } from "../../src/postgres/connections.ts";
import type { AppliedCluster } from "../../src/reconcile/appliedCluster.ts";
import { projectDir } from "../../src/util/project.ts";
import { keepLogs, trackLogs } from "./clusterLogs.ts";
import { environmentOfCopy } from "./environment.ts";

/** Keys of a stack file, without the project's prefix. */
export type StackConfig = Readonly<Record<string, unknown>>;

/**
 * Deploys an isolated cluster: a copy of this checkout with its own state and passphrase, a stack with a random name,
 * free ports. Three nodes, pg-1 to pg-3, unless `config` lists others. `await using` removes all of it, and so does the
 * end of this process, even by a kill.
 */
export async function startCluster(mode: Mode, config: StackConfig = {}): Promise<TestCluster> {
  const cluster = await TestCluster.create({ mode, ...config });
  await cluster.start();
  return cluster;
}

/** Commands that never change Pulumi's state, which takes a second to read. */
const leavesState = [
  "status",
  "verify",
  "preview",
  "psql",
  "url",
  "logs",
  "backup",
  "backups",
  "switchover",
  "import",
  "drain",
  "undrain",
];

export interface CommandResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Calls `action` with a command's process group, as soon as the command has printed `words`. */
interface Trigger {
  readonly words: string;
  readonly action: (group: number) => void;
}

export class TestCluster implements AsyncDisposable {
  /** The stack's name, with which the names of all its containers, volumes and networks begin. */
  readonly name: string;
  /** The copy of the checkout. */
  readonly directory: string;
  /** A prefix for each command, such as `nsenter`, so that the command runs on another host. */
  before: readonly string[] = [];
  private config: StackConfig;
  private readonly secrets: string[] = [];
  /** The process groups of the running commands. */
  private readonly running = new Set<number>();
  private applied: Promise<AppliedCluster> | undefined;
  private readonly connections = new Connections();
  /** Removes everything once its standard input ends. That input lists the running commands. */
  private readonly reaper: ChildProcess;

  private constructor(config: StackConfig) {
    this.name = `it${Array.from({ length: 6 }, () => randomInt(36).toString(36)).join("")}`;
    this.directory = mkdtempSync(join(tmpdir(), `postgres-cluster-${this.name}-`));
    this.config = config;
    const script = join(import.meta.dirname, "reaper.ts");
    this.reaper = spawn(process.execPath, [script, this.name, this.directory], {
      detached: true,
      stdio: ["pipe", "ignore", "inherit"],
    });
  }

  /** Only writes the stack's file: for tests of what comes before the first `up`. */
  static async create(config: StackConfig): Promise<TestCluster> {
    const port = await freePorts();
    const nodes = ["pg-1", "pg-2", "pg-3"].map((name) => ({ name }));
    const cluster = new TestCluster({ port, nodes, ...config });
    const excluded = /(^|\/)(node_modules|\.git|\.pulumi-.*|\.postgres-cluster|tests|docs|Pulumi\.[^/]+\.yaml)$/;
    cpSync(projectDir, cluster.directory, {
      recursive: true,
      filter: (path) => !excluded.test(path.slice(projectDir.length)),
    });
    symlinkSync(join(projectDir, "node_modules"), join(cluster.directory, "node_modules"));
    cluster.configure({});
    trackLogs(cluster);
    return cluster;
  }

  /** Edits the stack's file; undefined removes a key. `up` applies it. What `rotate` has written there stays. */
  configure(changes: StackConfig): void {
    const file = join(this.directory, stackConfigPath(this.name));
    const written = existsSync(file) ? parse(readFileSync(file, "utf8")) : {};
    const kept = ["rotation", ...this.secrets].map((key) => [
      key,
      written.config?.[`${projectName}:${key}`] ?? this.config[key],
    ]);
    this.config = { ...this.config, ...Object.fromEntries(kept), ...changes };
    const entries = Object.entries(this.config).filter(([, value]) => value !== undefined);
    const config = Object.fromEntries(entries.map(([key, value]) => [`${projectName}:${key}`, value]));
    writeFileSync(file, stringify({ ...(this.secrets.length > 0 && written), config }));
  }

  /** Like `configure`, but no key of the previous file stays. */
  replaceConfig(config: StackConfig): void {
    this.config = {};
    this.configure({ rotation: undefined, ...config });
  }

  /** `configure` keeps this secret. */
  async setSecret(key: string, value: string): Promise<void> {
    await this.pulumi("config", "set", "--secret", key, value);
    this.secrets.push(key);
  }

  /** What the stack's file declares. */
  get spec(): ClusterSpec {
    const text = readFileSync(join(this.directory, stackConfigPath(this.name)), "utf8");
    return validateSpec(parseStackFile(this.name, text));
  }

  get plan(): ClusterPlan {
    return planCluster(this.spec);
  }

  /** The command line's entry point in the checked-out code. */
  private get main(): string {
    const ofOlderReleases = ["commands/main.ts", "src/commands/main.ts"];
    return ofOlderReleases.find((path) => existsSync(join(this.directory, path))) ?? "src/cli/main.ts";
  }

  /** The user's command, `npm run VERB -- --stack …`, which must succeed. */
  async run(verb: string, ...options: readonly string[]): Promise<CommandResult> {
    const result = await this.try(verb, ...options);
    if (result.exitCode === 0) return result;
    throw new Error(`${verb} ended with exit code ${result.exitCode}:\n${result.stdout}\n${result.stderr}`);
  }

  /** Like `run`, but the exit code may be anything. */
  async try(verb: string, ...options: readonly string[]): Promise<CommandResult> {
    if (!leavesState.includes(verb)) this.applied = undefined;
    return this.node([this.main, verb, "--stack", this.name, ...options]);
  }

  /** Like `try`, with a Ctrl-C as soon as the command has printed `words`. */
  async interrupt(words: string, verb: string, ...options: readonly string[]): Promise<CommandResult> {
    return this.disturb(words, (group) => process.kill(-group, "SIGINT"), verb, ...options);
  }

  /** Like `try`, and calls `action` as soon as the command has printed `words`. Waits for both, and throws if the words never come. */
  async disturb(
    words: string,
    action: (group: number) => unknown,
    verb: string,
    ...options: readonly string[]
  ): Promise<CommandResult> {
    this.applied = undefined;
    const printed = Promise.withResolvers<number>();
    const args = [this.main, verb, "--stack", this.name, ...options];
    const ended = this.process(process.execPath, args, { words, action: printed.resolve }).then((result) => {
      printed.reject(new Error(`${verb} ended without printing "${words}":\n${result.stdout}\n${result.stderr}`));
      return result;
    });
    const [result] = await Promise.all([ended, printed.promise.then(action)]);
    return result;
  }

  /** Pulumi's own command, on this stack, as a user calls it. */
  async pulumi(...args: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.tryBy("pulumi", args);
    if (exitCode !== 0) throw new Error(`pulumi ${args[0]} ended with exit code ${exitCode}:\n${stdout}\n${stderr}`);
    return stdout;
  }

  /** A command of Pulumi or of this project, on this stack. The exit code may be anything. */
  tryBy(tool: "pulumi" | "npm", args: readonly string[], at?: Trigger): Promise<CommandResult> {
    this.applied = undefined;
    if (tool === "npm") return this.process(process.execPath, [this.main, ...args, "--stack", this.name], at);
    const script = `eval "$("$0" "$1" env --stack "$2")"; stack="$2"; shift 2; exec pulumi "$@" --stack "$stack"`;
    return this.process("bash", ["-ec", script, process.execPath, this.main, this.name, ...args], at);
  }

  /** Runs a printed command in a shell in the stack's folder, as a user pastes it. It must succeed. Returns its stdout. */
  async paste(line: string): Promise<string> {
    if (!line.startsWith("npm run psql ")) this.applied = undefined;
    const { exitCode, stdout, stderr } = await this.process("bash", ["-c", line]);
    if (exitCode !== 0) throw new Error(`${line}\nended with exit code ${exitCode}:\n${stdout}\n${stderr}`);
    return stdout;
  }

  /** Kills all running commands and their children, as a crash of the machine would. */
  kill(): void {
    for (const group of this.running) process.kill(-group, "SIGKILL");
  }

  async up(...options: readonly string[]): Promise<CommandResult> {
    return this.run("up", "--yes", ...options);
  }

  /** The first `up`; if it fails, everything is removed. */
  async start(): Promise<void> {
    try {
      await this.up();
    } catch (error) {
      await this[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Runs only the verification that ends `up`. */
  async verify(): Promise<Report> {
    const { plan, secrets } = await this.lastApplied();
    return verify(plan, secrets, this.connections);
  }

  /** Routes to the primary, or to a standby with `readOnly`. */
  async connectionString({ readOnly = false } = {}): Promise<string> {
    const applied = await this.lastApplied();
    return readOnly ? applied.readOnlyConnectionString : applied.connectionString;
  }

  /** `arbiter`, `proxy`, or a node's. */
  container(name: string): Container {
    return containerOf(this.plan, name);
  }

  /** Runs a shell command as postgres in a container; it must succeed. */
  shell(name: string, script: string): Promise<string> {
    return this.container(name).run(["bash", "-c", script]);
  }

  /** Removes the containers of the stacks that `restore --as` has created from this one. The reaper removes their volumes. */
  async removeCopies(): Promise<void> {
    const docker = new Docker();
    const found = await docker.listContainers({ all: true, filters: { name: [`^${this.name}-`] } });
    const copies = found.filter(({ Labels }) => Labels[labels.stack] !== this.name);
    await Promise.all(copies.map(({ Id }) => docker.getContainer(Id).remove({ force: true })));
  }

  /** Removes a volume of the stack. No container may be using it. */
  async removeVolume(name: string): Promise<void> {
    await new Docker().getVolume(`${this.name}-${name}`).remove();
  }

  /** Runs one statement as superuser on a node, over its socket; tables need no schema. */
  async sql<Row extends QueryResultRow>(node: string, statement: string, database?: string): Promise<Row[]> {
    const work = async (client: Client) => {
      await client.query("set search_path = public");
      return client.query<Row>(statement);
    };
    return (await withConnection(this.container(node), work, database)).rows;
  }

  /** The node that accepts writes, among `nodes`. */
  async primary(nodes: readonly string[] = this.plan.nodes.map(({ name }) => name)): Promise<string> {
    for (const name of nodes) {
      const [row] = await this.sql(name, "select pg_is_in_recovery() as standby").catch(() => []);
      if (row?.standby === false) return name;
    }
    throw new Error(`no node of ${this.name} accepts writes`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await keepLogs(this);
    await this.connections[Symbol.asyncDispose]();
    const ended = once(this.reaper, "exit");
    this.reaper.stdin!.end();
    const [code] = await ended;
    if (code !== 0) throw new Error(`the cleanup of ${this.name} failed, and left resources behind`);
  }

  /** Needs the current code: older releases have these modules at other paths. */
  private lastApplied(): Promise<AppliedCluster> {
    // In a process of its own, because the project's location and Pulumi's settings belong to a process.
    const script = `const { prepare } = await import("./src/toolchain/prepare.ts");
      const { appliedCluster } = await import("./src/reconcile/appliedCluster.ts");
      const stack = ${JSON.stringify(this.name)};
      const applied = await appliedCluster(await prepare({ pulumi: true }), stack);
      process.stdout.write(JSON.stringify(applied));`;
    this.applied ??= this.node(["--input-type=module", "--eval", script]).then(({ exitCode, stdout, stderr }) => {
      if (exitCode !== 0) throw new Error(stderr);
      return JSON.parse(stdout);
    });
    return this.applied;
  }

  private node(args: readonly string[]): Promise<CommandResult> {
    return this.process(process.execPath, args);
  }

  private async process(command: string, args: readonly string[], at?: Trigger): Promise<CommandResult> {
    const [first = "", ...rest] = [...this.before, command, ...args];
    const child = spawn(first, rest, {
      cwd: this.directory,
      env: {
        ...environmentOfCopy(),
        // All copies share what is compiled.
        NODE_COMPILE_CACHE: join(this.directory, "node_modules", ".cache", "node-compile"),
        NODE_COMPILE_CACHE_PORTABLE: "1",
      },
      // A process group of its own, which the reaper can end.
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.running.add(child.pid!);
    this.reaper.stdin!.write(`+${child.pid}\n`);
    const output = { stdout: "", stderr: "" };
    for (const name of ["stdout", "stderr"] as const) {
      child[name].setEncoding("utf8").on("data", (text: string) => {
        const wasSeen = at === undefined || Object.values(output).some((each) => each.includes(at.words));
        output[name] += text;
        if (!wasSeen && output[name].includes(at.words)) at.action(child.pid!);
      });
    }
    const [exitCode] = await once(child, "close");
    this.running.delete(child.pid!);
    this.reaper.stdin!.write(`-${child.pid}\n`);
    return { exitCode: exitCode ?? 1, ...output };
  }
}

/** The ports that this process has handed out. They may not be in use yet. */
const chosen = new Set<number>();

/** The first of two neighbouring ports that are free, below Linux's range for outgoing connections. */
export async function freePorts(): Promise<number> {
  for (;;) {
    const port = 20_000 + 2 * randomInt(6_000);
    if (chosen.has(port) || !(await isFree(port)) || !(await isFree(port + 1))) continue;
    chosen.add(port);
    return port;
  }
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer().listen(port, "127.0.0.1");
  try {
    await once(server, "listening");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EADDRINUSE") return false;
    throw error;
  }
  server.close();
  await once(server, "close");
  return true;
}
