import { serverLine } from "../../cluster/config/haproxy.ts";
import { containerOf, findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import { allHosts, isMultiHost, serviceAddress } from "../../model/addresses.ts";
import { allContainers, type ClusterPlan, containerPlanOf } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { commandLine } from "../../util/commandLine.ts";
import { Refusal } from "../../util/userError.ts";

// A host that was off during an `up` keeps its previous files until the next one.

const lockoutRefusal = (reason: string, remedy: string) =>
  new Refusal(
    `${reason}\n${remedy}\nTo accept that its applications are locked out until the next \`up\`, add --allow-lockout.`,
  );

/** Before one of `nodes` becomes the primary: throws a Refusal if a running proxy does not know that node's address. */
export async function refuseUnknownRoutes(plan: ClusterPlan, nodes: readonly string[]): Promise<void> {
  if (!isMultiHost(plan)) return;
  const routeTo = (node: string) =>
    serverLine(node, serviceAddress(plan.hosts, containerPlanOf(plan, node), "postgres"));
  const declared = nodes.filter((node) => plan.nodes.some(({ name }) => name === node));
  const routed = declared.filter((node) => plan.files["haproxy.cfg"]!.includes(routeTo(node)));
  const checks = allContainers(plan)
    .filter(({ role }) => role === "proxy")
    .map(async ({ name, host }) => {
      const config = await Shell.in(containerOf(plan, name))
        .run(`cat ${paths.config}/haproxy.cfg`)
        .catch(ignoreNotRunning);
      const node = config && routed.find((each) => !config.stdout.includes(routeTo(each)));
      if (!node) return;
      const reason =
        config.exitCode === 0
          ? `has missed an \`up\`, and does not know the address of ${node}: its applications could not write`
          : `may not know the address of ${node}: ${config.stderr.trim()}`;
      throw lockoutRefusal(`Host ${host} ${reason}.`, `First run: ${commandLine("up")} --stack ${plan.stack}`);
    });
  await Promise.all(checks);
}

/** Before a step that needs current files on every host. `lacking`: what a host with older files lacks. */
export async function refuseHostsWithOldFiles(plan: ClusterPlan, lacking: string): Promise<void> {
  const [[host, error] = []] = await findUnreachableHosts({ hosts: allHosts(plan) });
  if (error === undefined) return;
  throw lockoutRefusal(
    `Host ${host} is unreachable, and may lack ${lacking} when it returns: ${error}`,
    `Start it or remove it from \`hosts\`, and first run: ${commandLine("up")} --stack ${plan.stack}`,
  );
}
