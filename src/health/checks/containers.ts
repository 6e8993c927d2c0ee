import { recloneAdvice } from "../../cluster/nodes/reclone.ts";
import { containerPlanOf, dockerCommand } from "../../model/clusterPlan.ts";
import {
  breaking,
  type Dependency,
  type Finding,
  fail,
  needing,
  pass,
  type Remedy,
  upRepairs,
} from "../../model/finding.ts";
import { isArbiterHealthy } from "../../observe/arbiter.ts";
import { type Evidence, primaryOf, restartRemedy, scopeOf } from "../../observe/evidence.ts";
import { logsCommand, upRepairsText } from "../../util/commandLine.ts";

/**
 * Reports an unreachable host once, instead of once per container. With a single host, an unreachable Engine ends the
 * command earlier.
 */
export function examineHosts(evidence: Evidence): Finding[] {
  const { plan, containers } = evidence;
  return plan.hosts.flatMap(({ name }) => {
    if (name === undefined) return [];
    const onHost = plan.containers.filter(({ host }) => host === name).map((each) => each.name);
    const unknown = onHost.map((each) => containers[each]).find((container) => container?.state === "unknown");
    if (unknown === undefined) return pass("host", "Docker Engine is reachable", name);
    const remedy = `start the host and its Docker Engine; its containers then rejoin by themselves. If the host is permanently lost, see docs/how-to/multiple-hosts.md`;
    const finding = fail("host", unknown.error ?? "the host is unreachable", remedy, name);
    // The loss of a whole site explains its hosts.
    return breaking(
      needing(finding, `container ${onHost[0]}`),
      ...onHost.flatMap((each) => brokenWithout(evidence, each)),
    );
  });
}

function brokenWithout({ plan, arbiter }: Evidence, name: string): Dependency[] {
  const breaksEtcd = containerPlanOf(plan, name).role === "arbiter" && !isArbiterHealthy(arbiter);
  return breaksEtcd ? [`container ${name}`, "etcd"] : [`container ${name}`];
}

/** Checks each container's state in Docker, and that the server of each node responds. */
export function examineContainers(evidence: Evidence): Finding[] {
  const known = Object.keys(evidence.containers).filter((name) => evidence.containers[name]!.state !== "unknown");
  return known.map((name) => {
    const fault = findDockerFault(evidence, name) ?? findServerFault(evidence, name);
    if (!fault) return pass("container", "running", name);
    return breaking(needing(fault, `container ${name}`), ...brokenWithout(evidence, name));
  });
}

function findDockerFault({ plan, containers }: Evidence, name: string): Finding | undefined {
  const { state, renamed, error, exitCode, address, aliases } = containers[name]!;
  const fault = (detail: string, remedy: Remedy = upRepairs(plan)) => fail("container", detail, remedy, name);
  if (renamed) return fault(`the container was renamed to ${renamed}`, dockerCommand(plan, `rename ${renamed}`, name));
  if (state === "absent") return fault("the container does not exist");
  if (state === "paused") return fault("the container is paused");
  if (state === "restarting") {
    const remedy = upRepairs(
      plan,
      `, if its files are damaged. Otherwise, see its log: ${logsCommand(plan.stack, name)}`,
    );
    return needing(fault("the container keeps restarting", remedy), `network ${name}`);
  }
  if (state !== "running") {
    const cause = error ? `: ${error}` : exitCode ? ` with exit code ${exitCode}` : "";
    const portHint = error?.includes("address already in use") ? ", once no other program uses that port" : "";
    return fault(`the container is stopped${cause}`, upRepairs(plan, portHint));
  }
  if (address === undefined) return fault(`the container is disconnected from network ${plan.network}`);
  const lostAlias = containerPlanOf(plan, name).aliases.find((alias) => aliases?.includes(alias) === false);
  return lostAlias ? fault(`the container has lost its alias ${lostAlias} in network ${plan.network}`) : undefined;
}

function findServerFault(evidence: Evidence, name: string): Finding | undefined {
  const { plan, servers } = evidence;
  const server = servers[name];
  if (server === undefined || !("noAnswer" in server) || server.server === "full") return undefined;
  const { noAnswer, logErrors = [] } = server;
  const detail = [noAnswer, ...logErrors].join("\n     ");
  const fault = (remedy: string) => fail("container", detail, remedy, name);
  const seeLog = `see the container's log: \`${logsCommand(plan.stack, name)}\``;
  // A hung server logs nothing, and must be killed. "timeout expired" is the `pg` driver's message.
  if (noAnswer.includes("timeout expired")) return fault(restartRemedy(plan, name));
  // A running container keeps the failed mount, and a new clone would be written there too.
  if (detail.includes("Input/output error")) {
    const stop = dockerCommand(plan, "stop", name);
    return fault(
      `the node's disk returns I/O errors: \`${stop}\`, repair or remount the disk, then ${upRepairsText(plan)}`,
    );
  }
  // A new clone replaces the node's data, so that advice needs both an error and a primary to copy from.
  const reclone = primaryOf(evidence, scopeOf(plan, name))
    ? `. If the node's data is corrupt, ${recloneAdvice(evidence, name)}`
    : "";
  const remedy =
    logErrors.length > 0 ? seeLog + reclone : `wait if the node is starting, recovering or being cloned; ${seeLog}`;
  // Patroni starts no server until it reaches etcd.
  return needing(fault(remedy), `network ${name}`, "etcd");
}
