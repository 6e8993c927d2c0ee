import { Container, ignoreNotRunning } from "../../docker/container.ts";
import type { PortBinding } from "../../docker/ports.ts";
import type { ContainerPlan, PortPlan } from "../../model/clusterPlan.ts";
import { reloadFiles, sendSignal } from "../../postgres/reloadFiles.ts";
import { say } from "../../util/progress.ts";

/** Nodes reload without downtime, the arbiter restarts without affecting clients, and other containers get their reload signals. */
async function reload(
  { role, container: name, host, ports = [], reload = {} }: ContainerPlan,
  changed: ReadonlySet<string>,
) {
  const container = new Container(name);
  const hasChanged = (paths: readonly string[]) =>
    paths.some((path) => [...changed].some((each) => each.startsWith(path)));
  if (role === "node" || role === "backup") return reloadNode(container);
  if (ports.length > 0 && (await publishesOtherwise(container, ports))) return;
  // etcd reloads its certificate by itself. With several hosts, a changed etcd.yml causes no restart: restarting all
  // members at once would affect clients, and they already know each other.
  if (role === "arbiter" && hasChanged(host ? ["tls/ca.crt"] : ["tls/ca.crt", "etcd.yml"])) {
    await container.handle.restart({ t: 5 }); // without a quorum, etcd does not exit on SIGTERM
  }
  for (const [signal, paths] of Object.entries(reload)) if (hasChanged(paths)) await sendSignal(container, signal);
}

/**
 * Inside the proxy, the subscribers' ports follow the order of `nodes`. If that has changed, the new file would send clients to
 * the wrong subscriber until Pulumi has replaced the proxy.
 */
async function publishesOtherwise(proxy: Container, ports: readonly PortPlan[]): Promise<boolean> {
  const bindings: Record<string, PortBinding[]> = (await proxy.inspect())?.HostConfig.PortBindings ?? {};
  return Object.entries(bindings).some(([inside, all]) =>
    ports.some(
      ({ internal, external }) =>
        inside !== `${internal}/tcp` && all.some(({ HostPort }) => HostPort === `${external}`),
    ),
  );
}

/**
 * A failed reload is not fatal: the node may need a later step, such as containers with new addresses. The final
 * verification reports what remains.
 */
async function reloadNode(container: Container): Promise<void> {
  if (!(await reloadFiles(container)))
    say(`${container.name}: Patroni has not reloaded its configuration yet; continuing`);
}

export async function reloadContainers(running: readonly ContainerPlan[], changed: ReadonlySet<string>) {
  const reloadAll = (containers: readonly ContainerPlan[]) =>
    Promise.all(
      // A stopped container reads the files when it starts.
      containers.map((each) => reload(each, changed).catch(ignoreNotRunning)),
    );
  await reloadAll(running.filter(({ role }) => role !== "arbiter"));
  // Arbiters last: while etcd is down, the primary stays up only if it reaches all other nodes (failsafe mode), so they
  // must already accept each other's certificates.
  await reloadAll(running.filter(({ role }) => role === "arbiter"));
  if (changed.size > 0) say(`configuration reloaded: ${[...changed].join(", ")}`);
}

export async function filterRunning<Each extends { readonly container: string }>(
  all: readonly Each[],
): Promise<Each[]> {
  const states = await Promise.all(
    all.map(async ({ container }) => (await new Container(container).inspect())?.State.Running ?? false),
  );
  return all.filter((_, index) => states[index]);
}
