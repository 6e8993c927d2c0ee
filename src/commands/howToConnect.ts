import { run } from "../core/command.ts";
import type { ClusterPlan } from "../core/plan.ts";
import { entrancesText } from "../entrance/connectionString.ts";

/** The last lines of a successful `up`. They have no secret, since they end up in CI logs. */
export function howToConnect(plan: ClusterPlan): string {
  const { stack, database, port, readOnlyPort } = plan;
  const standbys = plan.scopes.some(({ nodes }) => nodes.length > 1) && !plan.logical;
  return [
    "",
    `Database ${database} is ready at ${entrancesText(plan, port)}${standbys ? ` (standbys: port ${readOnlyPort})` : ""}.`,
    `  SQL prompt:         ${run("psql")} --stack ${stack}`,
    `  connection string:  ${run("url")} --stack ${stack}`,
    "",
  ].join("\n");
}
