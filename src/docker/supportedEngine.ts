import type Docker from "dockerode";
import type { HostSpec } from "../model/clusterSpec.ts";
import { UserError } from "../util/userError.ts";
import { findPingError } from "./clusterContainers.ts";
import { engineAt } from "./engine.ts";

const installAdvice = "Install Docker Engine from your distribution, or from https://docs.docker.com/engine/install";

/** An Engine that can run a cluster. */
export interface SupportedEngine {
  readonly version: string;
  /** `amd64`, `arm64`. */
  readonly architecture: string;
  /** False if the kernel or rootless Docker provides no memory cgroup. */
  readonly limitsMemory: boolean;
  /** Docker's `live-restore`: the Engine leaves its containers running when it stops. */
  readonly hasLiveRestore: boolean;
}

/** Throws a UserError, which begins with `subject`, if the Engine is unsupported; the connection's error if it is unreachable. */
export async function checkEngine(engine: Docker, subject = "The container engine in use"): Promise<SupportedEngine> {
  const { Version, ApiVersion, Arch, Components } = await engine.version();
  if (Components?.some(({ Name }) => Name.startsWith("Podman"))) {
    throw new UserError(`${subject} is Podman ${Version}, which is not supported: it lacks Docker's BuildKit API and tmpfs options.
${installAdvice}. If it is installed, point DOCKER_HOST (with \`hosts\`: the host's \`docker\`) at it.`);
  }
  const [major = 0, minor = 0] = ApiVersion.split(".").map(Number);
  if (major === 1 && minor < 41) {
    throw new UserError(`${subject} is Docker ${Version}; this project needs Docker 20.10 (API 1.41) or newer.`);
  }
  const info: EngineInfo = await engine.info();
  if (isConfinedSnap(info)) {
    throw new UserError(`${subject} is Docker's snap, which is not supported: its AppArmor profile blocks containers with no-new-privileges.
${installAdvice}. Remove the snap first, which also removes its containers and volumes: sudo snap remove docker`);
  }
  const [limitsMemory, hasLiveRestore] = [info.MemoryLimit !== false, info.LiveRestoreEnabled === true];
  return { version: Version, architecture: Arch, limitsMemory, hasLiveRestore };
}

interface EngineInfo {
  readonly DockerRootDir?: string;
  readonly OperatingSystem?: string;
  readonly SecurityOptions?: readonly string[] | null;
  readonly MemoryLimit?: boolean;
  readonly LiveRestoreEnabled?: boolean;
}

/** The snap reports its base as the operating system. Without AppArmor, it is not confined: https://launchpad.net/bugs/1908448 */
function isConfinedSnap({ DockerRootDir = "", OperatingSystem = "", SecurityOptions }: EngineInfo): boolean {
  const isSnap = DockerRootDir.startsWith("/var/snap/docker/") || OperatingSystem.startsWith("Ubuntu Core");
  return isSnap && SecurityOptions?.some((option) => option.startsWith("name=apparmor")) !== false;
}

/** Checks the Engine of each reachable host, and returns warnings. Throws a UserError for an unsupported Engine. */
export async function checkHosts(hosts: readonly HostSpec[]): Promise<readonly string[]> {
  const warnings = hosts.map(async ({ name, docker, role }) => {
    const engine = engineAt(docker);
    if ((await findPingError(engine)) !== undefined) return [];
    const found = await checkEngine(engine, name && `The container engine of host ${name} (${docker})`);
    const subject = name ? `Docker on host ${name}` : "Docker";
    const noMemoryLimit = `${subject} has no memory cgroup, so \`resources.memory\` is not enforced: a node can use all of the machine's memory. See "Memory limits" in docs/reference/platforms.md.`;
    const noSwitchover = `${subject} has \`live-restore\` on, so a reboot there causes a failover instead of a switchover. Run \`drain\` before a reboot, or turn that option off in daemon.json.`;
    return [
      ...(found.limitsMemory ? [] : [noMemoryLimit]),
      ...(found.hasLiveRestore && name && !role ? [noSwitchover] : []),
    ];
  });
  return (await Promise.all(warnings)).flat();
}
