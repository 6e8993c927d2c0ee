import { containerOf } from "../docker/clusterContainers.ts";
import { type Container, ignoreNotRunning } from "../docker/container.ts";
import { type ClusterPlan, containersWithRole } from "../model/clusterPlan.ts";
import { paths } from "../model/paths.ts";
import { siteOf } from "../model/sites.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { mayBePrimary } from "./losses.ts";

const timeoutMs = 120_000;

/**
 * Waits for etcd before a rolling update stops its first node. Without etcd, a primary stays one only while it reaches
 * every other node (Patroni's failsafe mode). A site without a primary is not waited for: new containers may be its
 * repair.
 */
export async function awaitEtcd(
  plan: ClusterPlan,
  unreachableHosts: ReadonlyMap<string | undefined, string>,
  say: (line: string) => void,
): Promise<void> {
  const sites = new Set(plan.nodes.map((node) => siteOf(plan, node)));
  const waits = [...sites].map((site) => {
    const onSite = (role: "arbiter" | "node") =>
      containersWithRole(plan, role)
        .filter((each) => siteOf(plan, each) === site && !unreachableHosts.has(each.host))
        .map(({ name }) => containerOf(plan, name));
    return awaitQuorum(onSite("arbiter"), onSite("node"), say);
  });
  await Promise.all(waits);
}

async function awaitQuorum(
  arbiters: readonly Container[],
  nodes: readonly Container[],
  say: (line: string) => void,
): Promise<void> {
  // A healthy member has a quorum.
  const hasQuorum = async () => (await Promise.all(arbiters.map(isHealthy))).includes(true) || undefined;
  if ((await hasQuorum()) || !(await Promise.all(nodes.map(mayBePrimary))).includes(true)) return;
  // A cluster of format 0 has no etcd yet when Pulumi builds its new image.
  if (!(await Promise.all(arbiters.map((each) => each.inspect()))).some(Boolean)) return;
  say("Waiting for etcd before any node is replaced.");
  const onTimeout = () =>
    new UserError(`etcd has not become healthy within ${timeoutMs / 1000} s, so no node was replaced.
Repair it, and run \`up\` again. Its log: ${arbiters[0]!.commands.logs}`);
  await until(hasQuorum, { timeout: timeoutMs, interval: 250, onTimeout });
}

async function isHealthy(arbiter: Container): Promise<boolean> {
  const curl = ["curl", "-s", "--max-time", "3", "--cacert", paths.ca, "--cert", paths.certificate];
  const result = await arbiter.exec([...curl, "https://localhost:2379/health"]).catch(ignoreNotRunning);
  return result?.stdout.includes('"health":"true"') === true;
}
