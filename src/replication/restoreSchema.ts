import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import pg, { type Client } from "pg";
import { asOwnerSql } from "../postgres/asOwner.ts";
import type { Privilege } from "../postgres/delegates.ts";
import { Delegates } from "../postgres/delegates.ts";
import { inParallel } from "../util/inParallel.ts";
import { UserError } from "../util/userError.ts";
import type { ArchiveEntry } from "./archive.ts";
import { adviseOnDisabledTriggers } from "./clientTools.ts";
import type { RestoreStep } from "./restorePlan.ts";
import { batchByRole, ownerStatements, planRestore, splitOffIndexes } from "./restorePlan.ts";

export interface RestoreOptions {
  /** A superuser's session in the dumped database. */
  readonly source: Client;
  /** A superuser's session in the database to restore into. If it is in a transaction, so is the restore. */
  readonly target: Client;
  readonly entries: readonly ArchiveEntry[];
  readonly keepsTablespaces?: boolean;
  /** `source` is a backup of `target`'s server, so a superuser there may no longer be one. */
  readonly isFromBackup?: boolean;
  /** The search_path under which constraints are validated. */
  readonly searchPath?: string;
  /** Further settings for all statements. */
  readonly settings?: Readonly<Record<string, string>>;
}

export interface IndexOptions {
  readonly jobs: number;
  /** Runs `work` in another session like `target`. */
  readonly withSession: (work: (client: Client) => Promise<void>) => Promise<void>;
  /** Lets the restore go on after an entry has failed. */
  readonly onFailure?: (entry: ArchiveEntry, error: pg.DatabaseError) => void;
}

/** As in a script of pg_dump. A later commit waits for the standbys. */
const restoreSettings = {
  check_function_bodies: "off",
  client_min_messages: "warning",
  row_security: "off",
  synchronous_commit: "local",
  temp_file_limit: "-1",
  wal_compression: "lz4",
  xmloption: "content",
};

/**
 * Restores the schema of an archive as pg_restore would, but each object with the rights of its owner. `work` restores the sections in
 * order, and loads any rows between them. Throws a UserError if PostgreSQL rejects an entry.
 */
export async function withSchemaRestore(
  options: RestoreOptions,
  work: (restore: SchemaRestore) => Promise<void>,
): Promise<void> {
  const { source, target } = options;
  const privileges = await source.query(readFileSync(new URL("neededPrivileges.sql", import.meta.url), "utf8"));
  const superusers = await (options.isFromBackup ? target : source).query(
    "select rolname from pg_roles where rolsuper",
  );
  // No schema of the archive can have this name.
  const schema = `postgres_cluster_${randomBytes(8).toString("hex")}`;
  await target.query(`create schema ${schema}; ${asOwnerSql(schema)}`);
  const delegates = new Delegates(target, schema);
  const facts = {
    privileges: Map.groupBy(privileges.rows, ({ owner }) => owner),
    superusers: superusers.rows.map(({ rolname }) => rolname),
  };
  // After a failure, the caller rolls back or drops the database.
  await work(new SchemaRestore({ ...options, ...facts, schema, delegates }));
  await delegates.dropAll();
  await target.query(`drop schema ${schema} cascade`);
}

/** Restores an archive that has no rows. */
export const restoreSchema = (options: RestoreOptions): Promise<void> =>
  withSchemaRestore(options, async (restore) => {
    await restore.restoreSection("pre-data");
    await restore.restoreSection("post-data");
  });

interface Context extends RestoreOptions {
  /** Has the functions of asOwner.sql. */
  readonly schema: string;
  readonly delegates: Delegates;
  /** By owner. */
  readonly privileges: ReadonlyMap<string, readonly Privilege[]>;
  readonly superusers: readonly string[];
}

export class SchemaRestore {
  private readonly context: Context;

  constructor(context: Context) {
    this.context = context;
  }

  /** The role that creates this owner's objects, and loads their rows. */
  delegateOf(owner: string): Promise<string> {
    return this.context.delegates.provide(owner, this.context.privileges.get(owner) ?? []);
  }

  async restoreSection(section: "pre-data" | "post-data"): Promise<void> {
    for (const batch of batchByRole(planRestore(this.context.entries, section, this.context.superusers)))
      await this.createObjects(batch).catch((error) => rethrowWithCommand(error, batch));
  }

  /** Restores the post-data section of tables that have rows. */
  async restoreAfterRows({ jobs, withSession, onFailure }: IndexOptions): Promise<void> {
    const { indexes, rest } = splitOffIndexes(planRestore(this.context.entries, "post-data", this.context.superusers));
    const report = (batch: readonly RestoreStep[]) => (error: unknown) =>
      onFailure && error instanceof pg.DatabaseError
        ? onFailure(batch[0]!.entry, error)
        : rethrowWithCommand(error, batch);
    const users = new Map<string | undefined, string>();
    for (const { role } of indexes) if (!users.has(role)) users.set(role, await this.userFor(role));
    await inParallel(indexes, jobs, (step) =>
      withSession((client) => this.run(client, users.get(step.role)!, [step]).catch(report([step]))),
    );
    for (const batch of onFailure ? rest.map((step) => [step]) : batchByRole(rest))
      await this.createObjects(batch).catch(report(batch));
  }

  private async userFor(role: string | undefined): Promise<string> {
    return role === undefined ? "postgres" : this.delegateOf(role);
  }

  private async createObjects(batch: readonly RestoreStep[]): Promise<void> {
    const { role } = batch[0]!;
    const user = await this.userFor(role);
    const handOver = role
      ? [`reassign owned by ${user} to ${pg.escapeIdentifier(role)}`, ...batch.flatMap(ownerStatements)]
      : [];
    await this.run(this.context.target, user, batch, handOver);
  }

  /** `afterwards`: statements for the superuser, in the same transaction. */
  private async run(
    client: Client,
    user: string,
    batch: readonly RestoreStep[],
    afterwards: readonly string[] = [],
  ): Promise<void> {
    const { schema, keepsTablespaces, searchPath, settings } = this.context;
    const statements = batch.flatMap((step) => [
      `set local default_tablespace = ${pg.escapeLiteral(keepsTablespaces ? step.entry.tablespace : "")}`,
      `set local default_table_access_method = ${pg.escapeLiteral(step.entry.accessMethod || "heap")}`,
      step.entry.sql,
      // Before its privileges are restored, which name the owner.
      ...(step.role ? [] : ownerStatements(step)),
    ]);
    const { role, entry } = batch[0]!;
    const ownSettings = role && searchPath && entry.section === "post-data" ? { search_path: searchPath } : {};
    await client.query(
      `select (select count(set_config(key, value, true)) from json_each_text($1)),
         ${schema}.run_as($2, $3, $4), ${schema}.execute_all($5, '{}')`,
      [{ ...restoreSettings, ...settings }, user, statements, ownSettings, afterwards],
    );
  }
}

function rethrowWithCommand(error: unknown, batch: readonly RestoreStep[]): never {
  if (!(error instanceof pg.DatabaseError)) throw error;
  const { message, detail, hint, where, internalQuery } = error;
  const failed = batch.find(({ entry }) => entry.sql === internalQuery || where?.includes(entry.sql));
  const lines = [
    `ERROR:  ${message}`,
    detail && `DETAIL:  ${detail}`,
    hint && `HINT:  ${hint}`,
    failed && `Command was: ${failed.entry.sql.trim()}`,
  ];
  throw new UserError([...lines.filter(Boolean), ...adviseOnDisabledTriggers(message)].join("\n"), { cause: error });
}
