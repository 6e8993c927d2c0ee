import pg from "pg";
import type { Container } from "../../docker/container.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { type Remedy, upRepairs } from "../../model/finding.ts";
import { outOfWorkerSlots, rowLookupFailed, type WorkerError } from "../../replication/workerErrors.ts";
import { psqlCommand } from "../../util/commandLine.ts";

/** A shell command that runs `sql` in the application's database. Quoted so that it can be pasted, whatever names it contains. */
export const psqlFor = (container: Container, { database }: ClusterPlan, sql: string): string =>
  psqlCommand(container.commands.psql, database, [sql]);

/** SQL that deletes rows without superuser privileges (setup.sql). `rows`: a table, and optionally a WHERE clause. */
export const deleteFromSql = (rows: string): string => `select postgres_cluster.delete_from(${pg.escapeLiteral(rows)})`;

/** The remedy for a worker's error. None skips a transaction: the worker retries until the cause is removed, so no data is lost. */
export function remedyFor(
  plan: ClusterPlan,
  node: string,
  container: Container,
  error: WorkerError | undefined,
): Remedy {
  const log = container.commands.logs;
  if (error === undefined) return `check the subscriber's log: ${log}`;
  const { message, table, detail = "" } = error;
  if (outOfWorkerSlots.test(message))
    return `raise the worker limit under \`parameters\` in ${stackConfigPath(plan.stack)}, and run \`up\``;
  if (
    /binary data|binary (in|out)put function|relation ".*" does not exist|missing replicated column|not-null|violates check|^invalid input|out of range|^value too long|^numeric field overflow/.test(
      message,
    )
  ) {
    return upRepairs(plan);
  }
  if (/^(type|function|operator|access method|operator class|foreign-data wrapper) .* does not exist/.test(message)) {
    return `${missingExtensionRemedy(plan)}. For details, see the log: ${log}`;
  }
  const [, referencing, truncated] = /^Table "(.+)" references "(.+)"\.$/s.exec(detail) ?? [];
  if (referencing && truncated) {
    const allow = `select postgres_cluster.allow_truncate(${[truncated, referencing].map(pg.escapeLiteral).join(", ")})`;
    return `drop the foreign keys on ${node} that block the truncation of ${truncated}; the referencing rows are kept: ${psqlFor(container, plan, allow)}`;
  }
  const [, partition] = /^partition constraint of relation "(.+)" is violated/.exec(message) ?? [];
  if (partition) {
    // The error names no schema. If the statement names none either, the command fails unless the table's name is unique.
    const byName = `(select oid::regclass::text from pg_class where relname = ${pg.escapeLiteral(partition)})`;
    const { attachedPartition: attached } = error;
    const remove = attached ? deleteFromSql(attached) : `select postgres_cluster.delete_from(${byName})`;
    return `${partition} still has the rows on ${node} that it had when it was detached. Save any that you need, then delete them so that the publisher's rows can be replicated: ${psqlFor(container, plan, remove)}`;
  }
  if (table === undefined) return `fix the cause of the error; for details, see the log: ${log}`;
  const name = quoteTableName(table);
  if (rowLookupFailed.test(message)) return upRepairs(plan, `: it copies ${name} again`);
  const copyCommand = psqlFor(container, plan, copyAgainSql(name));
  const row = conflictingRow(name, detail);
  if (row) {
    return `delete the conflicting local row on ${node}: ${psqlFor(container, plan, deleteFromSql(row))}
     More rows may conflict. To delete all rows of ${name} on ${node} and copy the table again: ${copyCommand}`;
  }
  if (/conflicting key|duplicate key/.test(message)) {
    return `delete the conflicting row on ${node}, or delete all rows and copy the table again: ${copyCommand}`;
  }
  return `fix the cause of the error; for details, see the log: ${log}
     If the publisher no longer has that row, delete all rows of ${name} on ${node} and copy the table again: ${copyCommand}`;
}

const missingExtensionRemedy = ({ stack, database }: ClusterPlan): string =>
  `if an extension is missing on the subscriber, declare it in ${stackConfigPath(stack)}, \`databases: [{ name: ${database}, extensions: [its name] }]\`, and run \`up\``;

const columnName = String.raw`\w+|"(?:[^"]|"")+"`;
const duplicateKey = new RegExp(
  String.raw`^Key \(((?:${columnName})(?:, (?:${columnName}))*)\)=\((.*)\) already exists\.?$`,
  "s",
);

/** `table where …` for the row that a duplicate key error names. Undefined if commas in the values make them ambiguous. */
function conflictingRow(table: string, detail: string): string | undefined {
  // The result is run as SQL, so only plain and quoted names may pass as columns: no expression, and no part of a value.
  const [, columnList = "", valueList = ""] = duplicateKey.exec(detail) ?? [];
  const columns = columnList.match(new RegExp(columnName, "g")) ?? [];
  const values = columns.length === 1 ? [valueList] : valueList.split(", ");
  if (columnList === "" || columns.length !== values.length) return undefined;
  const conditions = columns.map((column, index) => `${column} = '${values[index]!.replaceAll("'", "''")}'`);
  return `${table} where ${conditions.join(" and ")}`;
}

export const copyAgainSql = (table: string): string => `select postgres_cluster.copy_again(${pg.escapeLiteral(table)})`;

/** Quotes each part of a name: `Sales.Orders` → `"Sales"."Orders"`. */
export function quoteTableName(name: string): string {
  const parts = name.match(/"(?:[^"]|"")*"|[^."]+/g) ?? [name];
  return parts.map((part) => (part.startsWith('"') ? part : `"${part}"`)).join(".");
}
