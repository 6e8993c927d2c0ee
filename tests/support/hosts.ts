import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, openSync, readFileSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Container } from "../../src/docker/container.ts";
import { engineAt } from "../../src/docker/engine.ts";
import { unpackNewestEngine } from "./newestEngine.ts";
import { until } from "./until.ts";

/** Throws where namespaces can't be created: a test that is skipped instead would go unnoticed. */
export function requireRoot(): void {
  if (process.getuid?.() !== 0)
    throw new Error("This test creates network namespaces, which needs root. Run it with sudo.");
}

const run = (command: string, ...args: readonly string[]) => execFileSync(command, args, { stdio: "pipe" }).toString();
const client = 250;

/**
 * Several Docker hosts on one machine: each is a set of namespaces with an Engine of its own. A bridge in a further namespace joins
 * them, so that neither the machine's network nor its Engine is touched. Each Engine's data is on a loop device. They end
 * with this process, however it ends: their first process reads from it, and so does the process that removes their files.
 */
export class Hosts implements Disposable {
  private readonly folder = mkdtempSync(join(homedir(), ".hosts-"));
  private readonly name = this.folder.slice(-6).toLowerCase();
  private readonly first = new Map<number, number>();
  /** Pairs of hosts, as `from to`, between which no packet passes. */
  private readonly blocked = new Set<string>();
  /** Hosts whose disk is a copy, and still has the identity of the original Engine. */
  private readonly copies = new Set<number>();
  private readonly links: ChildProcess[] = [];
  private net = "10.92.0";
  private readonly newest: readonly number[];
  private readonly removal = [join(import.meta.dirname, "removeHosts.sh"), this.name, this.folder];
  private readonly reaper = spawn("sh", ["-c", 'read -r _; exec sh "$@"', "reaper", ...this.removal], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });

  private constructor(newest: readonly number[]) {
    this.newest = newest;
  }

  /** `newest`: the hosts that have Debian's newest Engine with containerd's image store. The others have this machine's Engine. */
  static async start(count: number, { newest = [] }: { readonly newest?: readonly number[] } = {}): Promise<Hosts> {
    requireRoot();
    const hosts = new Hosts(newest);
    try {
      if (newest.length > 0) await unpackNewestEngine(hosts.folder);
      run("ip", "netns", "add", hosts.netns("switch"));
      run("ip", "-n", hosts.netns("switch"), "link", "add", "br0", "type", "bridge", "forward_delay", "0");
      run("ip", "-n", hosts.netns("switch"), "link", "set", "br0", "up");
      hosts.plugIn(client);
      await Promise.all(Array.from({ length: count }, (_, index) => hosts.boot(index + 1)));
      return hosts;
    } catch (error) {
      hosts[Symbol.dispose]();
      throw error;
    }
  }

  address = (host: number): string => `${this.net}.${host}`;
  docker = (host: number): string => `unix://${this.folder}/${host}.sock`;

  /** A prefix that runs a command on another machine of that network, with the files of this one. */
  get fromOutside(): readonly string[] {
    return this.from(client);
  }

  /** The same for one of the hosts. */
  from = (host: number): readonly string[] => ["nsenter", `--net=/run/netns/${this.netns(host)}`];

  /** Powers a host on: its disk is as it was, everything else is new. */
  async boot(host: number): Promise<void> {
    const data = `${this.folder}/${host}`;
    await this.prepareDisk(host);
    this.plugIn(host);
    for (const [from, to] of [...this.blocked].map((pair) => pair.split(" ").map(Number))) {
      if (from === host) this.blackhole(host, to!, "add");
    }
    const socket = `${this.folder}/${host}.sock`;
    rmSync(socket, { force: true });
    const log = openSync(`${this.folder}/${host}.log`, "a");
    // Since Engine 29, containers get systemd's soft limit of 1,024 open files.
    const dockerd = this.newest.includes(host)
      ? "PATH=/run/engine:$PATH dockerd --config-file /run/engine/daemon.json --default-ulimit nofile=1024:$(ulimit -Hn)"
      : `dockerd${this.newest.length > 0 ? " --storage-driver overlay2" : ""}`; // beside the newest, the classic store;
    // `noauto_da_alloc`: as on XFS, a rename does not save a file that was not synced. `nobarrier`: this machine's
    // own page cache counts as the disk.
    const script = `mount -t tmpfs tmpfs /run
      mount -o loop,noauto_da_alloc,nobarrier,noinit_itable,discard,X-mount.mkdir ${this.disk(host)} ${data} || exit
      ${this.copies.delete(host) ? `rm -rf ${data}/{network,engine-id}` : ""}
      ln -s ${this.folder}/engine /run/engine
      ${dockerd} --data-root ${data} --exec-root /run/docker --pidfile /run/docker.pid -H unix://${socket} --cgroup-parent /${this.name}-${host} &
      cat > /dev/null`;
    const spaces = [
      "unshare",
      "--uts",
      "--pid",
      "--fork",
      "--kill-child",
      "--mount",
      "--propagation",
      "slave",
      "--mount-proc",
    ];
    const args = [`--net=/run/netns/${this.netns(host)}`, ...spaces, "bash", "-c", script];
    const init = spawn("nsenter", args, { detached: true, stdio: ["pipe", log, log] });
    init.unref();
    this.first.set(host, init.pid!);
    const answers = () =>
      engineAt(this.docker(host))
        .ping()
        .then(
          () => true,
          () => undefined,
        );
    const onTimeout = () => new Error(readFileSync(`${this.folder}/${host}.log`, "utf8").slice(-2000));
    await until(answers, { timeout: 60_000, onTimeout });
  }

  /** Reads the file of a container's log, because `docker logs` ends at the zero bytes that a power cut can leave there. */
  async readLog(host: number, container: Container): Promise<string> {
    const { Id } = (await container.inspect())!;
    return readFileSync(`${this.mountPoint(host)}/containers/${Id}/${Id}-json.log`, "utf8");
  }

  /** For a host on which commands run: they look for the base image in the current Engine. */
  async loadBaseImage(host: number): Promise<void> {
    await text(await engineAt(this.docker(host)).loadImage(await engineAt().getImage("debian:trixie-slim").get()));
  }

  /** Gives a host that has never run the disk of a host that has only images. `docker load` is far slower. */
  copyImages(from: number, to: number): void {
    run("sync", "--file-system", this.mountPoint(from));
    run("cp", this.disk(from), this.disk(to));
    this.copies.add(to);
  }

  /**
   * A power failure, which loses what was not synced. The host's link goes down first; otherwise the kernel would reset
   * the connections of its peers.
   */
  kill(host: number): void {
    run("ip", "-n", this.netns("switch"), "link", "set", `h${host}`, "down");
    run("python3", "-S", join(import.meta.dirname, "power_cut.py"), this.mountPoint(host), `${this.first.get(host)}`);
    this.first.delete(host);
    run("ip", "netns", "del", this.netns(host));
    // The link's other end may be gone with the namespace.
    unlessGone(() => run("ip", "-n", this.netns("switch"), "link", "del", `h${host}`));
  }

  /** An orderly shutdown: SIGTERM makes the host's dockerd stop all its containers at once. */
  async shutDown(host: number): Promise<void> {
    const first = `/proc/${this.first.get(host)}`;
    const pidFile = `${first}/root/run/docker.pid`;
    run("nsenter", `--pid=${first}/ns/pid_for_children`, "kill", readFileSync(pidFile, "utf8"));
    const onTimeout = () => new Error(`Docker on host ${host} has not stopped`);
    await until(async () => !existsSync(pidFile) || undefined, { timeout: 90_000, onTimeout });
    run("sync", "--file-system", this.mountPoint(host));
    this.kill(host);
  }

  /** Until its next boot, gives a running host an empty folder of its own at `path`. All other paths are this machine's. */
  mountOwnFolder(host: number, path: string): void {
    const source = mkdtempSync(join(this.folder, `${host}.folder-`));
    const namespaces = `/proc/${this.first.get(host)}/ns`;
    run(
      "nsenter",
      `--mount=${namespaces}/mnt`,
      `--pid=${namespaces}/pid_for_children`,
      "mount",
      "--bind",
      source,
      path,
    );
  }

  /** The host must be powered off. */
  replaceDisk(host: number): void {
    rmSync(this.disk(host));
  }

  /** Makes a host's Engine unreachable, or reachable again. Its containers keep running. */
  engine(host: number, state: "away" | "there"): void {
    const socket = `${this.folder}/${host}.sock`;
    const [from, to] = state === "away" ? [socket, `${socket}.away`] : [`${socket}.away`, socket];
    renameSync(from, to);
  }

  /** Unplugs a host's network cable, or plugs it back in. */
  cable(host: number, state: "down" | "up"): void {
    run("ip", "-n", this.netns("switch"), "link", "set", `h${host}`, state);
  }

  /** Puts a host behind a long-distance link, until it is killed. The returned function sets the link's properties. */
  async distance(host: number): Promise<(link: { readonly roundTripMs: number; readonly loss?: number }) => void> {
    const args = [
      `--net=/run/netns/${this.netns("switch")}`,
      "python3",
      join(import.meta.dirname, "slow_link.py"),
      `h${host}`,
    ];
    const link = spawn("nsenter", args, { stdio: ["pipe", "pipe", "inherit"] });
    this.links.push(link);
    await once(link.stdout, "data", { signal: AbortSignal.timeout(60_000) });
    return ({ roundTripMs, loss = 0 }) => void link.stdin.write(`${roundTripMs / 2000} ${loss}\n`);
  }

  /** Gives all running hosts addresses in another network. */
  moveTo(net: string): void {
    this.net = net;
    for (const host of [client, ...this.first.keys()]) {
      run("ip", "-n", this.netns(host), "addr", "flush", "dev", "eth0");
      run("ip", "-n", this.netns(host), "addr", "add", `${this.address(host)}/24`, "dev", "eth0");
    }
  }

  /** Drops the packets from one host to another, or lets them pass again. */
  way(from: number, to: number, state: "down" | "up"): void {
    if (state === "down") this.blocked.add(`${from} ${to}`);
    else this.blocked.delete(`${from} ${to}`);
    if (this.first.has(from)) this.blackhole(from, to, state === "down" ? "add" : "del");
  }

  [Symbol.dispose](): void {
    for (const link of this.links) link.kill();
    for (const host of this.first.keys()) this.end(host);
    this.reaper.kill();
    run("sh", ...this.removal);
  }

  private netns = (name: string | number): string => `hosts-${this.name}-${name}`;

  private disk = (host: number): string => `${this.folder}/${host}.disk`;
  /** Only a running host has its disk mounted, so that nothing stays mounted when the host ends. */
  mountPoint = (host: number): string => `/proc/${this.first.get(host)}/root${this.folder}/${host}`;

  private async prepareDisk(host: number): Promise<void> {
    const disk = this.disk(host);
    if (!existsSync(disk)) run("mkfs.ext4", "-q", "-E", "lazy_itable_init=1,lazy_journal_init=1", disk, "32G");
    const isReleased = async () => run("losetup", "--associated", disk) === "" || undefined;
    await until(isReleased, { timeout: 60_000, onTimeout: () => new Error(`processes still use ${disk}`) });
  }

  private blackhole(from: number, to: number, action: "add" | "del"): void {
    run("ip", "-n", this.netns(from), "route", action, "blackhole", this.address(to));
  }

  private end(host: number): void {
    const pid = this.first.get(host);
    if (pid === undefined) return;
    this.first.delete(host);
    unlessGone(() => process.kill(-pid, "SIGKILL")); // `unshare --kill-child` takes the rest with it
  }

  private plugIn(host: number): void {
    const [own, bridge] = [this.netns(host), this.netns("switch")];
    run("ip", "netns", "add", own);
    // A host keeps its MAC address when it boots again, as the ARP caches of the others expect.
    const peer = [
      "type",
      "veth",
      "peer",
      "name",
      "eth0",
      "address",
      `02:00:00:00:00:${host.toString(16)}`,
      "netns",
      own,
    ];
    run("ip", "link", "add", `h${host}`, "netns", bridge, ...peer);
    run("ip", "-n", bridge, "link", "set", `h${host}`, "master", "br0", "up");
    run("ip", "-n", own, "addr", "add", `${this.address(host)}/24`, "dev", "eth0");
    for (const link of ["lo", "eth0"]) run("ip", "-n", own, "link", "set", link, "up");
  }
}

/** Ignores errors: what `work` removes may be gone already. */
function unlessGone(work: () => unknown): void {
  try {
    work();
  } catch {}
}
