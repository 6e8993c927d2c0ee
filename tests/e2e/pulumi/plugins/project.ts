import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { cliIn } from "../../../../src/toolchain/pulumi.ts";
import { until } from "../../../../src/util/until.ts";
import { givenHome } from "../../../support/standIns.ts";

const root = join(import.meta.dirname, "../../../..");

/** A step of the engine, from its event log. */
export interface Step {
  readonly op: string;
  /** The resource's logical name. */
  readonly name: string;
  /** Properties that force the replacement. */
  readonly keys?: string[];
  /** Properties that change. */
  readonly diffs?: string[];
  readonly detailedDiff?: Record<string, { diffKind: string }> | null;
}

export interface Run {
  readonly code: number | null;
  /** Everything that the CLI printed, without colours. */
  readonly output: string;
  readonly steps: readonly Step[];
  /** Operations by kind, e.g. `{ same: 3, update: 1 }`. */
  readonly changes: Readonly<Record<string, number>>;
}

export interface RecordedResource {
  readonly id: string;
  readonly name: string;
  readonly inputs: Record<string, unknown>;
  readonly outputs: Record<string, unknown>;
  readonly initErrors?: string[];
}

/**
 * A Pulumi project in a temporary folder with its own state. Its program is `program.ts`, of which it runs one step at a
 * time. Disposing of it destroys its stack.
 */
export class TemporaryProject implements AsyncDisposable {
  readonly directory: string;
  /** The PULUMI_HOME; may be changed between runs. */
  home = givenHome();
  /** The prefix of the names of everything that the project creates outside its folder. */
  readonly prefix = `plugins-${randomBytes(3).toString("hex")}`;
  private runs = 0;

  private constructor(directory: string) {
    this.directory = directory;
  }

  static async create(): Promise<TemporaryProject> {
    const project = new TemporaryProject(await mkdtemp(join(tmpdir(), "postgres-cluster-plugins-")));
    const { dependencies } = JSON.parse(await readFile(join(root, "package.json"), "utf8"));
    const files = {
      "index.ts": `export * from ${JSON.stringify(join(import.meta.dirname, "program.ts"))};\n`,
      "package.json": JSON.stringify({ type: "module", main: "index.ts", dependencies }),
      "Pulumi.yaml": "name: plugins\nruntime: { name: nodejs, options: { typescript: false, packagemanager: npm } }\n",
    };
    await mkdir(join(project.directory, "state"));
    await symlink(join(root, "node_modules"), join(project.directory, "node_modules"));
    for (const [name, text] of Object.entries(files)) await writeFile(join(project.directory, name), text);
    await project.pulumi("", "stack", "init", "test");
    return project;
  }

  /** Runs a verb on the stack; throws if it fails. */
  async run(verb: "preview" | "up" | "refresh" | "destroy", step: string, ...flags: string[]): Promise<Run> {
    const run = await this.start(verb, step, ...flags).ended;
    if (run.code !== 0) throw new Error(`pulumi ${verb} ended with ${run.code}:\n${run.output}`);
    return run;
  }

  start(verb: string, step: string, ...flags: string[]): { process: ChildProcess; seen: Seen; ended: Promise<Run> } {
    const log = join(this.directory, `events-${this.runs++}`);
    const confirmed = verb === "preview" ? [] : ["--yes", "--skip-preview"];
    const { process, output, ended } = this.spawn(
      step,
      verb,
      "--stack",
      "test",
      "--event-log",
      log,
      ...confirmed,
      ...flags,
    );
    const seen = async (pattern: RegExp) => {
      const found = async () => (pattern.test(output()) ? true : undefined);
      await until(found, { timeout: 60_000, onTimeout: () => new Error(`${pattern} was not printed:\n${output()}`) });
    };
    return {
      process,
      seen,
      ended: ended.then(async (code) => ({ code, output: output(), ...(await readEvents(log)) })),
    };
  }

  /** Runs any command of the CLI; returns what it printed. */
  async pulumi(step: string, ...args: string[]): Promise<string> {
    const { output, ended } = this.spawn(step, ...args);
    if ((await ended) !== 0) throw new Error(`pulumi ${args.join(" ")}: ${output()}`);
    return output();
  }

  /** The recorded resources, and the state's text with encrypted secrets. */
  async state(): Promise<{ text: string; resource(name: string): RecordedResource | undefined }> {
    const text = await this.pulumi("", "stack", "export", "--stack", "test");
    const resources: (RecordedResource & { urn: string })[] = JSON.parse(text).deployment.resources ?? [];
    return { text, resource: (name) => resources.find(({ urn }) => urn.endsWith(`::${name}`)) };
  }

  // biome-ignore lint/suspicious/noExplicitAny: the outputs of one step of the program
  async outputs(): Promise<any> {
    return JSON.parse(await this.pulumi("", "stack", "output", "--stack", "test", "--json", "--show-secrets")).outputs;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run("destroy", "");
    await rm(this.directory, { recursive: true, force: true });
  }

  private spawn(step: string, ...args: string[]) {
    const binaries = dirname(cliIn(this.home));
    const child = spawn(cliIn(this.home), [...args, "--non-interactive", "--color", "never"], {
      cwd: this.directory,
      stdio: ["ignore", "pipe", "pipe"],
      env: {
        ...process.env,
        PATH: [binaries, dirname(process.execPath), process.env.PATH].join(":"),
        PULUMI_HOME: this.home,
        PULUMI_BACKEND_URL: `file://${join(this.directory, "state")}`,
        PULUMI_CONFIG_PASSPHRASE: "plugins",
        PULUMI_SKIP_UPDATE_CHECK: "true",
        PULUMI_DEBUG_COMMANDS: "true",
        PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION: "true",
        STEP: step,
        PREFIX: this.prefix,
        DIRECTORY: this.directory,
      },
    });
    let printed = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        printed += text;
      });
    }
    const ended = new Promise<number | null>((resolve, reject) => child.on("error", reject).on("close", resolve));
    return { process: child, output: () => printed, ended };
  }
}

type Seen = (pattern: RegExp) => Promise<void>;

/** The step on a resource or, if a replacement has several, the replacement itself. */
export function stepOn(run: Run, name: string): Step {
  const steps = run.steps.filter((step) => step.name === name);
  const step = steps.find(({ op }) => op === "replace") ?? steps[0];
  if (step === undefined) throw new Error(`no step on ${name}:\n${run.output}`);
  return step;
}

async function readEvents(path: string): Promise<Pick<Run, "steps" | "changes">> {
  const text = existsSync(path) ? await readFile(path, "utf8") : "";
  const events = text.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)]));
  const metadata = events.flatMap(({ resourcePreEvent }) => resourcePreEvent?.metadata ?? []);
  return {
    steps: metadata.map((step) => ({ ...step, name: step.urn.split("::").at(-1) })),
    changes: events.find(({ summaryEvent }) => summaryEvent !== undefined)?.summaryEvent.resourceChanges ?? {},
  };
}
