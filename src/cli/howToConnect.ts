import { formatEndpoints } from "../cluster/proxy/connectionString.ts";
import { loadPlan } from "../reconcile/loadPlan.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStdout } from "../util/output.ts";

/** Prints the last lines of a successful `up`. They contain no secret, since they end up in CI logs. */
export async function printHowToConnect(name: string): Promise<void> {
  const plan = await loadPlan(name);
  const { stack, database, port, readOnlyPort } = plan;
  const hasStandbys = plan.scopes.some(({ nodes }) => nodes.length > 1) && !plan.logical;
  writeStdout(`
Database ${database} is ready at ${formatEndpoints(plan, port)}${hasStandbys ? ` (standbys: port ${readOnlyPort})` : ""}.
  SQL prompt:         ${commandLine("psql")} --stack ${stack}
  connection string:  ${commandLine("url")} --stack ${stack}
`);
}
