import type { Client } from "pg";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { stackConfigPath } from "../../model/clusterSpec.ts";
import { formatNumber } from "../../model/keys/parameters.ts";
import { type Crash, isCrashLoop, isOutOfMemory, readCrashes } from "../../observe/crashes.ts";
import type { TableQuery } from "../../postgres/asOwner.ts";
import { OwnerReader } from "../../postgres/asOwner.ts";
import type { Connections } from "../../postgres/connections.ts";
import { formatBytes } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { onPrimary } from "./subscriber.ts";

/** Describes a row that a node has too little memory to replicate. */
export interface OversizedRow {
  readonly node: string;
  readonly problem: string;
  readonly remedy: string;
}

/**
 * Detects a crash loop caused by a large row. The publisher holds several copies of a row per subscriber, as does a subscriber that applies
 * it. If memory runs out, the process or the whole server dies, and replication retries the same row. Undefined if no node does so.
 */
export async function findOversizedRow(plan: ClusterPlan, connections: Connections): Promise<OversizedRow | undefined> {
  for (const { name: node, resources } of plan.nodes) {
    const crashes = await readCrashes(containerOf(plan, node), connections);
    if (!isCrashLoop(crashes, Date.now()) || !crashes.some(isReplicationOutOfMemory)) continue;
    const widest = await findWidestRow(plan, connections);
    if (widest === null) continue;
    const { table, bytes } = widest;
    const memory = formatNumber(resources.memory, "B");
    const requiredGb = Math.ceil(((plan.scopes.length - 1) * bytes * copiesPerSender + reserveBytes) / 1024 ** 3);
    return {
      node,
      problem: `${table} has rows of up to ${formatBytes(bytes)}. Replicating one needs more than the node's ${memory} of memory, so replication runs out of memory on every attempt`,
      remedy: `set \`resources.memory\` to ${requiredGb}GB or more in ${stackConfigPath(plan.stack)}, and run \`up\``,
    };
  }
  return undefined;
}

const isReplicationOutOfMemory = (crash: Crash) =>
  isOutOfMemory(crash) &&
  (/^START_REPLICATION SLOT \S+ LOGICAL/.test(crash.statement ?? "") || crash.process.includes("logical replication"));

/** Copies of a row in a WAL sender's memory: five, or nearly eight if its `bytea` is sent as text (measured with a 96 MB row). */
const copiesPerSender = 8;
/** Memory for everything else. */
const reserveBytes = 512 * 1024 ** 2;

/** Finds the publisher's largest row. Null if no table has large values any more. */
async function findWidestRow(plan: ClusterPlan, connections: Connections): Promise<WidestRow | null> {
  const search = async (client: Client) => {
    const { rows } = await client.query<TableQuery>(rowSizeQueries);
    const widest = await (await OwnerReader.of(client)).readAll<WidestRow>(rows);
    return widest.toSorted((a, b) => b.bytes - a.bytes)[0] ?? null;
  };
  const { publisher } = plan.logical!;
  let lastError = "";
  const attempt = () =>
    onPrimary(plan, publisher, connections, search).catch((error: Error) => {
      lastError = error.message; // usually another crash of the server
      return undefined;
    });
  const onTimeout = () => new UserError(`${publisher}: PostgreSQL keeps crashing: ${lastError}`);
  return until(attempt, { timeout: 60_000, interval: 200, onTimeout });
}

interface WidestRow {
  readonly table: string;
  readonly bytes: number;
}

/** Generates a query for each table with over 10 MB of TOAST data. These read sizes from TOAST pointers, not the values themselves. */
const rowSizeQueries = `
  select relation::text as table,
         format('select %L as table, coalesce(max(%s), 0) as bytes from only %s', relation, string_agg(size, ' + '), relation) as query
    from (select c.oid::regclass as relation, format('coalesce(%s(%I), 0)::bigint',
                 case when atttypid in ('text'::regtype, 'varchar'::regtype, 'bytea'::regtype) then 'octet_length' else 'pg_column_size' end,
                 attname) as size
            from pg_class c join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped and attlen = -1
           where relkind = 'r' and relnamespace <> 'pg_catalog'::regnamespace and pg_relation_size(reltoastrelid) > 10000000) sizes
   group by relation`;
