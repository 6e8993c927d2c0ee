import pg from "pg";
import { schema } from "../../features/upgrade/publish.ts";
import { Delegates, setDelegatePassword } from "../../postgres/delegates.ts";
import type { Server } from "../../postgres/server.ts";
import { type ClientTools, psql } from "../../replication/clientTools.ts";
import { inTransaction } from "../../replication/lockWaits.ts";

/** One database on two servers, which need not belong to a running cluster. */
export interface DatabasePair {
  readonly from: Server;
  readonly to: Server;
  readonly database: string;
}

/**
 * Copies what logical replication does not carry: sequences, large objects, unlogged tables and extension configuration tables. Returns the
 * final, faster pass, to run while writes are paused; that pass also copies the pg_cron jobs.
 */
export async function syncUnreplicatedData(pair: DatabasePair, tools: ClientTools): Promise<() => Promise<void>> {
  const objects = await matchLargeObjects(pair);
  const sync = async (withJobs: boolean) => {
    await syncSequences(pair);
    await syncLargeObjects(pair, objects);
    await syncTables(pair, tools, unreplicatedTables, withJobs);
  };
  await sync(false);
  return () => sync(true);
}

async function syncSequences({ from, to, database }: DatabasePair): Promise<void> {
  const [sequences] = await from.values(
    `select coalesce(json_agg(s), '[]')::text from ${schema}.sequences() s`,
    database,
  );
  await to.rows(
    `select count(setval(to_regclass(name), value, is_used)) from (
       select * from json_to_recordset($1) wanted(name text, value bigint, is_used bool) except select * from ${schema}.sequences()) moved`,
    database,
    [sequences],
  );
}

interface Table {
  readonly name: string;
  /** Selects the rows that the extension itself did not create: a WHERE clause, or empty for all rows. */
  readonly condition: string;
  readonly columns: readonly string[];
  readonly owner: string;
}

/** A query for the extension configuration tables. pg_cron's log may be long, so it stays as the initial copy left it. */
export const extensionTables = `select c.oid::regclass as relation, condition from pg_extension, unnest(extconfig, extcondition) marked(id, condition)
  join pg_class c on c.oid = id where relkind = 'r' and c.oid::regclass::text <> 'cron.job_run_details'`;

const unreplicatedTables = `${extensionTables} union all select relation, '' from ${schema}.tables where not is_sent`;

/** Replaces the target's rows of the tables that `tablesQuery` selects. Another version of an extension may have other columns. */
export async function syncTables(
  { from, to, database }: DatabasePair,
  tools: ClientTools,
  tablesQuery: string,
  withJobs = false,
): Promise<void> {
  const query = `select relation::text as name, condition, array(select quote_ident(attname) from pg_attribute
    where attrelid = relation and attnum > 0 and not attisdropped and attgenerated = '') as columns,
    (select pg_get_userbyid(relowner) from pg_class where oid = relation) as owner from (${tablesQuery}) tables`;
  const [onSource, onTarget] = await Promise.all([from, to].map((side) => side.rows<Table>(query, database)));
  const targetColumns = new Map(onTarget!.map(({ name, columns }) => [name, columns]));
  const tables = onSource!.filter(({ name }) => withJobs || name !== cronJobTable);
  const print = (line: string) => `select ${pg.escapeLiteral(line)};`;
  const copy = ({ name, condition, columns }: Table) => {
    const common = columns.filter((column) => targetColumns.get(name)?.includes(column) ?? true).join(", ");
    // Unlike a query, COPY of a table runs none of its owner's code. Only an extension's table has a condition.
    const rows = condition ? `(select ${common} from only ${name} ${condition})` : `${name} (${common})`;
    return `${print(`delete from only ${name} ${condition}; copy ${name} (${common}) from stdin;`)}
      copy ${rows} to stdout; ${print("\\.")}`;
  };
  const delegates = new Delegates(await to.client(database), schema);
  await using _delegates = { [Symbol.asyncDispose]: () => delegates.dropAll() };
  for (const [owner, own] of Map.groupBy(tables, ({ owner }) => owner)) {
    const user = await delegates.provideForRows(
      owner,
      own.map(({ name }) => name),
    );
    const login = await tools.addLogin(await setDelegatePassword(await to.client(database), user));
    const script = [print("begin;"), ...own.map(copy), print("commit;")].join("\n");
    await tools.run(`printf %s "$1" | ${psql} -d service=source | ${psql} -d "service=target${login}"`, script);
  }
}

const cronJobTable = "cron.job";

/** Restarts the pg_cron launcher after a cutover, so that it gets a session that may write, and rereads its jobs. */
export const restartCronLauncher = (server: Server): Promise<unknown> =>
  server.rows("select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'pg_cron launcher'");

/** Deletes the pg_cron jobs on the replicating side, where each job would run a second time. */
export async function deleteCronJobs(server: Server, database: string): Promise<void> {
  const rows = await server.rows("select from pg_extension where extname = 'pg_cron'", database);
  if (rows.length > 0) await server.rows(`delete from ${cronJobTable}`, database);
}

/** Maps the OID of each large object on the target to the source's version that it equals; undefined if it equals none. */
type VersionsByOid = Map<number, string | undefined>;

/** SQL for the statements that restore the owner, privileges and comment of the large object `m`. */
const properties = `concat_ws('; ', format('alter large object %s owner to %s', m.oid, lomowner::regrole),
  (select string_agg(format('grant %s on large object %s to %s%s', privilege_type, m.oid,
       case grantee when 0 then 'public' else grantee::regrole::text end, case when is_grantable then ' with grant option' end), '; ')
     from aclexplode(lomacl)),
  'comment on large object ' || m.oid || ' is ' || quote_literal(obj_description(m.oid, 'pg_largeobject')))`;

/** A query for the large objects. `version` changes with every transaction that writes to the object, and ignores the content. */
const largeObjects = (withContent: boolean) => `select m.oid, concat_ws(' ', m.xmin, pages.version) as version
    ${withContent ? `, md5(concat(${properties}, content)) as content` : ""}
  from pg_largeobject_metadata m left join (
    select loid, sum(hashint8extended(xmin::text::bigint, pageno)) as version, sum(hashtextextended(md5(data), pageno)) as content
      from pg_largeobject group by loid) pages on loid = m.oid`;

type LargeObject = { readonly oid: number; readonly version: string; readonly content?: string };

async function matchLargeObjects({ from, to, database }: DatabasePair): Promise<VersionsByOid> {
  const [onSource, onTarget] = await Promise.all(
    [from, to].map((side) => side.rows<LargeObject>(largeObjects(true), database)),
  );
  const versions = new Map(onSource!.map(({ oid, content, version }) => [`${oid} ${content}`, version]));
  return new Map(onTarget!.map(({ oid, content }) => [oid, versions.get(`${oid} ${content}`)]));
}

/** A page of a large object has 2 kB. */
const pagesPerBatch = 2048;

async function syncLargeObjects({ from, to, database }: DatabasePair, targetVersions: VersionsByOid): Promise<void> {
  const rows = await from.rows<LargeObject>(largeObjects(false), database);
  const sourceVersions = new Map(rows.map(({ oid, version }) => [oid, version]));
  const outdated = [...targetVersions]
    .filter(([oid, version]) => !version || sourceVersions.get(oid) !== version)
    .map(([oid]) => oid);
  const missing = rows.filter(({ oid, version }) => targetVersions.get(oid) !== version);
  const client = await to.client(database);
  await client.query("set synchronous_commit = off"); // the commit that opens the target waits for the standbys
  for (const oid of outdated) {
    await client.query("select lo_unlink($1)", [oid]);
    targetVersions.delete(oid);
  }
  for (const { oid, version } of missing) {
    await inTransaction({ client }, async () => {
      const [statements = ""] = await from.values(
        `select ${properties} from pg_largeobject_metadata m where oid = ${oid}`,
        database,
      );
      await client.query(`select lo_create(${oid}); ${statements}`);
      for (let next: number | undefined = 0; next !== undefined; ) {
        const pages: { pageno: number; data: Buffer }[] = await from.rows(
          `select pageno, data from pg_largeobject where loid = ${oid} and pageno >= ${next} order by pageno limit ${pagesPerBatch}`,
          database,
        );
        await client.query(
          `select count(lo_put(${oid}, page * 2048, data)) from unnest($1::bigint[], $2::bytea[]) pages(page, data)`,
          [pages.map(({ pageno }) => pageno), pages.map(({ data }) => data)],
        );
        next = pages.length === pagesPerBatch ? pages.at(-1)!.pageno + 1 : undefined;
      }
    });
    targetVersions.set(oid, version);
  }
  await client.query("reset synchronous_commit");
}
