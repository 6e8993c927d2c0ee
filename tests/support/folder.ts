import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect } from "vitest";
import { freePorts } from "./cluster.ts";
import { environmentOfNewUser } from "./environment.ts";

/** An empty folder, and a name that prefixes all Docker resources created from it. */
export class Folder implements AsyncDisposable {
  readonly name = `itp${Math.random().toString(36).slice(2, 8)}`;
  readonly path = mkdtempSync(join(tmpdir(), `postgres-cluster-${this.name}-`));
  private readonly reaper = spawn(process.execPath, [join(import.meta.dirname, "reaper.ts"), this.name, this.path], {
    detached: true,
    stdio: ["pipe", "ignore", "inherit"],
  });

  /** Runs a script in a clean environment, without this checkout on the PATH. */
  async shell(script: string): Promise<string> {
    const { HOME, PULUMI_CREDENTIALS_PATH } = process.env;
    const env = { ...environmentOfNewUser(), HOME, PULUMI_CREDENTIALS_PATH };
    const options = { cwd: this.path, env, maxBuffer: 2 ** 26 };
    try {
      return (await promisify(execFile)("bash", ["-ec", script], options)).stdout;
    } catch (error) {
      const { message, stdout, stderr } = error as Error & { stdout: string; stderr: string };
      throw new Error(`${message}\n${stdout}\n${stderr}`);
    }
  }

  /** What a script that must fail has printed. */
  refusal(script: string): Promise<string> {
    return this.shell(script).then(
      (output) => Promise.reject(new Error(`${script} did not fail:\n${output}`)),
      ({ message }: Error) => message,
    );
  }

  write(files: Readonly<Record<string, string | object>>): void {
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(this.path, name), typeof text === "string" ? text : JSON.stringify(text));
    }
  }

  edit(file: string, ...changes: readonly (readonly [from: string, to: string])[]): void {
    const path = join(this.path, file);
    let text = readFileSync(path, "utf8");
    for (const [from, to] of changes) {
      expect(text).toContain(from);
      text = text.replaceAll(from, to);
    }
    writeFileSync(path, text);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.reaper.stdin.end();
    const [code] = await once(this.reaper, "exit");
    if (code !== 0) throw new Error(`the cleanup of ${this.name} failed, and left resources behind`);
  }
}

/** Other tests run at the same time, so the port that `init` has found free may not stay so. */
export async function choosePort(folder: Folder, project: string): Promise<void> {
  const file = `${project}/configs/Pulumi.${folder.name}.yaml`;
  await folder.shell(`sed -i -e 's/:port: [0-9]*/:port: ${await freePorts()}/' -e /pg-3/d ${file}`);
}
