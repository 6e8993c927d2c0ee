import { text } from "node:stream/consumers";
import type Docker from "dockerode";
import { Container, hasStatusCode } from "../../docker/container.ts";
import { findHost } from "../../model/addresses.ts";
import { allowedNetworks, isLoopback } from "../../model/guarantees.ts";
import { labels } from "../../model/labels.ts";
import { paths } from "../../model/paths.ts";
import { versionOf } from "../../model/postgres/versions.ts";
import { say } from "../../util/progress.ts";
import { dayMs } from "../../util/units.ts";
import { UserError } from "../../util/userError.ts";
import { describeTightening, unknownRulesText } from "./appliedRules.ts";
import { listCopies, type OpenCopy, openCopy, removeContainers, serverOf } from "./copies.ts";
import { copyCommand, type PlanWithCopies } from "./feature.ts";
import { serverOptions } from "./serverOptions.ts";
import { type Base, cpuShares, openStore, storeScript } from "./store.ts";

// A copy is two containers: PostgreSQL, which has no network, and a proxy that forwards a published port to its Unix socket.

/** `hostPath`: the copy's folder on the Docker host. */
export type NewCopy = OpenCopy & { readonly base: Base; readonly hostPath: string };

/** Creates a copy of the base, in place of any copy of that name. `options`: further ones for PostgreSQL. */
export async function createCopy(plan: PlanWithCopies, name: string, options: string[] = []): Promise<NewCopy> {
  await using store = await openStore(plan);
  await refuseNewCopy(plan, name, await store.readBase());
  await removeContainers(store.engine, plan.stack, name);
  await store.call("remove_leftovers");
  const host = findHost(plan.hosts, plan.backups!.host)!.address;
  const { name: folder, hostPath } = await store.claimFolder(`copy-${name}`);
  const base: Base = JSON.parse(await store.call("copy_base", folder, host));
  const { database, time: dataTime } = base;
  const expiresAt = Date.now() + plan.copies.days * dayMs;
  const command = (...args: string[]) => ({ Image: store.image, Cmd: ["bash", "-c", storeScript(), "copy", ...args] });
  const server = await createConfined(plan, name, "", {
    ...command("serve_copy", `${Math.floor(expiresAt / 1000)}`, database, ...serverOptions(plan), ...options),
    NetworkDisabled: true,
    HostConfig: { NetworkMode: "none", Binds: [`${hostPath}:${paths.dataVolume}`] },
  });
  const proxy = createConfined(plan, name, ".proxy", {
    ...command("serve_proxy", ...(plan.allow && !isLoopback(host) ? allowedNetworks(plan) : [])),
    Labels: { [labels.copyDetails]: JSON.stringify({ name, database, dataTime, expiresAt, host }) },
    ExposedPorts: { "5432/tcp": {} },
    HostConfig: { Binds: [`${hostPath}:${paths.dataVolume}:ro`], PortBindings: { "5432/tcp": [{ HostIp: host }] } },
  });
  const failure = (await Promise.allSettled([start(server), proxy.then(start)])).find((each) => "reason" in each);
  const copy = failure ? undefined : await openCopy(plan, name);
  if (copy) return { ...copy, base, hostPath };
  await removeContainers(store.engine, plan.stack, name);
  throw failure?.reason ?? new UserError(`The copy ${name} was deleted while it started.`);
}

async function refuseNewCopy(plan: PlanWithCopies, name: string, base: Base | null): Promise<void> {
  const { database, max } = plan.copies;
  if (base?.version !== versionOf(plan) || base.database !== database) {
    const missing = `no masked base of ${database} with PostgreSQL ${versionOf(plan)}`;
    throw new UserError(`${plan.stack} has ${missing} yet. To build it: ${copyCommand(plan)} --refresh`);
  }
  const tightening = base.rules && describeTightening(plan, base.rules);
  if (tightening)
    throw new UserError(`The base must not be used: ${tightening}. First: ${copyCommand(plan)} --refresh`);
  if (!base.rules) say(unknownRulesText(plan));
  const others = (await listCopies(plan)).map((each) => each.name).filter((each) => each !== name);
  const remedy = `To delete the oldest: ${copyCommand(plan)} ${others[0]} --delete`;
  if (others.length >= max) throw new UserError(`\`copies.max\` allows no more than ${others.join(", ")}. ${remedy}`);
}

/** Creates one of a copy's containers, with limits that keep it from harming a node on the same host. */
export async function createConfined(
  plan: PlanWithCopies,
  name: string,
  suffix: string,
  options: Docker.ContainerCreateOptions,
): Promise<Container> {
  const { engine, name: serverName } = serverOf(plan, name);
  const { memory } = plan.copies;
  const created = engine.createContainer({
    ...options,
    name: serverName + suffix,
    Labels: { ...options.Labels, [labels.stack]: plan.stack, [labels.temporary]: "true", [labels.copy]: name },
    HostConfig: {
      AutoRemove: true,
      LogConfig: { Type: "none", Config: {} },
      CapDrop: ["ALL"],
      SecurityOpt: ["no-new-privileges:true"],
      ReadonlyRootfs: true,
      Tmpfs: { "/tmp": "exec,mode=1777", [paths.socketDirectory]: "uid=999,gid=999,mode=0770" },
      Memory: memory,
      MemorySwap: memory,
      OomScoreAdj: 1000,
      CpuShares: cpuShares,
      PidsLimit: 1000,
      ...options.HostConfig,
    },
  });
  await created.catch((error) => {
    throw hasStatusCode(error, 409) ? new UserError(`Another command is using the copy ${name}.`) : error;
  });
  return new Container(serverName + suffix, engine);
}

/** Waits for the container's first output, which says that it is ready. */
async function start(container: Container): Promise<void> {
  const { input, output, errors } = await container.attach();
  using _attachment = { [Symbol.dispose]: () => input.destroy() };
  await container.handle.start();
  if ((await output[Symbol.asyncIterator]().next()).done)
    throw new UserError(`${container.name} did not start:\n${(await text(errors)).trim()}`);
}
