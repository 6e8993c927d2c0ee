import { repairFirst } from "../../cluster/guard.ts";
import type { Declared } from "../../model/change.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import type { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { requirePrimary } from "../../postgres/readings.ts";
import { superuserPsql } from "../../util/commandLine.ts";
import { describeLocaleMismatch, readLocale } from "./create.ts";

/** Refuses a newly declared `locale` if the database exists with a different one. Returns the reason, or undefined. */
export async function checkLocaleChange(
  applied: Declared,
  spec: ClusterSpec,
  connections: Connections,
): Promise<string | undefined> {
  const patroni = new Patroni(applied.plan, clientScope(applied.plan));
  for (const { name, locale, remove } of spec.databases) {
    const wasDeclared = applied.spec.databases.some((each) => each.name === name && each.locale === locale);
    if (locale === undefined || remove || wasDeclared) continue;
    const primary = await requirePrimary(patroni, connections, repairFirst);
    const actual = await connections.use(primary, (client) => readLocale(client, name));
    if (actual === undefined || actual === locale) continue;
    const { detail, remedy } = describeLocaleMismatch(name, locale, actual, superuserPsql(spec.stack));
    return `The ${detail}.\nWhat to do: ${remedy}`;
  }
  return undefined;
}
