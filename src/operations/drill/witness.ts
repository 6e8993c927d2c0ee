import { randomBytes } from "node:crypto";
import type pg from "pg";
import { pluralize } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import {
  type Attempt,
  createClient,
  isStatementError,
  type Latencies,
  latenciesOf,
  runClients,
  type Server,
  serverColumns,
  type Workload,
} from "./clients.ts";

/** The connection string must route to the primary. */
export interface WitnessOptions extends Pick<Workload, "connectionString" | "clients" | "rate" | "pooled"> {
  /** For the writing clients only, if they list the nodes and look for the primary themselves. */
  readonly writersConnectionString?: string | undefined;
  /** Returns the name of the node that currently has this address. */
  readonly nodeAt?: (address: string) => Promise<string>;
}

/** The outcome of all writes. Times are in milliseconds since the witness started. Plain data without secrets. */
export interface Account {
  /** No acknowledged row was lost, there is no unexpected row, and there was no split brain. */
  readonly ok: boolean;
  readonly milliseconds: number;
  readonly acknowledged: number;
  /** Inserts that the server reported as failed. */
  readonly refused: number;
  /** Rows whose commit had an unknown outcome: present and absent are both correct. */
  readonly indeterminate: { readonly present: number; readonly absent: number };
  /** RPO: rows that were acknowledged, and are absent. */
  readonly lost: readonly LostRow[];
  /** Rows that exist twice, or although they were refused or never sent. */
  readonly unexpected: readonly number[];
  /** RTO: the longest time in which no row of any client was acknowledged. */
  readonly longestGap: Gap;
  readonly latency: Latencies | null;
  /** The primaries that acknowledged rows, in order. */
  readonly leaders: readonly PrimaryTerm[];
  /** Rows that a node acknowledged after another had taken over from it. */
  readonly secondPrimary: readonly SecondPrimary[];
  /** Acknowledged rows in each period of `throughputPeriodMs`. */
  readonly throughput: readonly number[];
  readonly errors: Readonly<Record<string, number>>;
}

interface LostRow {
  readonly number: number;
  readonly acknowledgedAt: number;
  readonly node: string;
}

interface Gap {
  readonly from: number;
  readonly to: number;
  readonly milliseconds: number;
}

/** The term of one node on one timeline. Each promotion begins a new timeline. */
export interface PrimaryTerm {
  readonly node: string;
  readonly timeline: number;
  readonly since: number;
}

interface SecondPrimary {
  readonly node: string;
  readonly timeline: number;
  readonly rows: number;
}

export const throughputPeriodMs = 200;

const tablePrefix = "postgres_cluster_witness_";

/**
 * Runs clients that insert numbered rows, one per transaction, records the outcome of each, and compares that with the table at
 * the end. Disposing of the witness drops its table, whether or not `stop` was called.
 */
export class Witness implements AsyncDisposable {
  private readonly options: WitnessOptions;
  private readonly table = newTableName(Date.now());
  private readonly startedAt = performance.now();
  private readonly attempts: Attempt[] = [];
  readonly errors: Record<string, number> = {};
  private readonly nodes = new Map<string, Promise<string>>();
  private readonly stopClients = new AbortController();
  private clientsDone: Promise<void> = Promise.resolve();
  private lastAcknowledgedSentAt = Number.NEGATIVE_INFINITY;

  private constructor(options: WitnessOptions) {
    this.options = options;
  }

  /** Returns once rows are acknowledged. */
  static async start(options: WitnessOptions): Promise<Witness> {
    const witness = new Witness(options);
    await witness.withClient(async (client) => {
      for (const leftover of await findAbandonedTables(client)) await client.query(`drop table if exists ${leftover}`);
      // No unique key: a duplicate row must be detected, not prevented.
      await client.query(`create table ${witness.table} (number int not null)`);
    });
    const text = `insert into ${witness.table} values ($1)${options.pooled ? ` returning ${serverColumns}` : ""}`;
    witness.clientsDone = runClients(
      {
        ...options,
        connectionString: options.writersConnectionString ?? options.connectionString,
        applicationName: witness.table,
        query: (number) => ({ name: "insert", text, values: [number] }),
        done: (attempt) => witness.record(attempt),
        errors: witness.errors,
      },
      witness.stopClients.signal,
    );
    try {
      await witness.awaitAcknowledgement(30_000);
      return witness;
    } catch (error) {
      await witness[Symbol.asyncDispose](); // or its clients would keep the process running
      throw error;
    }
  }

  /** Milliseconds since the witness started. */
  now(): number {
    return performance.now() - this.startedAt;
  }

  /** Waits until a row that is sent after this call is acknowledged. Throws a UserError after `timeoutMs`. */
  async awaitAcknowledgement(timeoutMs: number, interrupted?: AbortSignal): Promise<void> {
    const since = performance.now();
    await until(
      async () => {
        interrupted?.throwIfAborted();
        return this.lastAcknowledgedSentAt > since || undefined;
      },
      {
        timeout: timeoutMs,
        interval: 10,
        onTimeout: () => {
          const errors = Object.entries(this.errors).map(
            ([error, times]) => `  ${error} (${pluralize(times, "time")})`,
          );
          return new UserError([`No row was acknowledged for ${timeoutMs / 1000} s.`, ...errors].join("\n"));
        },
      },
    );
  }

  /** Stops the clients, and compares the recorded outcomes with the table. */
  async stop(): Promise<Account> {
    this.stopClients.abort();
    await this.clientsDone;
    const end = performance.now();
    const found = await this.withClient(async (client) => {
      const query = `select number, count(*)::int from ${this.table} group by number`;
      const { rows } = await client.query<[number, number]>({ text: query, rowMode: "array" });
      return new Map(rows);
    });
    const names = new Map<string, string>();
    for (const [key, name] of this.nodes) names.set(key, await name);
    const nodeOf = (server: Server) => names.get(keyOf(server))!;
    return buildAccount({ attempts: this.attempts, found, begin: this.startedAt, end, nodeOf, errors: this.errors });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stopClients.abort();
    await this.clientsDone;
    await this.withClient((client) => client.query(`drop table if exists ${this.table}`));
  }

  private record(attempt: Attempt): void {
    this.attempts.push(attempt);
    if (attempt.outcome === "acknowledged")
      this.lastAcknowledgedSentAt = Math.max(this.lastAcknowledgedSentAt, attempt.sentAt);
    // Resolve the name now: a container that restarts may get another container's address.
    const { server } = attempt;
    const { nodeAt = async (address) => address } = this.options;
    if (!this.nodes.has(keyOf(server))) this.nodes.set(keyOf(server), nodeAt(server.address));
  }

  /** Retries for a minute, since there may be no primary at the moment. */
  private async withClient<T>(work: (client: pg.Client) => Promise<T>): Promise<T> {
    let lastError: unknown;
    return until(
      async () => {
        const client = createClient(this.options.connectionString, this.table, this.options.pooled);
        try {
          await client.connect();
          return { result: await work(client) };
        } catch (error) {
          if (isStatementError(error as pg.DatabaseError)) throw error;
          lastError = error;
          return undefined;
        } finally {
          await client.end().catch(() => {}); // it never connected, and `lastError` has the reason
        }
      },
      { timeout: 60_000, interval: 200, onTimeout: () => new Error("no primary answers", { cause: lastError }) },
    ).then(({ result }) => result);
  }
}

const keyOf = ({ address, timeline }: Server) => `${address} ${timeline}`;

/** The name contains the creation time, in seconds: see `findAbandonedTables`. */
const newTableName = (now: number) =>
  `${tablePrefix}${Math.floor(now / 1000).toString(16)}_${randomBytes(4).toString("hex")}`;

/**
 * The tables of witnesses that were killed. A live witness may briefly have no session, as in a failover, so tables younger than
 * a day are kept. A name without a time comes from an older release.
 */
async function findAbandonedTables(client: pg.Client): Promise<string[]> {
  const { rows } = await client.query<{ name: string }>(
    `select relname as name from pg_class where relkind = 'r' and starts_with(relname, $1)
      and (relname::text collate "C" < $2 or length(relname) < length($2))
      and not exists (select from pg_stat_activity where application_name = relname)`,
    [tablePrefix, newTableName(Date.now() - 24 * 60 * 60_000)],
  );
  return rows.map(({ name }) => name);
}

export interface Observations {
  readonly attempts: readonly Attempt[];
  /** How often each number is in the table. */
  readonly found: ReadonlyMap<number, number>;
  readonly begin: number;
  readonly end: number;
  readonly nodeOf: (server: Server) => string;
  readonly errors: Readonly<Record<string, number>>;
}

export function buildAccount({ attempts, found, begin, end, nodeOf, errors }: Observations): Account {
  const withOutcome = (outcome: Attempt["outcome"]) => attempts.filter((each) => each.outcome === outcome);
  const acknowledged = withOutcome("acknowledged").sort((a, b) => a.endedAt - b.endedAt);
  const indeterminate = withOutcome("indeterminate");
  const lost = acknowledged
    .filter(({ number }) => !found.has(number))
    .map(({ number, endedAt, server }) => ({ number, acknowledgedAt: endedAt - begin, node: nodeOf(server) }));
  const allowed = new Set([...acknowledged, ...indeterminate].map(({ number }) => number));
  const unexpected = [...found]
    .filter(([number, times]) => times > 1 || !allowed.has(number))
    .map(([number]) => number);
  const terms = Map.groupBy(acknowledged, ({ server }) => keyOf(server));
  const firstRows = [...terms.values()].map(([first]) => first!);
  const secondPrimary = findSecondPrimaries(acknowledged, firstRows, nodeOf);
  const present = indeterminate.filter(({ number }) => found.has(number)).length;
  const acknowledgedTimes = acknowledged.map(({ endedAt }) => endedAt - begin);
  const throughput = new Array<number>(Math.ceil((end - begin) / throughputPeriodMs)).fill(0);
  for (const time of acknowledgedTimes) throughput[Math.floor(time / throughputPeriodMs)]! += 1;
  return {
    ok: lost.length + unexpected.length + secondPrimary.length === 0,
    milliseconds: end - begin,
    acknowledged: acknowledged.length,
    refused: withOutcome("refused").length,
    indeterminate: { present, absent: indeterminate.length - present },
    lost,
    unexpected,
    longestGap: longestGap(acknowledgedTimes, end - begin),
    latency: latenciesOf(acknowledged.map(({ sentAt, endedAt }) => endedAt - sentAt)),
    // After an upgrade is rolled back, a node is the primary again on its old timeline.
    leaders: acknowledged
      .filter(
        (each, index) => firstRows.includes(each) || each.server.version !== acknowledged[index - 1]!.server.version,
      )
      .map(({ server, endedAt }) => ({
        node: nodeOf(server),
        timeline: server.timeline!,
        since: endedAt - begin,
      })),
    secondPrimary,
    throughput,
    errors,
  };
}

/** The longest gap from the first acknowledged row to `end`, so writes that never resume count as a gap too. */
function longestGap(acknowledgedTimes: readonly number[], end: number): Gap {
  let longest: Gap = { from: end, to: end, milliseconds: 0 };
  let from = acknowledgedTimes[0] ?? 0;
  for (const to of [...acknowledgedTimes, end]) {
    if (to - from > longest.milliseconds) longest = { from, to, milliseconds: to - from };
    from = to;
  }
  return longest;
}

/**
 * Detects split brain. The invariant: once a node has acknowledged a row on a timeline, no other node acknowledges one on that
 * timeline or an earlier one. A row takes effect between being sent and being acknowledged, so only a row that was *sent* after
 * the other was *acknowledged* is evidence of two primaries.
 * `firstRows`: the first row of each node on each timeline.
 */
function findSecondPrimaries(
  acknowledged: readonly Attempt[],
  firstRows: readonly Attempt[],
  nodeOf: Observations["nodeOf"],
): SecondPrimary[] {
  const staleWrites = acknowledged.filter(({ server, sentAt }) =>
    firstRows.some(
      (first) =>
        first.endedAt < sentAt &&
        first.server.version === server.version &&
        first.server.timeline! >= server.timeline! &&
        nodeOf(first.server) !== nodeOf(server),
    ),
  );
  const groups = Map.groupBy(staleWrites, ({ server }) => keyOf(server));
  return [...groups.values()].map((rows) => {
    const { server } = rows[0]!;
    return { node: nodeOf(server), timeline: server.timeline!, rows: rows.length };
  });
}
