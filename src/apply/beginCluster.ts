import { hasNodeContainers } from "../docker/clusterContainers.ts";
import { describeReparentedCluster } from "../pulumi/renamedStack.ts";
import { writeStderr, writeStdout } from "../util/output.ts";

/**
 * `beginCluster STACK URN`: runs before Pulumi creates a cluster that a user's program declares. If nodes exist already, Pulumi has
 * not recognised the cluster, and would create everything a second time under names that are in use.
 */
const [stack = "", urn = ""] = process.argv.slice(2);
if (await hasNodeContainers(stack)) {
  writeStderr(`${describeReparentedCluster(stack, urn, true)}\n`);
  process.exit(1);
}
writeStdout(process.env.ENGINE ?? "");
