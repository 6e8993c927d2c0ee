import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import type { Server, ServerUnaryCall, ServerWritableStream, sendUnaryData } from "@grpc/grpc-js";
import type * as messages from "@pulumi/pulumi/proto/language_pb.js";
import type { PluginServices } from "./protocol.ts";
import { SharedPlugins } from "./sharing.ts";

const require = createRequire(import.meta.url);
const grpc: typeof import("@grpc/grpc-js") = require("@grpc/grpc-js");
const empty: typeof import("google-protobuf/google/protobuf/empty_pb.js") = require("google-protobuf/google/protobuf/empty_pb.js");
const plugin: typeof import("@pulumi/pulumi/proto/plugin_pb.js") = require("@pulumi/pulumi/proto/plugin_pb.js");
const language: typeof messages = require("@pulumi/pulumi/proto/language_pb.js");

/** Pulumi's language host for Node: lists the program's plugins and runs the program. */
export class LanguageHost implements PluginServices {
  readonly #version: string;
  #engineAddress: string;
  readonly #cancelled = new AbortController();
  readonly #running = new Set<Promise<unknown>>();
  readonly #shared = new SharedPlugins();
  #offered: Promise<void> | undefined;

  constructor(version: string, engineAddress: string) {
    this.#version = version;
    this.#engineAddress = engineAddress;
  }

  register(server: Server): void {
    const handlers: Record<string, (request: never) => unknown> = {
      handshake: (request: messages.LanguageHandshakeRequest) => {
        this.#engineAddress = request.getEngineAddress() || this.#engineAddress;
        return new language.LanguageHandshakeResponse();
      },
      getPluginInfo: () => new plugin.PluginInfo().setVersion(this.#version),
      getRequiredPackages: async (request: messages.GetRequiredPackagesRequest) => {
        const plugins = requiredPlugins(request.getInfo()?.getProgramDirectory() ?? ".");
        this.#offered ??= this.#share(plugins);
        await this.#offered;
        return new language.GetRequiredPackagesResponse().setPackagesList(
          plugins.map(({ name, version, server }) =>
            new plugin.PackageDependency().setKind("resource").setName(name).setVersion(version).setServer(server),
          ),
        );
      },
      getProgramDependencies: (request: messages.GetProgramDependenciesRequest) =>
        new language.GetProgramDependenciesResponse().setDependenciesList(
          installedPackages(request.getInfo()?.getProgramDirectory() ?? ".").map(({ name = "", version = "" }) =>
            new language.DependencyInfo().setName(name).setVersion(version),
          ),
        ),
      about: () => new language.AboutResponse().setExecutable(process.execPath).setVersion(process.version),
      runtimeOptionsPrompts: () => new language.RuntimeOptionsResponse(),
      template: () => new language.TemplateResponse(),
      run: async (request: messages.RunRequest) => {
        const program = runProgram(request, this.#engineAddress, this.#cancelled.signal);
        this.#running.add(program);
        const { error = "", bail = false } = await program.finally(() => this.#running.delete(program));
        return new language.RunResponse().setError(error).setBail(bail);
      },
      cancel: () => {
        this.#cancelled.abort();
        return new empty.Empty();
      },
    };
    server.addService(require("@pulumi/pulumi/proto/language_grpc_pb.js").LanguageRuntimeService, {
      ...Object.fromEntries(Object.entries(handlers).map(([name, handler]) => [name, unary(handler)])),
      installDependencies: (call: ServerWritableStream<unknown, unknown>) => {
        const details = "dependencies are installed by npm ci in the program's folder, not by this language host";
        call.emit("error", { code: grpc.status.FAILED_PRECONDITION, details });
      },
    });
  }

  async close(): Promise<void> {
    this.#cancelled.abort();
    await Promise.allSettled([...this.#running, this.#shared.close()]);
  }

  /**
   * Serves the resource plugins from this process. The engine asks for the required packages before it starts any plugin, also for
   * the refresh that precedes the program. A plugin script that finds no offer starts its own process.
   */
  async #share(plugins: readonly { readonly name: string; readonly version: string }[]): Promise<void> {
    const home = process.env.PULUMI_HOME;
    if (home === undefined) return;
    const offers = plugins.map(({ name, version }) =>
      this.#shared
        .offer(home, this.#engineAddress, name, version.slice(1))
        .catch((error) => process.stderr.write(`${name}: ${(error as Error).message}\n`)),
    );
    await Promise.all(offers);
  }
}

function unary(handler: (request: never) => unknown) {
  return (call: ServerUnaryCall<unknown, unknown>, respond: sendUnaryData<unknown>) => {
    (async () => handler(call.request as never))().then(
      (response) => respond(null, response),
      (error: Error) => respond({ code: grpc.status.UNKNOWN, details: error.message }),
    );
  };
}

/** The parts of a package.json that matter to Pulumi. */
interface PackageFile {
  name?: string;
  version?: string;
  dependencies?: Record<string, string>;
  devDependencies?: Record<string, string>;
  pulumi?: { resource?: boolean; name?: string; version?: string; server?: string };
}

/**
 * The packages listed in the program's package.json, as installed. Packages that are not installed are omitted: whether
 * they are needed shows when the program runs.
 */
function installedPackages(programDirectory: string): PackageFile[] {
  const program = readPackage(join(programDirectory, "package.json"));
  const names = Object.keys({ ...program?.dependencies, ...program?.devDependencies });
  return names.flatMap((name) => readPackage(join(programDirectory, "node_modules", name, "package.json")) ?? []);
}

/** The resource plugins of those packages, according to the `pulumi` section of their package.json. */
function requiredPlugins(programDirectory: string) {
  return installedPackages(programDirectory)
    .filter(({ pulumi }) => pulumi?.resource === true)
    .map(({ name = "", version = "", pulumi }) => ({
      name: pulumi?.name ?? name.replace(/^@pulumi\//, ""),
      version: `v${(pulumi?.version ?? version).replace(/^v/, "")}`,
      server: pulumi?.server ?? "",
    }));
}

function readPackage(path: string): PackageFile | undefined {
  try {
    return JSON.parse(readFileSync(path, "utf8")) as PackageFile;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw new Error(`${path} cannot be read: ${(error as Error).message}`);
  }
}

/** The SDK's exit code for an error that has already been reported (sdk/nodejs/cmd/run in pulumi/pulumi). */
const reportedExitCode = 32;
const killAfterMs = 5000;

/**
 * Runs the Pulumi program in a separate process, with the Node that runs this file, and waits for it to exit. It
 * inherits our output, which the engine shows. An abort interrupts it, and kills it five seconds later.
 */
async function runProgram(
  request: messages.RunRequest,
  engineAddress: string,
  signal: AbortSignal,
): Promise<{ error?: string; bail?: boolean }> {
  const { typescript, nodeargs = "" } = (request.getInfo()?.getOptions()?.toJavaScript() ?? {}) as {
    typescript?: boolean;
    nodeargs?: string;
  };
  const child = spawn(
    process.execPath,
    [...nodeargs.split(/\s+/).filter(Boolean), ...sdkCommand(request, engineAddress)],
    {
      stdio: ["ignore", "inherit", "inherit"],
      env: {
        ...process.env,
        PULUMI_CONFIG: JSON.stringify(programConfig(request)),
        PULUMI_CONFIG_SECRET_KEYS: JSON.stringify(request.getConfigsecretkeysList()),
        ...(typescript === false ? {} : { PULUMI_NODEJS_TYPESCRIPT: "true" }),
      },
    },
  );
  let killTimer: NodeJS.Timeout | undefined;
  const interrupt = () => {
    child.kill("SIGINT");
    killTimer = setTimeout(() => child.kill("SIGKILL"), killAfterMs);
  };
  if (signal.aborted) interrupt();
  signal.addEventListener("abort", interrupt);
  try {
    const code = await new Promise<number>((resolve, reject) => {
      child.on("error", reject);
      child.on("exit", (exitCode) => resolve(exitCode ?? -1));
    });
    if (code === 0) return {};
    return code === reportedExitCode ? { bail: true } : { error: `Program exited with non-zero exit code: ${code}` };
  } finally {
    signal.removeEventListener("abort", interrupt);
    clearTimeout(killTimer);
  }
}

/** The SDK's script that runs a program, resolved as the program itself would, and its arguments. */
function sdkCommand(request: messages.RunRequest, engineAddress: string): string[] {
  const info = request.getInfo();
  const directory = info?.getProgramDirectory() ?? request.getPwd();
  let runner: string;
  try {
    runner = createRequire(join(directory, "package.json")).resolve("@pulumi/pulumi/cmd/run");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "MODULE_NOT_FOUND") throw error;
    throw new Error("It looks like the Pulumi SDK has not been installed. Have you run npm ci?");
  }
  const flags = {
    monitor: request.getMonitorAddress(),
    engine: engineAddress,
    organization: request.getOrganization(),
    project: request.getProject(),
    "root-directory": info?.getRootDirectory(),
    stack: request.getStack(),
    pwd: directory,
    parallel: String(request.getParallel()),
  };
  return [
    runner,
    ...Object.entries(flags).flatMap(([name, value]) => (value ? [`--${name}`, value] : [])),
    ...(request.getDryrun() ? ["--dry-run"] : []),
    info?.getEntryPoint() || ".",
    ...request.getArgsList(),
  ];
}

/** The SDK reads keys as `project:config:key` as well as `project:key`; the official host sends the first form. */
function programConfig(request: messages.RunRequest): Record<string, string> {
  const entries = request.getConfigMap().toObject() as [string, string][];
  return Object.fromEntries(entries.map(([key, value]) => [key.replace(/^([^:]+):(?!config:)/, "$1:config:"), value]));
}
