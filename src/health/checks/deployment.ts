import { containerPlanOf, isBeingUpgraded } from "../../model/clusterPlan.ts";
import { breaking, type Finding, fail, upRepairs } from "../../model/finding.ts";
import type { Deployment, Evidence } from "../../observe/evidence.ts";

type DeploymentEvidence = Pick<Evidence, "plan" | "containers" | "deployments" | "isForUp">;

/** Compares each host's configuration files, certificates and image with what the last `up` deployed. */
export function examineDeployments(evidence: DeploymentEvidence): Finding[] {
  const { plan, deployments = {} } = evidence;
  const known = Object.entries(deployments).flatMap(([name, each]) => ("noAnswer" in each ? [] : { ...each, name }));
  const [newest] = known.toSorted((one, other) => other.writtenAt - one.writtenAt);
  if (newest === undefined) return [];
  const [newestRecord] = known
    .flatMap(({ record }) => record ?? [])
    .sort((one, other) => other.appliedAt - one.appliedAt);
  // `up` reruns its hooks only for a fault that it has not repaired before, so the time tells repeated faults apart.
  const lastUp = `the \`up\` of ${new Date(newest.writtenAt).toISOString().replace("T", " ").slice(0, 19)} UTC`;
  return known.flatMap((deployment) => {
    const { name, damaged, record } = deployment;
    const { host } = containerPlanOf(plan, name);
    const onHost = plan.containers.filter((each) => each.host === host).map((each) => each.name);
    const fault = (detail: string) =>
      breaking(fail("files", detail, upRepairs(plan), name), ...onHost.map((each) => `network ${each}` as const));
    // Running containers have already loaded their files, but could not start again with damaged ones.
    if (damaged.length > 0)
      return fault(`configuration files are damaged or missing: ${list(damaged)} (from ${lastUp})`);
    const outdated = findOutdatedFiles(deployment, newest);
    if (outdated.length > 0) return fault(`host ${host} has an older configuration than ${lastUp}: ${list(outdated)}`);
    // `update` replaces the containers in two runs of `up`, and `up` writes the record after its own verification.
    if (evidence.isForUp) return [];
    const stale = findStaleContainers(evidence, onHost, newest.image);
    if (stale.length > 0)
      return fail("files", `these containers do not run the image of ${lastUp}: ${list(stale)}`, upRepairs(plan), name);
    if (record && record.spec !== newestRecord!.spec)
      return fault(`host ${host} has an older configuration: the last \`up\` did not reach that host`);
    return [];
  });
}

/** All hosts get the same files, except `bootstrap.yml`, which is not updated because only a new cluster reads it. */
function findOutdatedFiles({ checksums }: Deployment, newest: Deployment): string[] {
  const paths = Object.keys({ ...checksums, ...newest.checksums });
  return paths.filter((path) => checksums[path] !== newest.checksums[path] && !path.endsWith("/bootstrap.yml"));
}

function findStaleContainers({ plan, containers }: DeploymentEvidence, names: readonly string[], image?: string) {
  // A major upgrade runs two images, and the pooler keeps its own until `update --pool`.
  if (image === undefined || isBeingUpgraded(plan)) return [];
  return names.filter(
    (name) => !containerPlanOf(plan, name).staysConnected && (containers[name]?.image ?? image) !== image,
  );
}

const list = (names: readonly string[]) => `${names.slice(0, 5).join(", ")}${names.length > 5 ? ", …" : ""}`;
