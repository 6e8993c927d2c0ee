import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { editGuard, type Guards, pass, refuseIf } from "../../cluster/guard.ts";
import { validateSettings } from "../../cluster/nodes/validateSettings.ts";
import { isFormat0 } from "../../compat/format0.ts";
import { prepareBindMount } from "../../docker/bindMount.ts";
import { containerOf, findUnreachableHosts } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { withoutNewLibraries } from "../../features/databases/libraries.ts";
import { isMultiHost } from "../../model/addresses.ts";
import type { Declared } from "../../model/change.ts";
import { bindMountsOf, withClientHosts } from "../../model/clusterPlan.ts";
import { changesHostsKey } from "../../pulumi/state.ts";
import { refusePortConflicts } from "../../reconcile/restartContainers.ts";
import { userMessage } from "../../util/userError.ts";

/** A preview anticipates these refusals. `up` meets them when it starts containers and writes their files. */
export const previewGuards: Guards = {
  edit: [
    editGuard("whether the new parameters and folders are usable", async (context) => {
      if (!context.isPreview) return pass();
      const unreachable = await findUnreachableHosts(context.applied.plan);
      const nodes = context.applied.plan.nodes.filter(({ host }) => !unreachable.has(host));
      for (const { name } of nodes) {
        const container = containerOf(context.applied.plan, name);
        const image = (await container.inspect())?.Image;
        if (image) return refuseIf(await validateEdit(context.applied, context, container, image).catch(userMessage));
      }
      return pass(["No node has a container, so only `up` can validate the parameters and folders."]);
    }),
    {
      subject: "whether the ports are free",
      async check({ plan, state, isPreview, pulumi }) {
        if (!isPreview) return pass();
        const { resources } = await state;
        // The old containers hold the ports under other names, until `up` removes them.
        if (isFormat0(resources) || changesHostsKey(resources, plan, pulumi?.prefix)) return pass();
        return refuseIf(await refusePortConflicts(withClientHosts(plan)).catch(userMessage));
      },
    },
  ],
};

/** Throws a UserError for invalid edited parameters, or a newly declared folder that is not writable. */
async function validateEdit(
  applied: Declared,
  { spec, plan }: Declared,
  container: Container,
  image: string,
): Promise<undefined> {
  const { stack, nodes } = spec;
  const [oldSettings, newSettings] = [applied.plan, plan].map(({ scopes }) => parse(scopes[0]!.settings));
  const known = new Set(bindMountsOf(applied.plan.containers).map(({ host }) => host));
  // On another host, `up` checks the folder.
  const folders = isMultiHost(plan)
    ? []
    : bindMountsOf(plan.containers).filter(({ host }) => !known.has(host) && existsSync(host));
  if (!isDeepStrictEqual(oldSettings, newSettings)) {
    const parameters = withoutNewLibraries(newSettings.postgresql.parameters, applied.spec);
    await validateSettings(parameters, { stack, image, resources: nodes[0]!.resources, engine: container.engine });
  }
  for (const folder of folders) await prepareBindMount(folder, stack, image, true);
}
