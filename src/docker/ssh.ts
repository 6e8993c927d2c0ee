import { spawn } from "node:child_process";
import { hash, randomBytes } from "node:crypto";
import { mkdirSync, rmSync, statSync } from "node:fs";
import { Agent } from "node:http";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inspect } from "node:util";
import { splitHostKey, withHostKey } from "../model/addresses.ts";
import { until } from "../util/until.ts";

const agents = new Map<string, Agent>();

export function sharedSshAgent(host: string): Agent {
  const agent = agents.get(host) ?? createSshAgent(host);
  agents.set(host, agent);
  return agent;
}

/** Creates and returns a folder for ssh's sockets that no other user can access. */
function ensureSocketFolder(): string {
  // A socket path is limited to about 100 bytes, most of which ssh needs; and ssh treats spaces and colons specially.
  const base = /^[\w/.-]{1,16}$/.test(tmpdir()) ? tmpdir() : "/tmp";
  const user = process.getuid!();
  const path = join(base, `postgres-cluster-${user}`);
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const { uid, mode } = statSync(path);
  if (uid !== user || (mode & 0o077) !== 0)
    throw new Error(`${path} belongs to another user or is accessible to others: remove it`);
  return path;
}

/**
 * Options that multiplex all connections, across processes, over one ssh login: sshd rejects some of many concurrent
 * logins, and firewalls limit their rate.
 */
export function sshOptions(address: string): readonly string[] {
  const { hostKey } = splitHostKey(address);
  const options = {
    BatchMode: "yes",
    ConnectTimeout: 5,
    // Whatever ~/.ssh/config says, a database host must not get the operator's keys or display.
    ForwardAgent: "no",
    ForwardX11: "no",
    ServerAliveInterval: 5,
    ServerAliveCountMax: 2,
    ControlMaster: "auto",
    // A login that has verified another key, or none, must not be shared.
    ControlPath: join(ensureSocketFolder(), hostKey ? hash("sha256", address).slice(0, 40) : "%C"),
    ControlPersist: 60,
    ...(hostKey && {
      StrictHostKeyChecking: "yes",
      UserKnownHostsFile: "/dev/null",
      GlobalKnownHostsFile: "/dev/null",
      KnownHostsCommand: `/usr/bin/env echo * ${hostKey}`,
    }),
  };
  return Object.entries(options).flatMap(([name, value]) => ["-o", `${name}=${value}`]);
}

/** ssh's arguments to run `command` on the machine of an Engine. */
export function sshArgs(address: string, command: string): string[] {
  const { username, hostname, port } = new URL(address);
  const login = [...(username ? ["-l", decodeURIComponent(username)] : []), ...(port ? ["-p", port] : [])];
  return [...sshOptions(address), "-T", ...login, "--", hostname, command];
}

/** The Engine's address, with its host key, from the inputs of a Docker provider. */
export const addressOfProvider = ({ host, sshOpts }: { readonly host?: unknown; readonly sshOpts?: unknown }): string =>
  withHostKey(String(host), /KnownHostsCommand=\S+ echo \* (\S+ [\w+/=]+)/.exec(String(sshOpts))?.[1]);

/** How long a failed connection is cached. A command makes many requests, and each would wait for its own timeout. */
const retryDelayMs = 3_000;

/**
 * An HTTP agent that reaches a remote Engine through the local ssh client, so the user's ~/.ssh configuration applies.
 * One ssh process carries all connections of this process, and exits with it.
 */
function createSshAgent(address: string): Agent {
  const agent = new Agent();
  const { pathname } = new URL(address);
  const connectThrough = async () =>
    connect(await sharedTunnel(address, pathname.length > 1 ? pathname : "/var/run/docker.sock"));
  // Node's typings omit the asynchronous form of `createConnection`.
  agent.createConnection = ((_: unknown, done: (error: Error | null, socket?: Socket) => void) => {
    connectThrough().then((socket) => done(null, socket), done);
  }) as never;
  // dockerode inspects every request for its debug log, even if that is off, including all of the agent's sockets.
  Object.defineProperty(agent, inspect.custom, { value: () => address });
  return agent;
}

const tunnels = new Map<string, Promise<string>>();

/** The path of a local socket that leads to `target` on the Engine's host: a socket's path, or `address:port`. */
export function sharedTunnel(address: string, target: string): Promise<string> {
  const key = `${address} ${target}`;
  const reset = () => void tunnels.delete(key);
  if (!tunnels.has(key)) {
    const tunnel = openTunnel(address, target, reset);
    tunnel.catch(() => setTimeout(reset, retryDelayMs).unref());
    tunnels.set(key, tunnel);
  }
  return tunnels.get(key)!;
}

/** Throws ssh's error. Calls `onClose` when the tunnel ends. */
async function openTunnel(address: string, target: string, onClose: () => void): Promise<string> {
  const { hostname } = new URL(address);
  const socket = join(ensureSocketFolder(), randomBytes(8).toString("hex"));
  // `cat` holds the shared login open while this process lives, and exits with that login.
  const args = ["-o", "ExitOnForwardFailure=yes", "-L", `${socket}:${target}`, ...sshArgs(address, "cat")];
  const ssh = spawn("ssh", args, { stdio: ["pipe", "ignore", "pipe"] });
  ssh.unref();
  for (const pipe of [ssh.stdin, ssh.stderr]) (pipe as Socket).unref();
  let [stderr, failure] = ["", undefined as Error | undefined];
  ssh.stderr.setEncoding("utf8").on("data", (text) => {
    stderr += text;
  });
  ssh.on("error", (error) => {
    failure = error;
  });
  ssh.on("exit", (code) => {
    failure = new Error(stderr.trim() || `ssh to ${hostname} ended with exit code ${code}`);
    rmSync(socket, { force: true });
  });
  process.setMaxListeners(process.getMaxListeners() + 1);
  process.on("exit", () => {
    ssh.kill();
    rmSync(socket, { force: true });
  });
  const isListening = async () => {
    if (failure) throw failure;
    // The socket file appears shortly before ssh listens on it.
    return new Promise<true | undefined>((resolve) => {
      const probe = connect(socket, () => {
        probe.destroy();
        resolve(true);
      }).on("error", () => resolve(undefined));
    });
  };
  await until(isListening, {
    timeout: 15_000,
    interval: 20,
    onTimeout: () => {
      ssh.kill();
      return new Error(`ssh to ${hostname} timed out after 15 s. ${stderr.trim()}`);
    },
  });
  ssh.on("exit", onClose);
  return socket;
}
