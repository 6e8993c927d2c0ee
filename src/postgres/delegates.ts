import { randomBytes } from "node:crypto";
import pg, { type Client } from "pg";
import { scramVerifier } from "./scram.ts";

export interface Privilege {
  readonly privilege: string;
  readonly kind: string;
  readonly name: string;
}

export interface DelegateLogin {
  readonly user: string;
  readonly password: string;
}

/** A load must not depend on the defaults of the database, fire triggers, or hit the limits that are meant for applications. */
const loginSettings = [
  "default_transaction_isolation = 'read committed'",
  "default_transaction_read_only = off",
  "idle_in_transaction_session_timeout = 0",
  "idle_session_timeout = 0",
  "lock_timeout = 0",
  "log_min_duration_statement = -1",
  "role = none",
  "session_replication_role = replica",
  "statement_timeout = 0",
  "temp_file_limit = -1",
  "timescaledb.restoring = on",
  "transaction_timeout = 0",
  "wal_compression = lz4",
];

/** The delegates of one piece of work in one database: for each owner, a temporary role that has its rights and is no superuser. */
export class Delegates {
  private readonly client: Client;
  private readonly schema: string;
  private readonly users = new Map<string, string>();

  /** `schema` has the functions of asOwner.sql. */
  constructor(client: Client, schema: string) {
    this.client = client;
    this.schema = schema;
  }

  /** Returns the delegate of `owner`, after granting it those of `privileges` that it lacks. */
  async provide(owner: string, privileges: readonly Privilege[]): Promise<string> {
    const user = this.users.get(owner) ?? (await this.create(owner));
    this.users.set(owner, user);
    const grant = `select ${this.schema}.grant_missing($1::regrole, $2::jsonb)`;
    await this.client.query(grant, [user, JSON.stringify(privileges)]);
    return user;
  }

  /** Returns the delegate of `owner`, which can read and replace the rows of its `tables`. */
  async provideForRows(owner: string, tables: readonly string[]): Promise<string> {
    const query = `select ${this.schema}.row_privileges(name::regclass) as privileges from unnest($1::text[]) name`;
    const { rows } = await this.client.query(query, [tables]);
    return this.provide(
      owner,
      rows.flatMap(({ privileges }) => privileges),
    );
  }

  private async create(owner: string): Promise<string> {
    const { rows } = await this.client.query(
      `select ${this.schema}.create_delegate(quote_ident($1)::regrole) as user, quote_ident(current_database()) as database`,
      [owner],
    );
    const [{ user, database }] = rows;
    await this.client.query(`alter role ${user} login;
      ${loginSettings.map((setting) => `alter role ${user} set ${setting}`).join(";")};
      grant connect on database ${database} to ${user}`);
    return user;
  }

  /** Also drops whatever the delegates still own. */
  async dropAll(): Promise<void> {
    for (const user of this.users.values()) await this.client.query(`drop owned by ${user}; drop role ${user}`);
    this.users.clear();
  }
}

/** Lets a delegate log in to a node. A temporary server needs no password. */
export async function setDelegatePassword(client: Client, user: string): Promise<DelegateLogin> {
  const password = randomBytes(24).toString("hex");
  await client.query(`alter role ${user} password ${pg.escapeLiteral(scramVerifier(password))}`);
  return { user, password };
}

/** The start of the names that `create_delegate` in asOwner.sql chooses. */
export const delegatePrefix = "postgres_cluster_as_";

/** Drops the delegates of a failed restore. A delegate has a privilege on its database for as long as that exists. */
export async function dropUnusedDelegates(client: Client): Promise<void> {
  const { rows } = await client.query(`select rolname from pg_roles
    where rolname ~ '^${delegatePrefix}[0-9a-f]{32}$' and oid not in (select refobjid from pg_shdepend)`);
  for (const { rolname } of rows) await client.query(`drop role if exists ${rolname}`);
}
