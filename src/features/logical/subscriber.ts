import type { Client } from "pg";
import type { Container } from "../../docker/container.ts";
import type { Address } from "../../model/addresses.ts";
import { type ClusterPlan, slotOf } from "../../model/clusterPlan.ts";
import { internalHostName, paths } from "../../model/paths.ts";
import type { Connections } from "../../postgres/connections.ts";
import { Patroni } from "../../postgres/patroni.ts";
import type { WatchedSession } from "../../replication/lockWaits.ts";
import { subscriberSlotPrefix } from "../../replication/subscription.ts";
import { UserError } from "../../util/userError.ts";
import type { LogicalSpec } from "./keys.ts";

/** The name of a node's subscription, and of its slot on the publisher. */
export const subscriptionName = (node: string): string => `${subscriberSlotPrefix}${slotOf(node)}`;

/** Connects through the local proxy by default. It routes to the publisher's primary, so subscriptions survive a failover. */
export function publisherConninfo(
  { database }: Pick<ClusterPlan, "database">,
  user = "subscriber",
  { host, port }: Address = { host: internalHostName("proxy"), port: 5432 },
): string {
  const { ca, certificate } = paths;
  const tls = `sslmode=verify-full sslrootcert=${ca} sslcert=${certificate} sslkey=${certificate}`;
  const keepalives = "connect_timeout=5 keepalives_idle=5 keepalives_interval=2 keepalives_count=3";
  return `host=${host} port=${port} dbname=${database} user=${user} ${tls} ${keepalives}`;
}

export const subscribersOf = ({ scopes, logical }: ClusterPlan): readonly string[] =>
  scopes.filter(({ name, replicatesFrom }) => !replicatesFrom && name !== logical!.publisher).map(({ name }) => name);

export const publicationsOf = ({ publications }: LogicalSpec, node: string): readonly string[] =>
  publications.filter(({ subscribers }) => subscribers.includes(node)).map(({ name }) => name);

/** One subscriber, the publications declared for it, and sessions on both sides. */
export interface Subscriber {
  readonly plan: ClusterPlan;
  readonly node: string;
  /** The container of the subscriber's primary. */
  readonly container: Container;
  readonly publications: readonly string[];
  readonly local: WatchedSession;
  readonly publisher: WatchedSession;
}

/** Runs `work` on the primary of a scope, in the application's database. */
export async function onPrimary<T>(
  plan: ClusterPlan,
  scope: string,
  connections: Connections,
  work: (client: Client, container: Container, node: string) => Promise<T>,
): Promise<T> {
  const patroni = new Patroni(plan, plan.scopes.find(({ name }) => name === scope)!);
  const primary = await patroni.leader();
  if (!primary) throw new UserError(`${scope} has no primary at the moment; run \`up\` again.`);
  const container = patroni.container(primary.name);
  return connections.use(container, (client) => work(client, container, primary.name), plan.database);
}
