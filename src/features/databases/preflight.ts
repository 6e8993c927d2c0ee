import type { EditContext } from "../../cluster/guard.ts";
import {
  type Edit,
  editGuard,
  type Guards,
  pass,
  refuse,
  refuseIf,
  repairFirst,
  type Verdict,
} from "../../cluster/guard.ts";
import type { PrimaryContext } from "../../cluster/runtimeFeature.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import { describeDependents } from "./dropRole.ts";
import { checkExtensionRemoval } from "./extensionsInUse.ts";
import { checkLocaleChange } from "./localeEdits.ts";

export const databaseGuards: Guards = {
  edit: [
    editGuard("whether a removed extension is still in use", async ({ applied, spec, connections }) =>
      refuseIf(await checkExtensionRemoval(applied, spec, connections)),
    ),
    editGuard("whether a database exists with another locale", async ({ applied, spec, connections }) =>
      refuseIf(await checkLocaleChange(applied, spec, connections)),
    ),
    editGuard("whether a removed role still has objects", checkRoleRemoval),
  ],
};

async function checkRoleRemoval({ applied, plan, connections }: EditContext & Edit): Promise<Verdict> {
  const removedIn = ({ databases, roles }: ClusterPlan) =>
    [...databases, ...roles].filter(({ remove }) => remove).map(({ name }) => name);
  for (const name of removedIn(plan).filter((each) => !removedIn(applied.plan).includes(each))) {
    const container = await requirePrimary(
      new Patroni(applied.plan, clientScope(applied.plan)),
      connections,
      repairFirst,
    );
    const withClient: PrimaryContext["withClient"] = (work, database) => connections.use(container, work, database);
    const reason = await describeDependents({ plan, container, withClient }, name);
    if (reason) return refuse(reason);
  }
  return pass();
}
