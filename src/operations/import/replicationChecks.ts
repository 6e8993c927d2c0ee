import pg from "pg";
import { fromUserTables, replicaTriggers } from "../../replication/catalogQueries.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import { pluralize } from "../../util/units.ts";
import { UserError, userMessage } from "../../util/userError.ts";

/** A table without a usable replica identity: once published, the source would reject its updates, or the target could not apply them. */
export interface UnidentifiedTable {
  /** Quoted for SQL. */
  readonly table: string;
  /** A unique index that can serve as the replica identity, quoted for SQL. */
  readonly unique: string | null;
  /** Whether a generated column rules out `replica identity full`: PostgreSQL does not send generated columns. */
  readonly generated: boolean;
  /** A name for the index on a new key column, quoted for SQL. */
  readonly index: string;
}

/** An index of table `c` that PostgreSQL accepts as its replica identity (manual, ALTER TABLE), and whose columns it sends. */
const uniqueIndex = `(select quote_ident(relname) from pg_index i join pg_class named on named.oid = indexrelid
    where indrelid = c.oid and indisunique and indisvalid and indimmediate and indpred is null and indexprs is null
      and not exists (select from pg_attribute where attrelid = indrelid and attnum = any(indkey) and (not attnotnull or attgenerated <> ''))
    order by indnatts, relname limit 1)`;

/** Short, because other sessions may queue behind a statement that waits for a table lock. */
const lockTimeoutMs = 500;

/**
 * Publishes all tables, unless some lack a usable replica identity: then it rolls back and returns those tables. Returns
 * undefined if a table is locked at the moment. Without `commit`, this is a dry run.
 */
export async function createPublication(
  tools: ClientTools,
  name: string,
  commit: boolean,
): Promise<readonly UnidentifiedTable[] | undefined> {
  const output = await tools.text(
    "source",
    `begin;
     set local lock_timeout = ${lockTimeoutMs};
     ${publishBlock(name)};
     select current_setting('import.said') as said, ${commit} and current_setting('import.said') = '[]' as stays \\gset
     \\if :stays
       commit;
     \\else
       rollback;
     \\endif
     \\echo :said`,
  );
  return output.trim() === "locked" ? undefined : JSON.parse(output);
}

/**
 * Finds such tables with EXPLAIN, which checks the replica identity as a real statement does. Planning may need the search_path
 * of the database's clients, for index expressions. Other errors are ignored: they also occur without a publication.
 */
const publishBlock = (name: string) => `do $publish$
#variable_conflict use_column
declare
  names text[];
  updates text[];
  deletes text[];
  refused bool[];
  path text := coalesce((select substr(setting, length('search_path=') + 1) from pg_db_role_setting, unnest(setconfig) setting
      where starts_with(setting, 'search_path=') and setrole in (0, (select oid from pg_roles where rolname = current_user))
        and setdatabase in (0, (select oid from pg_database where datname = current_database()))
      order by setrole <> 0 desc, setdatabase <> 0 desc limit 1),
    (select boot_val from pg_settings where name = 'search_path'));
begin
  select array_agg(name order by name), array_agg(format('explain update only %s set %s where false', name, assignment) order by name),
         array_agg(format('explain delete from only %s where false', name) order by name)
    into names, updates, deletes
    from (select format('%I.%I', nspname, relname) as name, (select format('%I = %s', attname, case when special then 'default' else quote_ident(attname) end)
        from pg_attribute, lateral (select attgenerated <> '' or attidentity = 'a' as special) s
       where attrelid = c.oid and attnum > 0 and not attisdropped order by special, attnum limit 1) as assignment
      ${fromUserTables} and relpersistence = 'p') own;
  begin
    execute format('create publication %I %s', '${name}', 'for table only ' || array_to_string(names, ', only '));
  exception when lock_not_available then
    perform set_config('import.said', 'locked', true);
    return;
  end;
  perform set_config('search_path', path, true);
  for i in 1..coalesce(cardinality(names), 0) loop
    refused[i] := false;
    begin execute updates[i]; exception when object_not_in_prerequisite_state then refused[i] := true; when others then null; end;
    begin execute deletes[i]; exception when object_not_in_prerequisite_state then refused[i] := true; when others then null; end;
  end loop;
  perform set_config('search_path', '', true);
  perform set_config('import.said', (select coalesce(json_agg(found), '[]')::text from (
    select name as "table", ${uniqueIndex} as "unique", format('%I', left(relname, 50) || '_row_id') as index,
        in_key or anywhere and current_setting('server_version_num')::int >= 180000 as generated
      from unnest(names, refused) each(name, refused) join pg_class c on c.oid = each.name::regclass
      left join lateral (select indkey from pg_index where indrelid = c.oid and (indisreplident or indisprimary) order by indisreplident desc limit 1) key on true
     cross join lateral (select count(*) > 0 as anywhere, coalesce(bool_or(attnum = any(indkey)), false) as in_key
        from pg_attribute where attrelid = c.oid and attgenerated <> '' and not attisdropped) computed
     where refused or in_key) found), true);
end $publish$`;

interface SourceFacts {
  readonly level: string;
  readonly freeSlots: number;
  readonly freeSenders: number;
  readonly standby: boolean;
  readonly user: string;
  /** The owners of the database or its tables whose privileges the user lacks, quoted for SQL. */
  readonly owners: readonly string[];
  /** The managed service that runs the server, if recognized. Each has its own way to grant privileges and set parameters. */
  readonly service: keyof typeof services | null;
  /** Quoted for SQL. */
  readonly unlogged: readonly string[];
  readonly largeObjects: number;
  readonly triggers: readonly { readonly name: string; readonly remedy: string }[];
}

/** What can only be found out by trying it on the source. */
interface ProbeResults {
  /** The server's error, if it rejects a replication connection. */
  readonly refusal?: string;
  readonly unidentified?: readonly UnidentifiedTable[];
}

const composeAdvice = `In its compose file, add to the service, and run \`docker compose up -d\`, which restarts it once:
    command: postgres -c wal_level=logical`;

/** How to get `wal_level=logical` and the replication privilege, from each provider's manual, by a parameter that only it has. */
const services = {
  "rds.logical_replication": {
    level: "On RDS and Aurora, set `rds.logical_replication` to 1 in its parameter group, and reboot it.",
    right: (user: string) => `grant rds_replication to ${user}`,
  },
  "cloudsql.logical_decoding": {
    level: "On Cloud SQL, set the flag `cloudsql.logical_decoding` to on, which restarts it.",
    right: (user: string) => `alter role ${user} replication`,
  },
  "azure.extensions": {
    level: "On Azure, set the server parameter `wal_level` to logical, and restart it.",
    right: (user: string) => `alter role ${user} replication`,
  },
};

const serviceNames = Object.keys(services).map(pg.escapeLiteral).join(", ");

const factsQuery = `select current_setting('wal_level') as level, pg_is_in_recovery() as standby, quote_ident(current_user) as user,
  current_setting('max_replication_slots')::int - (select count(*) from pg_replication_slots) as "freeSlots",
  current_setting('max_wal_senders')::int - (select count(*) from pg_stat_replication) as "freeSenders",
  (select coalesce(json_agg(owner::regrole::text order by owner), '[]') from (select datdba from pg_database where datname = current_database()
     union select relowner ${fromUserTables}) each(owner) where not pg_has_role(owner, 'usage')) as owners,
  (select name from unnest(array[${serviceNames}]) name where current_setting(name, true) is not null limit 1) as service,
  (select coalesce(json_agg(format('%I.%I', nspname, relname)), '[]') ${fromUserTables} and relpersistence = 'u') as unlogged,
  (select coalesce(json_agg(found), '[]') from (${replicaTriggers.query}) found) as triggers,
  (select count(*) from pg_largeobject_metadata) as "largeObjects"`;

/** Throws one UserError with every obstacle to logical replication, and the remedy for each. `name`: of the publication. */
export async function requireReplicableSource(tools: ClientTools, name: string): Promise<void> {
  const facts = await tools.row<SourceFacts>("source", factsQuery);
  const refusal = facts.freeSenders > 0 ? await probeReplication(tools) : undefined;
  // On a standby, or without the owners' privileges, even the dry run would fail.
  const mayPublish = !facts.standby && facts.owners.length === 0;
  const unidentified = mayPublish ? await createPublication(tools, `${name}_trial`, false) : undefined;
  const faults = describeObstacles(facts, { ...(refusal && { refusal }), ...(unidentified && { unidentified }) });
  if (faults.length === 0) return;
  throw new UserError(`The source is not ready for an online migration (--follow). Nothing was copied, and the source is unchanged.
${faults.map((fault) => `- ${fault}`).join("\n")}
For a one-time copy instead, stop your application, and import without --follow.`);
}

/** Opens a replication connection and returns the error, if any. The privilege differs by provider, and a pooler supports none. */
async function probeReplication(tools: ClientTools): Promise<string | undefined> {
  using session = await tools.session("source", " replication=database");
  return await session.queryValue("select 1;").then(
    () => undefined,
    (error) => userMessage(error).replace(/^.*?(FATAL|ERROR): +/, ""),
  );
}

/** One message for each obstacle to logical replication, with its remedy. */
export function describeObstacles(facts: SourceFacts, { refusal, unidentified = [] }: ProbeResults = {}): string[] {
  const service = facts.service ? services[facts.service] : undefined;
  const grantStatement = service?.right(facts.user) ?? `alter role ${facts.user} replication`;
  const who = service ? "as its administrator" : "as a superuser";
  const faults: (string | false)[] = [
    facts.standby && "The source is a standby. Give the address of its primary.",
    facts.level !== "logical" &&
      `The source's wal_level is ${facts.level}, and has to be logical. ${service?.level ?? composeAdvice}`,
    facts.freeSlots < 2 && "Two free replication slots are needed: raise max_replication_slots, and restart.",
    facts.freeSenders < 2 && "Two free WAL senders are needed: raise max_wal_senders, and restart.",
    refusal !== undefined &&
      `The source rejects replication connections of ${facts.user}: ${refusal}
  The address must be that of the server itself, not of a connection pooler. To grant the privilege, ${who}: ${grantStatement};`,
    facts.owners.length > 0 &&
      `Publishing the tables, and making the database read-only at the cutover, needs the privileges of their owners. Use a role that has them all, such as a superuser; or on the source, ${who}: grant ${facts.owners.join(", ")} to ${facts.user};`,
    ...adviseReplicaIdentity(unidentified),
    facts.unlogged.length > 0 &&
      `Unlogged tables are not replicated. Make them logged:
${facts.unlogged.map((table) => `    alter table ${table} set logged;`).join("\n")}`,
    facts.triggers.length > 0 &&
      `With \`enable always\` or \`enable replica\`, ${replicaTriggers.why}. These statements fix that, without affecting your application's own writes:
${facts.triggers.map(({ remedy }) => `    ${remedy};`).join("\n")}`,
    facts.largeObjects > 0 &&
      `The source has ${pluralize(facts.largeObjects, "large object")}, and PostgreSQL does not replicate large objects. Copy it without --follow.`,
  ];
  return faults.filter((fault) => fault !== false);
}

/** Advice on giving these tables a replica identity. With `full`, rows are matched by all columns: see `addEqualityOperators`. */
export function adviseReplicaIdentity(tables: readonly UnidentifiedTable[]): string[] {
  const needsNoNewColumn = ({ unique, generated }: UnidentifiedTable) => unique !== null || !generated;
  const [easy, others] = [tables.filter(needsNoNewColumn), tables.filter((each) => !needsNoNewColumn(each))];
  const useExisting = ({ table, unique }: UnidentifiedTable) =>
    `    alter table ${table} replica identity ${unique ? `using index ${unique}` : "full"};`;
  const addColumn = ({ table, index }: UnidentifiedTable) =>
    `    alter table ${table} add column row_id bigint generated always as identity constraint ${index} unique;
    alter table ${table} replica identity using index ${index};`;
  return [
    easy.length > 0 &&
      `Updates and deletes need a replica identity: a primary key that is not deferrable and has no generated column. Add one, or set another replica identity:
${easy.map(useExisting).join("\n")}`,
    others.length > 0 &&
      `The replica identity of these tables would include a generated column, which PostgreSQL does not replicate. Add a key without one. Adding the column rewrites the table, and locks it meanwhile:
${others.map(addColumn).join("\n")}`,
  ].filter((fault) => fault !== false);
}
