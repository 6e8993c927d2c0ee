import pg, { type Client } from "pg";
import { runAs } from "../../postgres/asOwner.ts";
import { inTransaction, maxLockWaitMs, withLockRetry } from "../../replication/lockWaits.ts";
import { restoreSchema } from "../../replication/restoreSchema.ts";
import { createMissingRoles, waitForCatchUp } from "../../replication/subscription.ts";
import { lookUp } from "../../util/lookUp.ts";
import { UserError } from "../../util/userError.ts";
import type { ComparisonTarget } from "./compareRows.ts";
import { dumpSchema, listRoles, reassignToOwner } from "./schemaCopy.ts";
import { publisherConninfo, type Subscriber } from "./subscriber.ts";
import { type PublishedTable, readPublishedTables } from "./tableSync.ts";

/** The parts of a table's definition that decide whether it accepts a row. */
export interface TableStructure {
  /** Schema-qualified and quoted. */
  readonly table: string;
  readonly partitioned?: boolean;
  /** Whether table synchronization is pending or still copying. */
  readonly copying?: boolean;
  readonly columns: Readonly<Record<string, Column>>;
  /** Constraints and unique indexes, by name. */
  readonly constraints: Readonly<Record<string, Constraint>>;
}

interface Column {
  readonly type: string;
  readonly notNull: boolean;
  /** Whether the column has a default or is an identity column, so that a row may omit it. */
  readonly hasDefault: boolean;
  /** Whether this subscriber's column list omits the column. */
  readonly unsent?: boolean;
}

interface Constraint {
  /** The statement that creates the constraint. */
  readonly definition: string;
  /** Foreign keys are not checked for replicated rows. */
  readonly foreign: boolean;
  readonly check?: boolean;
  /** Whether the constraint is `not valid`, so that older rows may violate it. */
  readonly unvalidated?: boolean;
  readonly drop: string;
  /** Whether the constraint involves an unpublished column, so that the subscriber's rows may violate it. */
  readonly unsent?: boolean;
}

/** A difference on a subscriber that blocks, or could block, a table's replication. `up` repairs it, or reports why it cannot. */
export interface TableDrift {
  /** Schema-qualified and quoted. */
  readonly table: string;
  readonly problem: string;
}

interface Repair extends TableDrift {
  /** SQL that makes the subscriber's table match the publisher's. */
  readonly statement: string;
  /** Whether existing rows are incomplete until the table is synchronized again. */
  readonly needsResync?: boolean;
  /** Whether the statement adds a constraint that existing rows must satisfy. */
  readonly addsConstraint?: boolean;
  /** Whether the difference is harmless as long as rows are applied, and so is not reported as drift. */
  readonly preventive?: boolean;
}

/** Compares the published tables that exist on the subscriber with the publisher's. */
async function planRepairs(publisher: Client, subscriber: Client, tables: readonly PublishedTable[]) {
  const lists = JSON.stringify(tables.map(({ table, definition }) => ({ name: table, sent: definition.columns })));
  const read = async (client: Client) => (await client.query<TableStructure>(structuresQuery, [lists])).rows;
  const [originals, copies] = await Promise.all([read(publisher), read(subscriber)]);
  const published = new Map(originals.map((each) => [each.table, each]));
  return copies.flatMap((copy) => {
    const original = published.get(copy.table);
    return original ? compareStructure(original, copy) : [];
  });
}

const structuresQuery = `
  select name as table, (select relkind = 'p' from pg_class where oid = relation) as partitioned,
    exists (select from pg_subscription_rel where srrelid = relation and srsubstate in ('i', 'd')) as copying,
    (select coalesce(jsonb_object_agg(attname, jsonb_build_object('type', format_type(atttypid, atttypmod), 'notNull', attnotnull,
            'hasDefault', atthasdef or attidentity <> '', 'unsent', attnum = any(unsent))), '{}')
       from pg_attribute where attrelid = relation and attnum > 0 and not attisdropped) as columns,
    (select coalesce(jsonb_object_agg(each.name, jsonb_build_object('definition', definition, 'foreign', is_foreign, 'drop', removal,
            'check', is_check, 'unvalidated', unvalidated, 'unsent', about && unsent)), '{}')
       from (select conname, format('alter table %s add constraint %I %s', relation, conname,
                    regexp_replace(pg_get_constraintdef(oid), ' NOT VALID$', '')), contype = 'f', contype = 'c', not convalidated,
                    format('alter table %s drop constraint %I', relation, conname), conkey
               from pg_constraint where conrelid = relation and contype in ('c', 'f', 'p', 'u', 'x')
             union all
             select relname, replace(pg_get_indexdef(indexrelid), ' ON ONLY ', ' ON '), false, false, false, format('drop index %s', indexrelid::regclass),
                    array(select refobjsubid::int2 from pg_depend where classid = 'pg_class'::regclass and objid = indexrelid and refobjid = relation)
               from pg_index join pg_class on oid = indexrelid where indrelid = relation and indisunique
                and not exists (select from pg_constraint where conindid = indexrelid and conrelid = relation)
            ) each(name, definition, is_foreign, is_check, unvalidated, removal, about)) as constraints
    from jsonb_to_recordset($1) t(name text, sent text), to_regclass(name) relation, lateral (select array(select attnum from pg_attribute
           where attrelid = relation and attnum > 0 and attgenerated = '' and attname <> all(sent::name[])) as unsent) u
   where relation is not null`;

/** Lists repairs for everything that the subscriber's `copy` lacks, or in which it is stricter than the publisher's `original`. */
export function compareStructure(original: TableStructure, copy: TableStructure): readonly Repair[] {
  const { table } = original;
  const alter = (problem: string, change: string): Repair => {
    return { table, problem, statement: `alter table ${table} ${change}` };
  };
  const dropNotNull = (name: string) =>
    alter(`has an extra NOT NULL on column ${name}`, `alter column ${pg.escapeIdentifier(name)} drop not null`);
  const columns = Object.entries(original.columns).flatMap(([name, { type, notNull, unsent }]) => {
    const [column, local] = [pg.escapeIdentifier(name), lookUp(copy.columns, name)];
    if (!local) return [{ ...alter(`has no column ${name}`, `add column ${column} ${type}`), needsResync: true }];
    const problem = `has column ${name} of type ${local.type} instead of ${type}`;
    return [
      ...(local.type === type ? [] : [alter(problem, `alter column ${column} type ${type} using ${column}::${type}`)]),
      ...(local.notNull && (!notNull || (unsent && !local.hasDefault)) ? [dropNotNull(name)] : []),
    ];
  });
  const requiredLocalColumns = Object.entries(copy.columns).filter(([name, { notNull, hasDefault }]) => {
    return !Object.hasOwn(original.columns, name) && notNull && !hasDefault;
  });
  const differs = (name: string) => copy.constraints[name]?.definition !== original.constraints[name]?.definition;
  const extra = Object.entries(copy.constraints).filter(
    ([name, { foreign }]) => differs(name) && (!foreign || Object.hasOwn(original.constraints, name)),
  );
  // Before PostgreSQL 18, a partitioned table accepts no `not valid` foreign key. For check constraints, see notValidChecks.ts.
  const missing = Object.entries(original.constraints).filter(
    ([name, { unsent, foreign, check, unvalidated }]) =>
      differs(name) && !unsent && !(foreign && copy.partitioned) && !(check && unvalidated && copy.copying),
  );
  const checksOnUnpublished = Object.entries(copy.constraints).filter(
    ([name, { unsent, check }]) => unsent && check && !differs(name),
  );
  return [
    ...columns,
    ...requiredLocalColumns.map(([name]) => dropNotNull(name)),
    ...extra.map(([name, { drop }]) => ({ table, problem: `has a mismatched constraint ${name}`, statement: drop })),
    ...checksOnUnpublished.map(([name, { drop }]) => ({
      table,
      problem: `has a check constraint ${name} on an unpublished column`,
      statement: drop,
      preventive: true,
    })),
    ...missing.map(([name, { definition, foreign, unvalidated }]) => ({
      table,
      problem: `lacks the constraint ${name}`,
      statement: foreign || unvalidated ? `${definition} not valid` : definition,
      addsConstraint: true,
    })),
  ];
}

/** Returns only what `find` finds twice, because the application may be altering tables during the comparison. */
async function findPersistent<T extends TableDrift>(find: () => Promise<readonly T[]>, pause = async () => {}) {
  const first = new Set((await find()).map((each) => JSON.stringify(each)));
  if (first.size === 0) return [];
  await pause();
  return (await find()).filter((each) => first.has(JSON.stringify(each)));
}

/** Compares the definitions of the published tables, not their rows. */
export function findTableDrift({ publications, slot, publisher, subscriber }: ComparisonTarget): Promise<TableDrift[]> {
  return findPersistent(async () => {
    const published = await readPublishedTables({ publications, publisher: { client: publisher } });
    const tables = published.map(({ table }) => table);
    await waitForCatchUp(publisher, slot);
    const { rows } = await subscriber.query<TableDrift>(unsubscribedTablesQuery, [tables, slot]);
    const repairs = (await planRepairs(publisher, subscriber, published)).filter((each) => !each.preventive);
    return [...rows, ...repairs.filter(({ table }) => rows.every((each) => each.table !== table))];
  });
}

const unsubscribedTablesQuery = `
  select name as table, case when to_regclass(name) is null then 'does not exist' else 'is not replicated' end as problem
    from unnest($1::text[]) name
   where not exists (select from pg_subscription_rel join pg_subscription s on s.oid = srsubid
                      where subname = $2 and srrelid = to_regclass(name))
   order by 1`;

/**
 * Repairs drift left by DDL that was not replicated: creates missing tables, and aligns columns and constraints with the publisher. Returns
 * whether there was any drift. `catchUp` waits for changes that are still in flight.
 */
export async function repairTables(
  subscriber: Subscriber,
  published: readonly PublishedTable[],
  catchUp?: () => Promise<void>,
): Promise<boolean> {
  const { plan, node, container, local, publisher } = subscriber;
  const tables = published.map(({ table }) => table);
  const query = "select name from unnest($1::text[]) name where to_regclass(name) is null order by 1";
  const missing: string[] = (await local.client.query(query, [tables])).rows.map(({ name }) => name);
  if (missing.length > 0) {
    local.say(`${node}: creating ${missing.join(", ")}, which only the publisher has`);
    const patterns = missing.flatMap((table) => ["-t", table]);
    await createMissingRoles(local.client, await listRoles(publisher.client));
    const { rows } = await local.client.query(missingSchemasQuery, [missing]);
    for (const { statement } of rows) await inTransaction(local, () => runAs(local.client, plan.owner, statement));
    const entries = await dumpSchema(container, publisherConninfo(plan), patterns);
    await inTransaction(local, () =>
      restoreSchema({ source: publisher.client, target: local.client, entries, keepsTablespaces: true }),
    );
    await reassignToOwner(subscriber);
  }
  const repairs = await findPersistent(() => planRepairs(publisher.client, local.client, published), catchUp);
  if (repairs.length > 0) {
    const problems = repairs.map(({ table, problem }) => `${table} ${problem}`);
    local.say(`${node}: repairing schema drift: ${problems.join("; ")}`);
    const added = repairs.filter(({ needsResync }) => needsResync);
    const others = repairs.filter(({ needsResync }) => !needsResync);
    const outdated = new Set(added.map(({ table }) => table));
    // A newly published column is still empty, so its table is synchronized again before it gets a constraint.
    const constrained = others.filter(({ addsConstraint }) => addsConstraint).map(({ table }) => table);
    for (const { table } of (await local.client.query(withColumnListQuery, [constrained])).rows) outdated.add(table);
    const work = async () => {
      for (const { statement } of added) await runAs(local.client, plan.owner, statement);
      // Empty these tables first: rows that lack a column's values may violate a constraint on it.
      if (outdated.size > 0) {
        await local.client.query("select postgres_cluster.copy_again(variadic $1)", [[...outdated]]);
      }
      for (const { statement } of others) await runAs(local.client, plan.owner, statement);
    };
    await withLockRetry(local, () => inTransaction(local, work), maxLockWaitMs).catch((error) => {
      // The error's detail names the dependent object, such as a view or a trigger.
      if (!(error instanceof pg.DatabaseError) || !/ depends on /.test(error.detail ?? "")) throw error;
      throw new UserError(`${node}: ${error.message}: ${error.detail}.
The dependent object is local to ${node}. Save its definition, drop it there, run \`up\` again, then recreate it.`);
    });
  }
  return missing.length + repairs.length > 0;
}

const withColumnListQuery = `select name as table from unnest($1::text[]) name join postgres_cluster.copies on relation = name::regclass
  where definition->>'columns' is not null`;

const missingSchemasQuery = `select distinct format('create schema %I', part[1]) as statement from unnest($1::text[]) name, parse_ident(name) part
  where cardinality(part) = 2 and not exists (select from pg_namespace where nspname = part[1])`;
