import type { Server } from "../../postgres/server.ts";
import { findStatementsView } from "../../postgres/statStatements.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { renderConninfo } from "../../replication/conninfo.ts";
import { UserError } from "../../util/userError.ts";

export interface Statement {
  readonly database: string;
  readonly role: string;
  readonly query: string;
}

/** Lists the 20 statements of each database with the highest total execution time. Undefined without pg_stat_statements. */
export async function readBusiestStatements(server: Server): Promise<readonly Statement[] | undefined> {
  for (const database of ["postgres", ...(await server.databases())]) {
    const read = await findStatementsView(await server.client(database), "pg_stat_statements");
    if (!read) continue;
    const query = `select database, role, query from (
        select datname as database, rolname as role, query, row_number() over (partition by dbid order by total_exec_time desc) as rank
          from pg_stat_statements join pg_database d on d.oid = dbid join pg_roles r on r.oid = userid
         where rolcanlogin and not rolsuper and rolname !~ '^(backup|subscriber|postgres_cluster_.*)$'
           and query ~* '^(\\s|/\\*.*\\*/|--[^\\n]*)*(select|with|insert|update|delete|merge)\\M') ranked
      where rank <= 20 order by rank`;
    return read<Statement>(query);
  }
  return undefined;
}

/** A plan node, as `explain (format json)` prints it. */
export interface Plan {
  readonly "Node Type": string;
  readonly "Total Cost": number;
  readonly "Relation Name"?: string;
  readonly Plans?: readonly Plan[];
}

/** Plans a statement on both sides, as its role and with that role's settings. Describes the regression on the target, if there is one. */
export async function comparePlans(tools: ClientTools, { role, query }: Statement): Promise<string | undefined> {
  const planOn = (side: string) =>
    tools
      .run(
        `psql -XAt -d "$1" -c "explain (generic_plan, format json) $2"`,
        renderConninfo({ service: side, user: role, options: "" }),
        query,
      )
      .then(
        (output): Plan => JSON.parse(output)[0].Plan,
        (error) => (error instanceof UserError ? error.message.split("\n")[0]! : Promise.reject(error)),
      );
  const regression = describeRegression(...(await Promise.all([planOn("source"), planOn("target")])));
  return regression && `${query.replaceAll(/\s+/g, " ").slice(0, 200)}\n    ${regression}`;
}

const stepsOf = ({ "Node Type": type, "Relation Name": table, Plans = [] }: Plan): string[] => [
  table ? `${type} on ${table}` : type,
  ...Plans.flatMap(stepsOf),
];

/** A string is PostgreSQL's error. Estimates vary with each `analyze`, so only a different plan of at least twice the cost counts. */
export function describeRegression(before: Plan | string, after: Plan | string): string | undefined {
  if (typeof before === "string") return undefined; // some statements cannot be planned without parameter values
  if (typeof after === "string") return `fails: ${after}`;
  const [oldSteps, newSteps] = [before, after].map((plan) => stepsOf(plan).join(", "));
  const costRatio = after["Total Cost"] / Math.max(before["Total Cost"], 1);
  return oldSteps !== newSteps && costRatio >= 2
    ? `costs ${Math.round(costRatio)} times as much: ${newSteps} (was ${oldSteps})`
    : undefined;
}
