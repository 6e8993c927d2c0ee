import { containerOf } from "../docker/clusterContainers.ts";
import { Shell } from "../docker/shell.ts";
import { type ClusterPlan, clientScope } from "../model/clusterPlan.ts";
import { type Finding, unknown } from "../model/finding.ts";
import { psqlSession } from "../postgres/connections.ts";
import { logsCommand } from "../util/commandLine.ts";
import { UserError } from "../util/userError.ts";
import { type Evidence, type NoAnswer, noAnswer, writableNodes } from "./evidence.ts";

/** The result of a query in one database. */
export interface Rows<Row> {
  readonly node: string;
  readonly database: string;
  readonly rows: readonly Row[] | NoAnswer;
}

/** Runs a query in each of the databases, on the primary that clients write to. Empty while there is no primary. */
export async function readRows<Row>(
  plan: ClusterPlan,
  servers: Evidence["servers"],
  databases: readonly string[],
  query: string,
): Promise<readonly Rows<Row>[]> {
  const [node] = writableNodes({ servers }, clientScope(plan));
  if (node === undefined) return [];
  const script = `${psqlSession}\nPGDATABASE="$1" psql -XAtqc "set jit = off; select coalesce(json_agg(found), '[]') from ($2) found"`;
  const read = async (database: string): Promise<readonly Row[]> => {
    const { exitCode, stdout, stderr } = await Shell.in(containerOf(plan, node)).run(script, database, query);
    if (exitCode !== 0) throw new UserError(stderr.trim());
    return JSON.parse(stdout);
  };
  return Promise.all(
    [...new Set(databases)].map(async (database) => ({ node, database, rows: await read(database).catch(noAnswer) })),
  );
}

/** Maps each row to findings. The result is unknown for a database that is missing or does not respond. */
export const judgeRows = <Row>(
  check: string,
  plan: ClusterPlan,
  results: readonly Rows<Row>[],
  judge: (row: Row, database: string, node: string) => readonly Finding[],
): Finding[] =>
  results.flatMap(({ node, database, rows }) =>
    "noAnswer" in rows
      ? [
          unknown(
            check,
            `the check was skipped for database ${database}: ${rows.noAnswer}`,
            logsCommand(plan.stack, node),
            node,
          ),
        ]
      : rows.flatMap((row) => judge(row, database, node)),
  );
