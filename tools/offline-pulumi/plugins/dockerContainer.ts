import type { ContainerCreateOptions, ContainerInspectInfo } from "dockerode";
import { pack } from "tar-stream";
import type { PropertyChange } from "./changes.ts";
import { docker, engineMessage, type Label, labels, request, toLabelMap, unlessMissing } from "./dockerClient.ts";
import { canonicalText, type PropertyMap, type PropertyValue } from "./protocol.ts";
import { PartlyCreatedError, type Resource, type ResourceState } from "./provider.ts";
import { boolean, integer, json, list, map, object, oneOf, type PropertyRules, set, string } from "./schema.ts";

/** The inputs of a container, with the official plugin's defaults applied. Sizes are in MiB, times in seconds. */
interface ContainerInputs {
  name: string;
  image: string;
  hostname: string | null;
  user: string | null;
  command: string[] | null;
  envs: string[] | null;
  labels: Label[] | null;
  networksAdvanced: { name: string; aliases?: string[] }[] | null;
  ports: { internal: number; external?: number; ip: string; protocol: string }[] | null;
  volumes: { volumeName?: string; hostPath?: string; containerPath: string; readOnly?: boolean }[] | null;
  tmpfs: Record<string, string> | null;
  sysctls: Record<string, string> | null;
  restart: string;
  stopTimeout: number | null;
  destroyGraceSeconds: number | null;
  shmSize: number | null;
  memory: number | null;
  memorySwap: number | null;
  cpuShares: number | null;
  cpuPeriod: number | null;
  cpuQuota: number | null;
  capabilities: { adds?: string[]; drops?: string[] } | null;
  securityOpts: string[] | null;
  readOnly: boolean;
  init: boolean | null;
  healthcheck: Healthcheck | null;
  logDriver: string | null;
  logOpts: Record<string, string> | null;
  uploads: { file: string; content: string }[] | null;
}

/** Durations are in Go's notation, e.g. `1m30s`. */
interface Healthcheck {
  tests?: string[];
  interval: string;
  timeout: string;
  startPeriod: string;
  retries?: number;
}

const timeouts = { create: 1_200_000_000_000, delete: 1_200_000_000_000, update: 1_200_000_000_000 };
const replaces: PropertyRules = { forceNew: true };
const computedAndReplaces: PropertyRules = { forceNew: true, computed: true };
const duration = () => string({ default: "0s" });
const mebibyte = 1024 * 1024;

/** Each old binding is compared with the first new one of its port, so the order matters if a port occurs twice. */
function isReordered(before: PropertyValue, after: PropertyValue): boolean {
  const [old, wanted] = [before, after] as [PropertyMap[], PropertyMap[]];
  const firstOf = ({ internal, protocol }: PropertyMap) =>
    wanted.find((each) => each.internal === internal && each.protocol === protocol) ?? null;
  return old.length === wanted.length && old.every((each) => canonicalText(each) === canonicalText(firstOf(each)));
}

/** Inputs not supported here, with the values that the official plugin records: it needs them to take over the state. */
const otherInputs: PropertyMap = {
  attach: false,
  containerReadRefreshTimeoutMilliseconds: 15000,
  logs: false,
  memoryReservation: 0,
  removeVolumes: true,
  start: true,
  stdinOpen: false,
  tty: false,
  wait: false,
  waitTimeout: 60,
};

/**
 * `docker:index/container:Container`.
 *
 * If creation fails after the Engine has created the container (a port is taken), the container is kept and recorded
 * with the error; the next `up` replaces it.
 */
export const container: Resource = {
  schema: {
    token: "docker:index/container:Container",
    deleteBeforeReplace: "always",
    idInOutputs: true,
    meta: { "e2bfb730-ecaa-11e6-8f88-34363bc7c4c0": timeouts, schema_version: "2" },
    inputs: {
      name: string({ required: true, forceNew: true }),
      image: string({ required: true, forceNew: true }),
      hostname: string(computedAndReplaces),
      user: string(computedAndReplaces),
      command: list(string(), computedAndReplaces),
      envs: set(string(), computedAndReplaces),
      labels: labels({ computed: true }),
      networksAdvanced: set(object({ name: string({ required: true }), aliases: set(string()) }), replaces),
      ports: list(
        object({
          internal: integer({ required: true }),
          external: integer(),
          ip: string({ default: "0.0.0.0" }),
          protocol: string({ default: "tcp" }),
        }),
        { forceNew: true, suppressDiff: isReordered },
      ),
      volumes: set(
        object({
          volumeName: string(),
          hostPath: string(),
          containerPath: string({ required: true }),
          readOnly: boolean(),
        }),
        replaces,
      ),
      sysctls: map(string(), replaces),
      restart: string({ default: "no", refuse: oneOf(["no", "on-failure", "always", "unless-stopped"]) }),
      stopTimeout: integer(computedAndReplaces),
      destroyGraceSeconds: integer(),
      shmSize: integer(computedAndReplaces),
      memory: integer(),
      memorySwap: integer(),
      cpuShares: integer(),
      cpus: string({ forceNew: true, refuse: () => "is only read back, after a `docker update`" }),
      capabilities: object({ adds: set(string()), drops: set(string()) }, replaces),
      securityOpts: set(string(), computedAndReplaces),
      readOnly: boolean({ default: false, forceNew: true }),
      logDriver: string(computedAndReplaces),
      logOpts: map(string(), replaces),
      uploads: set(object({ file: string({ required: true }), content: string({ required: true }) }), replaces),
      // Stopped containers show `false`, so that the next `up` starts them.
      mustRun: boolean({ default: true }),
      // As in the official plugin, the rest is recorded, but not applied to an existing container.
      tmpfs: map(string()),
      cpuPeriod: integer(),
      cpuQuota: integer(),
      init: boolean({ computed: true }),
      healthcheck: object(
        {
          tests: list(string()),
          interval: duration(),
          timeout: duration(),
          startPeriod: duration(),
          startInterval: string({ default: "0s", refuse: oneOf(["0s"]) }),
          retries: integer(),
        },
        { computed: true },
      ),
    },
    outputs: {
      bridge: string(),
      containerLogs: string(),
      exitCode: integer(),
      networkDatas: list(json()),
      ipcMode: string(),
      platform: string(),
      runtime: string(),
    },
  },

  async create(wanted) {
    const inputs = wanted as unknown as ContainerInputs;
    const client = await docker();
    const { id } = await request("Unable to create container", () => client.createContainer(createOptions(inputs)));
    try {
      await connectNetworks(id, inputs);
      if (inputs.uploads?.length) await upload(id, inputs.uploads);
      await request("Unable to start container", () => client.getContainer(id).start());
      const created = await inspect(id, wanted);
      if (created === undefined) throw new Error(`container ${inputs.name} is gone, right after it was started`);
      // The Engine rewrites capabilities in its own notation; record them as the program gave them.
      const capabilities = wanted.capabilities ?? created.outputs.capabilities ?? null;
      return { id, outputs: { ...created.outputs, capabilities } };
    } catch (error) {
      throw new PartlyCreatedError({ id, outputs: wanted }, engineMessage(error));
    }
  },

  read: inspect,

  async update(id, state, wanted) {
    const inputs = wanted as unknown as ContainerInputs;
    const handle = (await docker()).getContainer(id);
    if (state.mustRun === false && wanted.mustRun) {
      await request("Unable to start container", () => unlessMissing(() => handle.start()));
    }
    const differs = (name: string) => canonicalText(state[name] ?? 0) !== canonicalText(wanted[name] ?? 0);
    if (["restart", "memory", "memorySwap", "cpuShares"].some(differs)) {
      const limits = {
        Memory: bytes(inputs.memory) ?? 0,
        ...ifSet("MemorySwap", bytes(inputs.memorySwap)),
        CpuShares: inputs.cpuShares ?? 0,
      };
      await request("Unable to update a container", () => handle.update({ ...restartPolicy(inputs), ...limits }));
    }
    return { ...state, ...wanted };
  },

  async delete(id, state) {
    const { destroyGraceSeconds } = state as unknown as ContainerInputs;
    const handle = (await docker()).getContainer(id);
    await request(`Error stopping container ${id}`, () =>
      unlessMissing(() => handle.stop({ t: destroyGraceSeconds ?? 0 })),
    );
    try {
      // Remove anonymous volumes with the container; named ones stay.
      await unlessMissing(() => handle.remove({ v: true, force: true }));
    } catch (error) {
      if (!/is already in progress/.test(engineMessage(error))) {
        throw new Error(`Error deleting container ${id}: ${engineMessage(error)}`, { cause: error });
      }
      await unlessMissing(() => handle.wait({ condition: "removed" }));
    }
  },

  /** A container whose creation failed half-way has no `networkDatas`, unlike every complete one: replace it. */
  extraChanges(state): PropertyChange[] {
    return (state.networkDatas ?? null) === null ? [{ path: "networkDatas", kind: "add", replaces: true }] : [];
  },
};

/** The request to the Engine. Fields that the program omits are omitted here too, because the image may set them. */
function createOptions(inputs: ContainerInputs): ContainerCreateOptions & { name: string } {
  const { capabilities, healthcheck, ports, volumes } = inputs;
  const keyOf = ({ internal, protocol }: { internal: number; protocol: string }) => `${internal}/${protocol}`;
  const bindings = Object.groupBy(ports ?? [], keyOf) as Record<string, NonNullable<typeof ports>>;
  return {
    name: inputs.name,
    Image: inputs.image,
    ...ifSet("Hostname", inputs.hostname),
    ...ifSet("User", inputs.user),
    ...ifSet("Cmd", inputs.command),
    ...ifSet("Env", inputs.envs),
    ...ifSet("StopTimeout", inputs.stopTimeout),
    ...(healthcheck && {
      Healthcheck: {
        Test: healthcheck.tests ?? [],
        Interval: nanoseconds(healthcheck.interval),
        Timeout: nanoseconds(healthcheck.timeout),
        StartPeriod: nanoseconds(healthcheck.startPeriod),
        Retries: healthcheck.retries ?? 0,
      },
    }),
    Labels: toLabelMap(inputs.labels),
    ExposedPorts: Object.fromEntries(Object.keys(bindings).map((key) => [key, {}])),
    Volumes: Object.fromEntries(
      (volumes ?? []).filter(({ volumeName }) => volumeName).map(({ containerPath }) => [containerPath, {}]),
    ),
    HostConfig: {
      NetworkMode: "bridge",
      ReadonlyRootfs: inputs.readOnly,
      Init: inputs.init ?? false,
      ...restartPolicy(inputs),
      Binds: (volumes ?? []).map((mount) => {
        return `${mount.volumeName || mount.hostPath}:${mount.containerPath}:${mount.readOnly ? "ro" : "rw"}`;
      }),
      PortBindings: Object.fromEntries(
        Object.entries(bindings).map(([key, published]) => [
          key,
          published.map(({ ip, external }) => ({ HostIp: ip, HostPort: external ? String(external) : "" })),
        ]),
      ),
      LogConfig: { Type: inputs.logDriver ?? "", Config: inputs.logOpts ?? {} },
      CapAdd: capabilities?.adds ?? [],
      CapDrop: capabilities?.drops ?? [],
      ...ifSet("Tmpfs", inputs.tmpfs),
      ...ifSet("Sysctls", inputs.sysctls),
      ...ifSet("SecurityOpt", inputs.securityOpts),
      ...ifSet("ShmSize", bytes(inputs.shmSize)),
      ...ifSet("Memory", bytes(inputs.memory)),
      ...ifSet("MemorySwap", bytes(inputs.memorySwap)),
      ...ifSet("CpuShares", inputs.cpuShares),
      ...ifSet("CpuPeriod", inputs.cpuPeriod),
      ...ifSet("CpuQuota", inputs.cpuQuota),
    },
  };
}

const restartPolicy = ({ restart }: ContainerInputs) => ({ RestartPolicy: { Name: restart, MaximumRetryCount: 0 } });

/** MiB to bytes; -1 (unlimited swap) stays as it is. */
const bytes = (size: number | null): number | null => (size === null || size < 0 ? size : size * mebibyte);

function ifSet<Name extends string, Value>(name: Name, value: Value | null): { [name in Name]?: Value } {
  const empty = value === null || value === "" || (Array.isArray(value) && value.length === 0);
  return empty ? {} : ({ [name]: value } as { [name in Name]: Value });
}

/** The Engine attaches a new container to its default network; replace that with the declared ones. */
async function connectNetworks(id: string, { networksAdvanced }: ContainerInputs): Promise<void> {
  if (networksAdvanced === null || networksAdvanced.length === 0) return;
  const client = await docker();
  await request("Unable to disconnect the default network", () =>
    client.getNetwork("bridge").disconnect({ Container: id }),
  );
  for (const { name, aliases } of networksAdvanced) {
    await request(`Unable to connect to network '${name}'`, () =>
      client.getNetwork(name).connect({ Container: id, EndpointConfig: { Aliases: aliases ?? [] } }),
    );
  }
}

async function upload(id: string, files: NonNullable<ContainerInputs["uploads"]>): Promise<void> {
  const archive = pack();
  for (const { file, content } of files) archive.entry({ name: file.replace(/^\//, ""), mode: 0o644 }, content);
  archive.finalize();
  const handle = (await docker()).getContainer(id);
  await request("Unable to upload files", () =>
    handle.putArchive(archive as unknown as NodeJS.ReadableStream, { path: "/" }),
  );
}

async function inspect(id: string, recorded: PropertyMap): Promise<ResourceState | undefined> {
  const handle = (await docker()).getContainer(id);
  const info = await request("Unable to inspect container", () => unlessMissing(() => handle.inspect()));
  return info === undefined ? undefined : { id: info.Id, outputs: stateOf(info, recorded) };
}

/**
 * A container's outputs: what the Engine reports, merged over the recorded state. As in the official plugin, some
 * inputs are not read back (labels, environment, networks, volumes: the image and the Engine add to them), and a
 * stopped container that must run shows `mustRun: false`, so that the next `up` starts it.
 */
function stateOf(info: ContainerInspectInfo, recorded: PropertyMap): PropertyMap {
  const { Config: config, HostConfig: host, NetworkSettings: networks, State: state } = info;
  const { StopSignal: stopSignal = "", StopTimeout: stopTimeout = 0 } = config as {
    StopSignal?: string;
    StopTimeout?: number;
  };
  const mebibytes = (size: number | undefined) =>
    (size ?? 0) > 0 ? Math.floor((size as number) / mebibyte) : (size ?? 0);
  const entrypoints = (config.Entrypoint as string | string[] | null | undefined) ?? [];
  const capabilities = { adds: (host.CapAdd as string[]) ?? [], drops: (host.CapDrop as string[]) ?? [] };
  return {
    ...otherInputs,
    ...recorded,
    name: info.Name.replace(/^\//, ""),
    image: String(recorded.image ?? "").startsWith("sha256:") ? info.Image : config.Image,
    hostname: config.Hostname,
    user: config.User,
    workingDir: config.WorkingDir,
    command: config.Cmd ?? [],
    entrypoints: typeof entrypoints === "string" ? [entrypoints] : entrypoints,
    // The official plugin would read null as "not yet known" and replace the container.
    envs: recorded.envs ?? [],
    labels: recorded.labels ?? [],
    dns: (host.Dns as string[] | undefined) ?? [],
    networkMode: host.NetworkMode ?? "",
    ...((state.Running || recorded.mustRun === true) && notEmpty(recorded.ports)
      ? { ports: publishedPorts(networks.Ports ?? {}) }
      : {}),
    tmpfs: (host.Tmpfs as PropertyMap | undefined) ?? {},
    sysctls: (host.Sysctls as PropertyMap | undefined) ?? {},
    restart: host.RestartPolicy?.Name || "no",
    maxRetryCount: host.RestartPolicy?.MaximumRetryCount ?? 0,
    stopSignal,
    stopTimeout,
    shmSize: mebibytes(host.ShmSize),
    memory: mebibytes(host.Memory),
    memorySwap: mebibytes(host.MemorySwap),
    cpuShares: host.CpuShares ?? 0,
    ...(host.NanoCpus ? { cpus: `${host.NanoCpus / 1e9}` } : {}),
    ...(notEmpty(capabilities.adds) || notEmpty(capabilities.drops) ? { capabilities } : {}),
    securityOpts: (host.SecurityOpt as string[] | null) ?? [],
    privileged: host.Privileged ?? false,
    readOnly: host.ReadonlyRootfs ?? false,
    init: host.Init ?? false,
    ...healthcheckOf(config.Healthcheck),
    logDriver: host.LogConfig?.Type ?? "",
    logOpts: notEmpty(recorded.logOpts) ? (host.LogConfig?.Config as PropertyMap) : {},
    rm: host.AutoRemove ?? false,
    ...(state.Running ? {} : { exitCode: state.ExitCode, mustRun: false }),
    bridge: (networks as { Bridge?: string }).Bridge ?? "",
    networkDatas: Object.entries(networks.Networks ?? {}).map(([networkName, network]) => ({
      networkName,
      ipAddress: network.IPAddress,
      ipPrefixLength: network.IPPrefixLen,
      gateway: network.Gateway,
      globalIpv6Address: network.GlobalIPv6Address,
      globalIpv6PrefixLength: network.GlobalIPv6PrefixLen,
      ipv6Gateway: network.IPv6Gateway,
      macAddress: network.MacAddress,
    })),
    ipcMode: host.IpcMode ?? "",
    platform: info.Platform,
    runtime: (host as { Runtime?: string }).Runtime ?? "",
  };
}

const notEmpty = (value: unknown): boolean => Object.keys(value ?? {}).length > 0;

function publishedPorts(portMap: Record<string, { HostIp: string; HostPort: string }[] | null>): PropertyValue[] {
  const ports = Object.entries(portMap).flatMap(([key, bindings]) => {
    const [internal, protocol = "tcp"] = key.split("/");
    return (bindings ?? []).map(({ HostIp: ip, HostPort }) => {
      return { internal: Number(internal), external: Number(HostPort), ip, protocol };
    });
  });
  return ports.sort((left, right) => left.internal - right.internal);
}

/** In Docker's own form, including a health check defined by the image; empty if there is none. */
function healthcheckOf(check: ContainerInspectInfo["Config"]["Healthcheck"]): PropertyMap {
  if (!check) return {};
  return {
    healthcheck: {
      tests: check.Test ?? [],
      interval: goDuration(check.Interval ?? 0),
      timeout: goDuration(check.Timeout ?? 0),
      startPeriod: goDuration(check.StartPeriod ?? 0),
      startInterval: goDuration((check as { StartInterval?: number }).StartInterval ?? 0),
      retries: check.Retries ?? 0,
    },
  };
}

const units: Record<string, number> = { ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 };

/** Converts a duration in Go's notation, such as `1m30s` or `500ms`. */
function nanoseconds(text: string): number {
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h)/g)];
  if (parts.map(([part]) => part).join("") !== text) {
    throw new Error(`${JSON.stringify(text)} is not a duration; write it like 500ms, 30s, 1m30s`);
  }
  return Math.round(parts.reduce((sum, [, value, unit]) => sum + Number(value) * units[unit as string]!, 0));
}

/** Formats nanoseconds as Go does: `0s`, `500ms`, `1m30s`, `2h0m0s`. */
function goDuration(value: number): string {
  if (value > 0 && value < 1e9) return `${value / 1e6}ms`;
  const [hours, minutes] = [Math.floor(value / 3600e9), Math.floor((value % 3600e9) / 60e9)];
  return `${hours > 0 ? `${hours}h` : ""}${value >= 60e9 ? `${minutes}m` : ""}${(value % 60e9) / 1e9}s`;
}
