import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { servicePorts } from "../../model/addresses.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { fail } from "../../model/finding.ts";
import { commandLine } from "../../util/commandLine.ts";
import { formatMaxLag } from "./feature.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** The standbys that have left the read-only ports because of `maxLag`. */
    readonly laggingStandbys?: readonly string[];
  }
}

const readRole = ["socat", "-T2", "-u", `TCP:127.0.0.1:${servicePorts.role},connect-timeout=2`, "-"];

export const maxLag: RuntimeFeature = {
  async observe(plan) {
    if (!plan.maxLag) return {};
    const { nodes } = clientScope(plan);
    // Other checks report a node that does not respond.
    const roles = await Promise.all(
      nodes.map((node) => containerOf(plan, node).exec(readRole).catch(ignoreNotRunning)),
    );
    return { laggingStandbys: nodes.filter((_, index) => roles[index]?.stdout.startsWith("lagging")) };
  },
  examine: ({ plan, laggingStandbys = [] }) =>
    laggingStandbys.map((node) =>
      fail(
        "lag",
        `is more than ${formatMaxLag(plan)} behind the primary (\`maxLag\`), so the read-only ports do not use it`,
        `the standby returns when it has caught up. To see whether a query blocks replay: ${commandLine("top")} --stack ${plan.stack} --node ${node}`,
        node,
      ),
    ),
};
