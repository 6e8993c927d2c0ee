import { addressOfProvider } from "../../../src/docker/ssh.ts";
import {
  docker as client,
  fromLabelMap,
  labels,
  request,
  toLabelMap,
  unlessMissing,
  useEngine,
} from "./dockerClient.ts";
import { container } from "./dockerContainer.ts";
import { remoteImage } from "./dockerImage.ts";
import type { PropertyMap, PropertyValue } from "./protocol.ts";
import type { ProviderDefinition, Resource, ResourceState } from "./provider.ts";
import { boolean, type Fields, json, map, object, set, string } from "./schema.ts";

/** The inputs that networks and volumes share. None can be changed in place. */
const inputs: Fields = {
  name: string({ required: true, forceNew: true }),
  driver: string({ computed: true, forceNew: true }),
  labels: labels(),
};

/** `docker:index/network:Network`. */
const network: Resource = {
  schema: {
    token: "docker:index/network:Network",
    inputs: {
      ...inputs,
      ipamConfigs: set(object({ subnet: string(), gateway: string(), ipRange: string(), auxAddress: map(string()) }), {
        computed: true,
        forceNew: true,
      }),
    },
    outputs: {
      attachable: boolean(),
      ingress: boolean(),
      internal: boolean(),
      ipamDriver: string(),
      ipv6: boolean(),
      options: json(),
      scope: string(),
    },
    deleteBeforeReplace: "sameName",
    idInOutputs: true,
    meta: { schema_version: "1" },
  },

  async create({ name, driver, labels, ipamConfigs }) {
    const created = await request("Unable to create network", async () =>
      (await client()).createNetwork({
        Name: name as string,
        CheckDuplicate: true,
        ...(driver !== null && { Driver: driver as string }),
        IPAM: { Driver: "default", Config: toIpam(ipamConfigs) },
        Labels: toLabelMap(labels),
      }),
    );
    const { outputs } = (await inspectNetwork(created.id)) as ResourceState;
    return { id: created.id, outputs: { ...outputs, labels: labels ?? [] } };
  },

  read: (id) => inspectNetwork(id),

  async delete(id) {
    const handle = (await client()).getNetwork(id);
    await removeWhenUnused(`network ${id}`, /has active endpoints/, () => handle.remove());
  },
};

function toIpam(configs: PropertyValue | undefined): { Subnet?: string; Gateway?: string; IPRange?: string }[] {
  return ((configs ?? []) as { subnet?: string; gateway?: string; ipRange?: string }[]).map((config) => ({
    ...(config.subnet && { Subnet: config.subnet }),
    ...(config.gateway && { Gateway: config.gateway }),
    ...(config.ipRange && { IPRange: config.ipRange }),
  }));
}

async function inspectNetwork(id: string): Promise<ResourceState | undefined> {
  const info = await unlessMissing(async () => (await client()).getNetwork(id).inspect());
  if (info === undefined) return undefined;
  const outputs: PropertyMap = {
    name: info.Name,
    driver: info.Driver,
    labels: fromLabelMap(info.Labels),
    attachable: info.Attachable,
    ingress: info.Ingress,
    internal: info.Internal,
    ipamConfigs: (info.IPAM?.Config ?? []).map((config) => ({
      auxAddress: (config as { AuxiliaryAddresses?: Record<string, string> }).AuxiliaryAddresses ?? {},
      gateway: config.Gateway ?? "",
      ipRange: config.IPRange ?? "",
      subnet: config.Subnet ?? "",
    })),
    ipamDriver: info.IPAM?.Driver ?? "default",
    ipv6: info.EnableIPv6 ?? false,
    options: info.Options ?? {},
    scope: info.Scope,
  };
  return { id: info.Id, outputs };
}

/** `docker:index/volume:Volume`. As in Docker, an existing volume of that name is adopted. */
const volume: Resource = {
  schema: {
    token: "docker:index/volume:Volume",
    inputs,
    outputs: { mountpoint: string() },
    deleteBeforeReplace: "sameName",
    idInOutputs: true,
    meta: { schema_version: "1" },
  },

  async create({ name, driver, labels }) {
    await request("Unable to create volume", async () =>
      (await client()).createVolume({
        Name: name as string,
        ...(driver !== null && { Driver: driver as string }),
        Labels: toLabelMap(labels),
      }),
    );
    const { id, outputs } = (await inspectVolume(name as string)) as ResourceState;
    return { id, outputs: { ...outputs, labels: labels ?? [] } };
  },

  read: (id) => inspectVolume(id),

  async delete(id) {
    const handle = (await client()).getVolume(id);
    await removeWhenUnused(`volume ${id}`, /volume is in use/, () => handle.remove({ force: true }));
  },
};

async function inspectVolume(name: string): Promise<ResourceState | undefined> {
  const info = await unlessMissing(async () => (await client()).getVolume(name).inspect());
  if (info === undefined) return undefined;
  const { Name: id, Driver: driver, Labels, Mountpoint: mountpoint } = info;
  return { id, outputs: { name: id, driver, labels: fromLabelMap(Labels), mountpoint } };
}

/** Retries a removal while the object is still in use, for up to 30 seconds, as the official plugin does. */
async function removeWhenUnused(what: string, inUse: RegExp, remove: () => Promise<unknown>): Promise<void> {
  const deadline = Date.now() + 30_000;
  for (;;) {
    try {
      await request(`Unable to remove ${what}`, () => unlessMissing(remove));
      return;
    } catch (error) {
      if (!inUse.test((error as Error).message) || Date.now() > deadline) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, 250));
  }
}

export const docker: ProviderDefinition = {
  resources: [network, volume, remoteImage, container],
  // Of `sshOpts`, only a host key counts. Like the official plugin, this pings the Engine despite `disableDockerDaemonCheck`, except over ssh.
  config: { host: string(), disableDockerDaemonCheck: string(), sshOpts: string() },
  async configure({ host, sshOpts }) {
    if (!host || typeof host !== "string") return;
    useEngine(addressOfProvider({ host, sshOpts }));
    if (host.startsWith("ssh://")) return;
    await request("failed to connect to any docker daemon", async () => (await client()).ping());
  },
};
