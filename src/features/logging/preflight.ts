import { editGuard, type Guards, pass, refuse } from "../../cluster/guard.ts";
import { containerOf, findPingError } from "../../docker/clusterContainers.ts";
import { describeError } from "../../docker/describeError.ts";
import { JobContainer } from "../../docker/job.ts";
import { containersWithRole, withClientHosts } from "../../model/clusterPlan.ts";
import { describeLogging } from "./feature.ts";

/** Docker rejects a driver or an option only when it starts a container, after Pulumi has removed the previous one. */
export const loggingGuards: Guards = {
  edit: [
    editGuard("whether Docker accepts `logging`", async ({ applied, spec }) => {
      const { stack, logging } = spec;
      if (!logging || describeLogging(spec) === describeLogging(applied.spec)) return pass();
      for (const { name, host } of containersWithRole(withClientHosts(applied.plan), "proxy")) {
        const proxy = containerOf(applied.plan, name);
        const image = !(await findPingError(proxy.engine)) && (await proxy.inspect())?.Image;
        if (!image) continue;
        try {
          await using _job = await JobContainer.start({ stack, purpose: "logging", image, logging }, proxy.engine);
        } catch (error) {
          const where = host ? ` on host ${host}` : "";
          return refuse(`Docker${where} cannot start a container with this \`logging\`: ${describeError(error)}`);
        }
      }
      return pass();
    }),
  ],
};
