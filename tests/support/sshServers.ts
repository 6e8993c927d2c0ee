import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { vi } from "vitest";
import { buildImage } from "../../src/docker/buildImage.ts";
import { engineAt } from "../../src/docker/engine.ts";
import type { Hosts } from "./hosts.ts";
import { until } from "./until.ts";

const image = "postgres-cluster-ssh-server";

/** OpenSSH with its default configuration on simulated hosts. The user `deploy` is not root, and may use the host's Engine. */
export class SshServers implements Disposable {
  private readonly folder = mkdtempSync(join(tmpdir(), "ssh-"));
  private readonly hosts: Hosts;

  /** Puts an `ssh` on the PATH that runs the real client in the hosts' network, without the developer's own keys and configuration. */
  constructor(hosts: Hosts) {
    this.hosts = hosts;
    const { folder } = this;
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", `${folder}/key`]);
    writeFileSync(
      `${folder}/config`,
      `IdentityFile ${folder}/key\nIdentityAgent none\nUserKnownHostsFile ${folder}/known_hosts\n`,
    );
    const client = execFileSync("sh", ["-c", "command -v ssh"], { encoding: "utf8" }).trim();
    const script = `#!/bin/sh\nexec ${hosts.fromOutside.join(" ")} ${client} -F ${folder}/config "$@"\n`;
    writeFileSync(`${folder}/ssh`, script, { mode: 0o755 });
    vi.stubEnv("PATH", `${folder}:${process.env.PATH}`);
  }

  docker = (host: number): string => `ssh://deploy@${this.hosts.address(host)}`;

  /** The server also starts whenever its host boots. */
  async install(host: number): Promise<void> {
    await this.loadImage(host);
    await this.start(host);
  }

  async loadImage(host: number): Promise<void> {
    await buildImage(engineAt(), { name: image, build: { context: join(import.meta.dirname, "sshServer") } }, () => {});
    const engine = engineAt(this.hosts.docker(host));
    await text(await engine.loadImage(await engineAt().getImage(image).get()));
  }

  /** `hostKey`: a private ECDSA key, instead of that in the image. */
  async start(host: number, hostKey = ""): Promise<void> {
    const server = await engineAt(this.hosts.docker(host)).createContainer({
      name: "sshd",
      Image: image,
      Env: [`AUTHORIZED_KEY=${readFileSync(`${this.folder}/key.pub`, "utf8")}`, `HOST_KEY=${hostKey}`],
      HostConfig: {
        NetworkMode: "host",
        Binds: [`${new URL(this.hosts.docker(host)).pathname}:/run/docker.sock`],
        RestartPolicy: { Name: "always" },
      },
    });
    await server.start();
    const log = async () => (await server.logs({ stderr: true })).toString();
    const isListening = async () => (await log()).includes("Server listening") || undefined;
    await until(isListening, { timeout: 30_000, onTimeout: async () => new Error(await log()) });
  }

  /** Logs in once, and accepts the host key. */
  trust(host: number): void {
    execFileSync("ssh", ["-o", "StrictHostKeyChecking=accept-new", this.docker(host), "true"], { stdio: "pipe" });
  }

  [Symbol.dispose](): void {
    vi.unstubAllEnvs();
    rmSync(this.folder, { recursive: true });
  }
}
