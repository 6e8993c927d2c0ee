import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { servicePorts } from "../../model/addresses.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { fail } from "../../model/finding.ts";
import { noAnswer, type Reading } from "../../observe/evidence.ts";
import { commandLine } from "../../util/commandLine.ts";
import { formatMaxLag } from "./feature.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** By node: whether it has left the read-only ports because of `maxLag`. */
    readonly lagging?: Readonly<Record<string, Reading<boolean>>>;
  }
}

const readRole = ["socat", "-T2", "-u", `TCP:127.0.0.1:${servicePorts.role},connect-timeout=2`, "-"];

export const maxLag: RuntimeFeature = {
  async observe(plan) {
    if (!plan.maxLag) return {};
    const readings = clientScope(plan).nodes.map(async (node) => {
      const role = containerOf(plan, node).run(readRole);
      return [node, await role.then((text) => text.startsWith("lagging"), noAnswer)];
    });
    return { lagging: Object.fromEntries(await Promise.all(readings)) };
  },
  examine: ({ plan, lagging = {} }) =>
    Object.keys(lagging)
      .filter((node) => lagging[node] === true)
      .map((node) =>
        fail(
          "lag",
          `is more than ${formatMaxLag(plan)} behind the primary (\`maxLag\`), so the read-only ports do not use it`,
          `the standby returns when it has caught up. To see whether a query blocks replay: ${commandLine("top")} --stack ${plan.stack} --node ${node}`,
          node,
        ),
      ),
};
