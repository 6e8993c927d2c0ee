import pg from "pg";
import { noStatementLogging } from "../../postgres/connections.ts";
import { type ClientTools, defineSource, type PsqlSession } from "../../replication/clientTools.ts";
import { type Conninfo, parseConninfo, renderConninfo } from "../../replication/conninfo.ts";
import { addEqualityOperators, dropEqualityOperators } from "../../replication/equality.ts";
import { dropSubscription, waitForCatchUp } from "../../replication/subscription.ts";
import { describeLastWorkerError } from "../../replication/workerErrors.ts";
import { formatBytes } from "../../util/units.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import type { OpenSource } from "./openSource.ts";
import { stopRelay } from "./relay.ts";
import { removeFromSource, replicationName, temporarySlotName } from "./sourceObjects.ts";
import { asSuperuser, findUnfinishedCopy, importerRole, openForWrites, queryTarget, type Target } from "./target.ts";

/** The same in every target database: subscription names are per database. */
export const subscriptionName = "postgres_cluster_import";

/** The TLS files that the source's URL names are stored on every node, so that replication survives a failover. */
const tlsPrefix = "/var/lib/postgresql/import.";

/** Each database has its own files, since several may be imported at the same time. */
const tlsPath = ({ database }: Target, key: string): string => `${tlsPrefix}${encodeURIComponent(database)}.${key}`;

const tlsParameters = (source: Conninfo) => Object.entries(source).filter(([, value]) => value.startsWith(tlsPrefix));

/**
 * Creates the subscription before anything is created on the source: however this run ends, the next run and `--abandon` can find
 * the source and clean it up. With `synchronous_commit = on`, changes are confirmed to the slot only once the synchronous
 * standbys have them, so a failover loses none.
 */
export async function createDisabledSubscription(
  target: Target,
  { name: address, files }: OpenSource,
  fromNodes: Conninfo,
): Promise<void> {
  const name = replicationName(target);
  const paths = Object.fromEntries(Object.keys(files).map((key) => [key, tlsPath(target, key)]));
  for (const node of target.nodes)
    for (const [key, path] of Object.entries(paths))
      await node.run(["sh", "-c", 'umask 077; cat > "$1" && sync -f "$1"', "sh", path], files[key]);
  await asSuperuser(target, async (client) => {
    // The password is a bind parameter, not statement text, so `pg_stat_activity` does not show it either.
    await client.query(`set ${noStatementLogging.join("; set ")};
      create function pg_temp.subscribe(conninfo text) returns void language plpgsql as $$ begin
        execute pg_catalog.format('create subscription ${subscriptionName} connection %L publication ${name}
          with (connect = false, slot_name = none, synchronous_commit = on, run_as_owner = true, password_required = false)', conninfo);
      end $$`);
    await client.query("select pg_temp.subscribe($1)", [renderConninfo({ ...fromNodes, ...paths })]);
    // The role that applies the changes must bypass row-level security, and must not be a superuser.
    await client.query(`alter subscription ${subscriptionName} owner to ${importerRole}`);
    await client.query(`comment on subscription ${subscriptionName} is ${pg.escapeLiteral(address)}`);
  });
}

/**
 * Starts replication from the snapshot of the initial copy. The permanent slot is created last, so that it always has a
 * subscriber, at whatever point this process ends.
 */
export async function enableSubscription(tools: ClientTools, target: Target): Promise<void> {
  const name = replicationName(target);
  await asSuperuser(target, async (client) => {
    await addEqualityOperators(client);
    await client.query(`alter subscription ${subscriptionName} set (slot_name = ${name})`);
    await client.query(`alter subscription ${subscriptionName} enable`);
    await client.query(`alter subscription ${subscriptionName} refresh publication with (copy_data = false)`);
  });
  await tools.text("source", `select pg_copy_logical_replication_slot('${temporarySlotName(name)}', '${name}', false)`);
}

export interface Subscription {
  /** The source's URL as the user reaches it, without the password. `source` is how the nodes reach it. */
  readonly address: string;
  readonly source: Conninfo;
  /** False until the initial copy is restored, and again from the cutover on. */
  readonly enabled: boolean;
  /** The target's timeline when a cutover began: see `beginAsynchronousApply`. */
  readonly cutoverTimeline?: string;
}

/** Undefined if the target has no import subscription. Its comment holds the address and, on a second line, the timeline. */
export async function readSubscription(target: Target): Promise<Subscription | undefined> {
  const query = `select subconninfo as conninfo, subenabled as enabled, obj_description(oid, 'pg_subscription') as comment from pg_subscription
    where subname = '${subscriptionName}' and subdbid = (select oid from pg_database where datname = current_database())`;
  const [row] = await queryTarget(target, query);
  if (row === undefined) return undefined;
  const { comment, enabled, conninfo } = row;
  const [address, cutoverTimeline] = comment.split("\n");
  return { address, enabled, ...(cutoverTimeline && { cutoverTimeline }), source: parseConninfo(conninfo) };
}

/** The databases of a server that have an import subscription. */
export async function listSubscribedDatabases(client: pg.Client): Promise<string[]> {
  const query = `select datname from pg_subscription join pg_database d on d.oid = subdbid where subname = '${subscriptionName}' order by 1`;
  const { rows } = await client.query<{ datname: string }>(query);
  return rows.map(({ datname }) => datname);
}

/** Defines the `source` service from the subscription's connection parameters. The TLS files that they name are read from the primary. */
export async function defineSubscribedSource(tools: ClientTools, target: Target, source: Conninfo): Promise<void> {
  const texts = tlsParameters(source).map(
    async ([key, path]) => [key, await target.container.run(["cat", path])] as const,
  );
  await defineSource(tools, source, Object.fromEntries(await Promise.all(texts)));
}

/** Waits until the target has applied all that the source has committed so far. `session` can write to a read-only source. */
export const catchUp = (target: Target, session: PsqlSession, update: (detail: string) => void): Promise<void> =>
  waitForCatchUp(
    (sql) => session.queryValue(sql),
    replicationName(target),
    async () =>
      (await describeLastWorkerError(target.container)) ||
      "No replication error was logged. A large transaction is applied only once all of it has arrived: run this command again.",
    30_000,
    (bytes) => update(`${formatBytes(bytes)} of WAL still to apply`),
  );

/**
 * Stops waiting for the standbys after each applied transaction, since a busy source could outrun that. A failover before the
 * cutover is complete could now lose changes, so the timeline is recorded, and a later run refuses to continue on another one.
 */
export async function beginAsynchronousApply(target: Target, subscription: Subscription): Promise<void> {
  const { address, cutoverTimeline } = subscription;
  await asSuperuser(target, async (client) => {
    const { rows } = await client.query("select timeline_id::text as timeline from pg_control_checkpoint()");
    if (cutoverTimeline && cutoverTimeline !== rows[0].timeline)
      throw new UserError(
        `The primary of ${target.plan.stack} changed during an earlier cutover attempt, and the new one may lack some changes. Nothing was changed. Start over: --abandon, and then --from … --follow.`,
      );
    await client.query(
      `comment on subscription ${subscriptionName} is ${pg.escapeLiteral(`${address}\n${rows[0].timeline}`)}`,
    );
    await client.query(`alter subscription ${subscriptionName} set (synchronous_commit = off)`);
  });
}

/** Undoes `beginAsynchronousApply` and `disableSubscription` after a failed cutover, so that replication continues. */
export async function restoreSynchronousApply(target: Target, { address }: Subscription): Promise<void> {
  await asSuperuser(target, async (client) => {
    await client.query(`alter subscription ${subscriptionName} set (synchronous_commit = on)`);
    await client.query(`alter subscription ${subscriptionName} enable`);
    await client.query(`comment on subscription ${subscriptionName} is ${pg.escapeLiteral(address)}`);
  });
}

/** Removes slot, publication, subscription and relay. The subscription outlasts the source's objects: it records where they are. */
export async function stopReplication(tools: ClientTools, target: Target): Promise<void> {
  const subscription = await readSubscription(target);
  if (subscription?.enabled) await disableSubscription(target); // or its worker would reconnect to the slot
  await removeFromSource(tools, replicationName(target));
  await removeFromTarget(target);
}

/**
 * Removes the target's side of the replication, without contacting the source. Without its subscription, a migration counts as
 * ended. So the relay is removed first, and a complete copy is made writable first.
 */
export async function removeFromTarget(target: Target): Promise<void> {
  const subscription = await readSubscription(target);
  await asSuperuser(target, dropEqualityOperators);
  await stopRelay(target);
  if ((await findUnfinishedCopy(target)) === undefined) await openForWrites(target);
  if (subscription) await asSuperuser(target, (client) => dropSubscription(client, subscriptionName));
  const files = tlsParameters(subscription?.source ?? {}).map(([, path]) => path);
  if (files.length > 0) for (const node of target.nodes) await node.run(["rm", "-f", ...files]);
}

/** Stops applying changes; the slot retains them. This commit waits for the standbys, so they have all that was applied. */
export async function disableSubscription(target: Target): Promise<void> {
  await queryTarget(target, `alter subscription ${subscriptionName} disable`);
}

/** pgoutput's message types for insert, update, delete and truncate. */
const changeMessageTypes = "'I', 'U', 'D', 'T'";

/** Counts the changes written to the source after the cutover. A session can override read-only mode. */
export async function countLateChanges(tools: ClientTools, target: Target): Promise<number> {
  const name = replicationName(target);
  const isSlotReleased = async () =>
    (await tools.text("source", `select not active from pg_replication_slots where slot_name = '${name}'`)) === "t" ||
    undefined;
  await until(isSlotReleased, {
    timeout: 30_000,
    onTimeout: () => new UserError(`Slot ${name} on the source is still active after 30 s.`),
  });
  const peek = `select count(*) from pg_logical_slot_peek_binary_changes('${name}', null, null, 'proto_version', '1', 'publication_names', '${name}')
    where convert_from(substr(data, 1, 1), 'LATIN1') in (${changeMessageTypes})`;
  return Number(await tools.text("source", peek));
}
