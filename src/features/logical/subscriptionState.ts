import type { Client } from "pg";
import type { LogicalSpec } from "./keys.ts";
import { ddlPublication } from "./publications.ts";
import { publicationsOf, subscriptionName } from "./subscriber.ts";

/** The state of a subscription, compared with what is published to it. Table names are schema-qualified and quoted. */
export interface SubscriptionState {
  /** Null if there is no subscription. */
  readonly enabled: boolean | null;
  /** Whether the apply worker has been running for some seconds. A failing worker restarts sooner. */
  readonly isApplying: boolean;
  /** Whether the subscriber has ever synchronized a table. */
  readonly wasSubscribed: boolean;
  /** Publications that the subscription uses, but that no longer exist on the publisher. */
  readonly lostPublications: readonly string[];
  readonly missingTables: readonly string[];
  /** Subscribed tables that are no longer published to this subscriber, so that it misses their changes. */
  readonly noLongerPublished: readonly string[];
  /** Tables whose synchronization has not finished. `name` is unqualified and unquoted. */
  readonly copying: readonly { readonly table: string; readonly name: string; readonly isRunning: boolean }[];
}

/** Reads no user data. `missingTables` and `noLongerPublished` are empty while the subscriber is behind in the DDL queue. */
export async function readSubscriptionState(
  spec: LogicalSpec,
  node: string,
  publisher: Client,
  subscriber: Client,
): Promise<SubscriptionState> {
  const query = "select subpublications as names from pg_subscription where subname = $1";
  const subscribed = (await subscriber.query<{ names: string[] }>(query, [subscriptionName(node)])).rows[0]?.names;
  // Until `up` has applied an edit, the subscription reads other publications than the declared ones.
  const publications = subscribed ?? [ddlPublication, ...publicationsOf(spec, node)];
  const [onPublisher] = (await publisher.query(publisherQuery, [publications])).rows;
  const [onSubscriber] = (await subscriber.query(subscriberQuery, [subscriptionName(node), onPublisher.tables])).rows;
  const { enabled, isApplying, wasSubscribed, missing, unpublished, copying } = onSubscriber;
  const ddlCaughtUp = onPublisher.statement === onSubscriber.statement;
  return {
    enabled,
    isApplying,
    wasSubscribed,
    lostPublications: subscribed?.filter((name) => !onPublisher.publications.includes(name)) ?? [],
    missingTables: ddlCaughtUp ? missing : [],
    noLongerPublished: ddlCaughtUp ? unpublished : [],
    copying,
  };
}

const lastStatement = "(select max(id) from postgres_cluster.statements) as statement";

/** Avoids `pg_publication_tables`, which waits for a lock on each table. */
const publisherQuery = `
  select ${lastStatement}, array(select pubname::text from pg_publication) as publications,
         array(select distinct format('%I.%I', nspname, relname)
                 from pg_publication_rel join pg_publication p on p.oid = prpubid
                 join pg_class c on c.oid = prrelid join pg_namespace n on n.oid = relnamespace where pubname = any($1) order by 1) as tables`;

const subscriberQuery = `
  with followed as (
    select format('%I.%I', nspname, relname) as "table", relname as name, srsubstate,
           exists (select from pg_stat_subscription where relid = srrelid) as "isRunning"
      from pg_subscription_rel join pg_subscription s on s.oid = srsubid
      join pg_class c on c.oid = srrelid join pg_namespace n on n.oid = relnamespace where subname = $1)
  select ${lastStatement}, subenabled as enabled,
         exists (select from pg_stat_subscription join pg_stat_activity using (pid)
                  where subname = $1 and worker_type = 'apply' and backend_start < now() - interval '3 s') as "isApplying",
         exists (select from postgres_cluster.copies) as "wasSubscribed",
         array(select name from unnest($2::text[]) name where to_regclass(name) is null) as missing,
         array(select "table" from followed except select unnest($2::text[])) as unpublished,
         (select coalesce(json_agg(f order by "table"), '[]') from followed f where srsubstate not in ('s', 'r')) as copying
    from (select) one left join pg_subscription on subname = $1`;
