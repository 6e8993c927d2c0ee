import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { imageOf } from "../../src/docker/buildImage.ts";
import { distributeImage } from "../../src/docker/distributeImage.ts";
import { engineAt } from "../../src/docker/engine.ts";
import { paths } from "../../src/model/paths.ts";
import type { Account, WitnessOptions } from "../../src/operations/drill/witness.ts";
import { projectDir } from "../../src/util/project.ts";
import { checkOut } from "./checkOut.ts";
import { type StackConfig, TestCluster } from "./cluster.ts";
import { Hosts } from "./hosts.ts";
import { isServerDown } from "./nodes.ts";
import { until } from "./until.ts";

const port = 5440;

/**
 * A cluster in mode quorum over simulated hosts: `pg-1` is on host 1, and so on. The hosts have the image before the first `up`;
 * the tests that use `Hosts` directly cover its distribution.
 */
export class ClusterOnHosts implements AsyncDisposable {
  readonly hosts: Hosts;
  readonly cluster: TestCluster;
  /** The numbers of the nodes. With one site, each is on the host of that number. */
  readonly numbers: readonly number[];

  private constructor(hosts: Hosts, cluster: TestCluster, numbers: readonly number[]) {
    this.hosts = hosts;
    this.cluster = cluster;
    this.numbers = numbers;
  }

  /** @param nodes how many hosts have a node; the remaining hosts only vote in etcd */
  static async start(
    count: number,
    nodes = count,
    config: StackConfig | ((hosts: Hosts, cluster: TestCluster) => Promise<void>) = {},
    sites: readonly string[] = [],
    revision?: string,
  ): Promise<ClusterOnHosts> {
    const all = Array.from({ length: count }, (_, index) => index + 1);
    const hosts = await Hosts.start(1);
    try {
      const cluster = await TestCluster.create({
        mode: "quorum",
        port,
        hosts: all.map((host) => ({
          name: `h${host}`,
          address: hosts.address(host),
          docker: hosts.docker(host),
          site: sites[host - 1],
        })),
        nodes: all.slice(0, nodes).map((host) => ({ name: `pg-${host}`, host: `h${host}` })),
        ...(typeof config !== "function" && config),
      });
      if (revision) checkOut(cluster, revision);
      else
        await distributeImage(
          engineAt(hosts.docker(1)),
          imageOf(typeof config === "function" ? { stack: cluster.name } : cluster.spec),
          [],
          () => {},
        );
      for (const host of all.slice(1)) hosts.copyImages(1, host);
      await Promise.all(all.slice(1).map((host) => hosts.boot(host)));
      if (typeof config === "function") await config(hosts, cluster);
      cluster.before = hosts.fromOutside;
      await cluster.start();
      return new ClusterOnHosts(hosts, cluster, all.slice(0, nodes));
    } catch (error) {
      hosts[Symbol.dispose]();
      throw error;
    }
  }

  /** The last host is a client host, and each of the others has a node. There are four, unless `sites` lists them. */
  static startWithClient(config: StackConfig, sites: readonly string[] = []): Promise<ClusterOnHosts> {
    const count = sites.length || 4;
    const declare = async (hosts: Hosts, cluster: TestCluster) => {
      hosts.copyImages(1, count);
      await hosts.boot(count);
      const client = {
        name: `h${count}`,
        address: hosts.address(count),
        docker: hosts.docker(count),
        site: sites.at(-1),
        role: "client",
      };
      cluster.configure(config);
      cluster.configure({ hosts: [...cluster.spec.hosts, client] });
    };
    return ClusterOnHosts.start(count - 1, count - 1, declare, sites);
  }

  /** A cluster without `hosts`, whose commands run on the one simulated host. That becomes this process's Engine. */
  static async startSingle(config: StackConfig): Promise<ClusterOnHosts> {
    const hosts = await Hosts.start(1);
    const cluster = await TestCluster.create({ mode: "quorum", ...config });
    await distributeImage(engineAt(hosts.docker(1)), imageOf(cluster.spec), [], () => {});
    await hosts.loadBaseImage(1);
    process.env.DOCKER_HOST = hosts.docker(1);
    cluster.before = hosts.from(1);
    await cluster.start();
    return new ClusterOnHosts(
      hosts,
      cluster,
      cluster.plan.nodes.map((_, index) => index + 1),
    );
  }

  /** Two sites of one host each: `pg-1` and `pg-2` are on host 1 (east), `pg-3` and `pg-4` on host 2 (west). */
  static async startSites(config: StackConfig = {}): Promise<ClusterOnHosts> {
    const nodes = [1, 2, 3, 4].map((number) => ({ name: `pg-${number}`, host: `h${Math.ceil(number / 2)}` }));
    const { hosts, cluster } = await ClusterOnHosts.start(2, 2, { nodes, ...config }, ["east", "west"]);
    return new ClusterOnHosts(hosts, cluster, [1, 2, 3, 4]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
    this.hosts[Symbol.dispose]();
  }

  /** Breaks or repairs the link between two sites. Clients still reach both. */
  link(state: "down" | "up"): void {
    this.hosts.way(1, 2, state);
    this.hosts.way(2, 1, state);
  }

  /** Waits until one node is the primary and all others stream from it. Returns the primary's number. */
  awaitReplication(): Promise<number> {
    const query = `select pg_is_in_recovery() standby, count(*)::int standbys from pg_stat_replication
      where state = 'streaming' and application_name like 'pg-%'`;
    const find = async () => {
      const found = await this.onEach<{ standby: boolean; standbys: number }>(query);
      // A partitioned primary does not notice at once that it has been replaced.
      const primaries = this.numbers.filter((_, index) => found[index]?.standby === false);
      const [primary] = primaries;
      const { standbys } = found[this.numbers.indexOf(primary!)] ?? {};
      return primaries.length === 1 && standbys === this.numbers.length - 1 ? primary : undefined;
    };
    return until(find, {
      timeout: 180_000,
      onTimeout: () => new Error("the cluster did not return to one primary with all standbys streaming"),
    });
  }

  /** Waits until all nodes have the same rows of the test clients, which must have stopped writing. */
  async awaitEqualRows(): Promise<void> {
    const rows = "query_to_xml(format('select count(*), sum(number) from %I', relname), true, true, '')";
    const tables = "pg_class where relname like 'postgres_cluster_witness_%'";
    const query = `select string_agg(${rows}::text, '' order by relname) as rows from ${tables}`;
    const compare = async () => {
      const found = await this.onEach<{ rows: string }>(query);
      return (found[0]?.rows && new Set(found.map((each) => each.rows)).size === 1) || undefined;
    };
    await until(compare, { timeout: 60_000, onTimeout: () => new Error("the nodes differ") });
  }

  /** Starts clients on one host, which connect to that host's proxy. They are writing when this returns. */
  async clientsOn(host: number, how = { clients: 2, rate: 50 }) {
    const all = await this.cluster.connectionString();
    const through = all.replace(/@[^/]+\//, `@${this.hosts.address(host)}:${port}/`);
    return this.clients(this.hosts.from(host), { connectionString: through, ...how });
  }

  /** What `url` prints for the client host, with this machine's path of the CA file. */
  async clientHostUrl(...options: readonly string[]): Promise<string> {
    const { directory, name, spec } = this.cluster;
    const { stdout } = await this.cluster.run("url", "--host", spec.clientHosts![0]!.name!, ...options);
    return stdout.trim().replace(paths.clientCa, `${directory}/.postgres-cluster/${name}/ca.crt`);
  }

  async pooledClientsOnClientHost() {
    const connectionString = await this.clientHostUrl("--pooled");
    return this.clients(this.hosts.from(this.numbers.length + 1), {
      connectionString,
      pooled: true,
      clients: 4,
      rate: 50,
    });
  }

  /** Starts clients on another machine, whose connection string lists all hosts. */
  async clientsOutside(how: Pick<WitnessOptions, "clients" | "rate">) {
    return this.clients(this.hosts.fromOutside, { connectionString: await this.cluster.connectionString(), ...how });
  }

  private async clients(from: readonly string[], options: WitnessOptions) {
    const script = `${projectDir}/tests/support/witnessElsewhere.ts`;
    const [command, ...args] = [...from, process.execPath, script, JSON.stringify(options)];
    const child = spawn(command!, args, { stdio: ["pipe", "pipe", "inherit"] });
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    const next = async () => {
      const { value, done } = await lines.next();
      if (done) throw new Error("the clients' process has exited");
      return value;
    };
    await next();
    return {
      account: async (): Promise<Account> => {
        child.stdin.write("\n");
        return JSON.parse(await next());
      },
      [Symbol.asyncDispose]: async () => {
        child.stdin.end();
        // The process drops its table first, for which the cluster must still be running.
        if (child.exitCode === null) await once(child, "exit");
      },
    };
  }

  /** Runs a query on every node. Returns no rows while a node is being demoted, or restarted by Docker. */
  private async onEach<Row extends object>(query: string): Promise<Row[]> {
    const results = Promise.all(this.numbers.map((number) => this.cluster.sql<Row>(`pg-${number}`, query, "app")));
    const found = await results.catch((error) => {
      if (isServerDown(error)) return [];
      throw error;
    });
    return found.flat();
  }
}
