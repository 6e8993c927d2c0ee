import pg from "pg";
import { containerOf, findUnreachableHosts } from "../../docker/clusterContainers.ts";
import { imageNameOf } from "../../docker/images.ts";
import { restartsNode } from "../../model/change.ts";
import { ignoreServerDown } from "../../postgres/readings.ts";
import { psqlCommand, superuserPsql } from "../../util/commandLine.ts";
import { type Edit, type EditContext, pass, refuse, type Verdict } from "../guard.ts";

/** Leaves out parameters that Patroni passes on the command line, which overrides the file. */
const query = `select distinct name from pg_file_settings where sourcefile like '%/postgresql.auto.conf' and error is not null
  and name not in (select name from pg_settings where source = 'command line') order by 1`;

/**
 * Refuses if ALTER SYSTEM has set a value for the next start that was never validated. A running server that this edit
 * restarts has to answer. One that is down has no uptime to lose.
 */
export async function checkUnvalidatedSettings(context: EditContext & Edit): Promise<Verdict> {
  const { changes, connections, image } = context;
  const { plan } = context.applied;
  const unreachable = await findUnreachableHosts(plan);
  const nodes = plan.nodes.filter(({ host }) => !unreachable.has(host));
  const perNode = nodes.map(async (node) => {
    const container = containerOf(plan, node.name);
    const isKept = context.plan.nodes.some(({ name }) => name === node.name);
    const restarts = isKept && (restartsNode(changes, node.name) || (await imageNameOf(container)) !== image);
    const read = (client: pg.Client) => client.query(query);
    const result = restarts
      ? await connections.use(container, read).catch(ignoreServerDown)
      : await connections.useIfUp(container, read);
    const rows = result?.rows ?? [];
    const resets = rows.map(({ name }) => `alter system reset ${pg.escapeIdentifier(name)}`);
    const statements = [...resets, "select pg_reload_conf()"];
    return resets.length === 0
      ? []
      : [`  ${psqlCommand(superuserPsql(plan.stack, node.name), "postgres", statements)}`];
  });
  const commands = (await Promise.all(perNode)).flat();
  if (commands.length === 0) return pass();
  const reason =
    "ALTER SYSTEM has set parameters that take effect at a restart, and PostgreSQL might not start with them.";
  const remedy =
    "Declare the values in `parameters`, where they are validated first. Reset the ALTER SYSTEM settings, and run `up` again:";
  return refuse([reason, remedy, ...commands].join("\n"));
}
