import { hash } from "node:crypto";
import { upgradeRole } from "../../cluster/config/patroni.ts";
import { type Address, serviceAddress } from "../../model/addresses.ts";
import { type ClusterPlan, containerPlanOf, isClientScope, type ScopePlan } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";
import { versionOf } from "../../model/postgres/versions.ts";
import { Patroni } from "../../postgres/patroni.ts";
import { Server } from "../../postgres/server.ts";
import { ClientTools } from "../../replication/clientTools.ts";
import type { Conninfo } from "../../replication/conninfo.ts";
import { commandLine } from "../../util/commandLine.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";

/** One side of an upgrade: the primary of one Patroni cluster. */
export class Side extends Server {
  readonly plan: ClusterPlan;
  readonly scope: ScopePlan;
  readonly node: string;

  private constructor(plan: ClusterPlan, scope: ScopePlan, node: string) {
    super(new Patroni(plan, scope).container(node));
    this.plan = plan;
    this.scope = scope;
    this.node = node;
  }

  /** Finds the scope's primary, and waits for one if a failover is in progress. */
  static async find(plan: ClusterPlan, scope: ScopePlan): Promise<Side> {
    const patroni = new Patroni(plan, scope);
    const findPrimary = async () => {
      const { name } = (await patroni.leader()) ?? {};
      return name && (await patroni.request(name, "GET", "/primary"))?.status === 200 ? name : undefined;
    };
    const onTimeout = () =>
      new UserError(
        `There is no primary among ${scope.nodes.join(", ")}. What to do: ${commandLine("up")} --stack ${plan.stack}, and then repeat this command.`,
      );
    return new Side(plan, scope, await until(findPrimary, { timeout: 40_000, interval: 200, onTimeout }));
  }

  /** Locks out other runs of `upgrade` until this session ends. Retries, because the session of a killed run takes a moment to end. */
  async lock(): Promise<void> {
    const tryLock = "select pg_try_advisory_lock(hashtext('postgres_cluster_upgrade'))";
    await until(async () => (await this.values<boolean>(tryLock))[0] || undefined, {
      timeout: 5000,
      onTimeout: () => new UserError(`Another process is upgrading ${this.plan.stack}.`),
    });
  }

  /** The major version of PostgreSQL. */
  get version(): number {
    return versionOf(this.plan.nodes.find(({ name }) => name === this.node)!);
  }

  /** The direct address of a node. The proxy routes only to the side that serves clients. */
  addressOf(node = this.node): Address {
    return serviceAddress(this.plan.hosts, containerPlanOf(this.plan, node), "postgres");
  }

  /** The connection settings with which the cluster's containers reach the primary among `nodes`. */
  conninfo(dbname: string, user: string, nodes = this.scope.nodes): Conninfo {
    const addresses = nodes.map((node) => this.addressOf(node));
    return {
      host: addresses.map(({ host }) => host).join(),
      port: addresses.map(({ port }) => port).join(),
      target_session_attrs: "primary",
      connect_timeout: "10",
      dbname,
      user,
      sslmode: "verify-full",
      sslcert: paths.certificate,
      sslkey: paths.certificate,
      sslrootcert: paths.ca,
    };
  }
}

/** `from`, the source, serves clients according to the stack file; `to`, the target, replicates from it. A cutover swaps the roles. */
export interface Pair {
  readonly from: Side;
  readonly to: Side;
}

/** Returns one pair; in mode logical, one per subscriber, and the publisher's last. The sessions end with `resources`. */
export async function findPairs(plan: ClusterPlan, resources: AsyncDisposableStack): Promise<readonly Pair[]> {
  const find = async (scope: string) =>
    resources.use(await Side.find(plan, plan.scopes.find(({ name }) => name === scope)!));
  const isPublisher = ({ replicatesFrom }: ScopePlan) => Number(isClientScope(plan, replicatesFrom!));
  const targets = plan.scopes
    .filter(({ replicatesFrom }) => replicatesFrom)
    .toSorted((a, b) => isPublisher(a) - isPublisher(b));
  return Promise.all(
    targets.map(async ({ name, replicatesFrom }) => ({ from: await find(replicatesFrom!), to: await find(name) })),
  );
}

/** One database on both sides of a pair. */
export interface Link extends Pair {
  readonly database: string;
}

export const linksOf = async (pair: Pair): Promise<readonly Link[]> =>
  (await pair.from.databases()).map((database) => ({ ...pair, database }));

/** The name of a database in messages. */
export const nameOf = ({ from, database }: Link): string =>
  from.plan.logical ? `${database} of ${from.scope.name}` : database;

export const upgradeCommand = (stack: string): string => `${commandLine("upgrade")} --stack ${stack}`;

export const slotPrefix = "postgres_cluster_upgrade_";

/** Slot names allow fewer characters than database names, so a hash keeps similar names apart. */
export const slotFor = (database: string): string =>
  `${slotPrefix}${database.replaceAll(/[^a-z0-9]/g, "_").slice(0, 28)}_${hash("sha256", database).slice(0, 8)}`;

/** A database's owner could set an encoding such as SJIS, in which psql takes a quote or backslash for part of a character. */
export const pinnedEncoding = { client_encoding: "UTF8" };

/** Opens the client tools of the newer version, because they refuse a newer server. They log in as the upgrade's superuser. */
export async function openClientTools({ from, to, database }: Link): Promise<ClientTools> {
  const { plan, container } = from.version > to.version ? from : to;
  const [info, certificate, ca] = await Promise.all([
    container.inspect(),
    container.readFile(paths.certificate),
    container.readFile(paths.ca),
  ]);
  const tools = await ClientTools.open(plan.stack, info!.Config.Image, plan.network, to.container.engine);
  const files = { sslcert: certificate!, sslkey: certificate!, sslrootcert: ca! };
  await tools.define("source", { ...from.conninfo(database, upgradeRole, [from.node]), ...pinnedEncoding }, files);
  // The copy need not wait for standbys: the cutover waits for them before it admits clients.
  await tools.define(
    "target",
    { ...to.conninfo(database, upgradeRole, [to.node]), ...pinnedEncoding, options: "-c synchronous_commit=local" },
    files,
  );
  return tools;
}
