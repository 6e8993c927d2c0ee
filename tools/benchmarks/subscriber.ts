import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "pg";
import { parse } from "yaml";
import type { Container } from "../../src/docker/container.ts";
import { engineAt } from "../../src/docker/engine.ts";
import { publisherConninfo, subscriptionName } from "../../src/features/logical/subscriber.ts";
import { internalHostName, paths } from "../../src/model/paths.ts";
import { withConnection } from "../../src/postgres/connections.ts";
import { waitForCatchUp } from "../../src/replication/subscription.ts";
import { checkOut } from "../../tests/support/checkOut.ts";
import { freePorts, TestCluster } from "../../tests/support/cluster.ts";
import { lastRelease, measureSeconds, type Run } from "./run.ts";

/** Four tables of a shop, with keys, indexes and text that does not compress away. */
export const shopSchema = `
  create table customers (id bigint generated always as identity primary key, name text not null, email text not null unique,
    address text not null, created_at timestamptz not null default now());
  create table orders (id bigint generated always as identity primary key, customer_id bigint not null, status text not null,
    amount numeric(12, 2) not null, placed_at timestamptz not null default now());
  create index on orders (customer_id);
  create table items (order_id bigint, line int, product text not null, quantity int not null, price numeric(12, 2) not null,
    primary key (order_id, line));
  create table events (id bigint generated always as identity primary key, at timestamptz not null default now(),
    kind text not null, payload jsonb not null);
  create index on events (at)`;

/** About 12 MB for every 10000 customers, with indexes. */
export const insertShopRows = (customers: number) => `
  with new as (insert into customers (name, email, address) select 'Customer ' || md5(random()::text), gen_random_uuid() || '@example.com',
      md5(random()::text) || ' street, ' || md5(random()::text) from generate_series(1, ${customers}) returning id),
    placed as (insert into orders (customer_id, status, amount) select id, (array['new', 'paid', 'sent'])[1 + id % 3], random() * 1000
      from new, generate_series(1, 4) returning id),
    filled as (insert into items select id, line, 'Product ' || md5(random()::text), 1 + line, random() * 100
      from placed, generate_series(1, 3) line)
  insert into events (kind, payload) select 'visit', jsonb_build_object('customer', id, 'page', md5(random()::text), 'agent', md5(random()::text))
    from new, generate_series(1, 4)`;

/**
 * Times a new subscriber from the first step that concerns its data (a slot, or a base backup) until every table is
 * streaming and all commits have been applied. Starting an empty server with the schema is not timed.
 */
export async function subscriberContestants(resources: AsyncDisposableStack, sizeMb: number): Promise<readonly Run[]> {
  const { cluster, addSubscriber } = await startPublisher(resources, sizeMb);
  const released = await startPublisher(resources, sizeMb, lastRelease);
  return [
    addSubscriber,
    released.addSubscriber,
    () => timeCreateSubscription(cluster),
    () => timePgCreatesubscriber(cluster),
  ];
}

async function startPublisher(
  resources: AsyncDisposableStack,
  sizeMb: number,
  revision?: string,
): Promise<{ cluster: TestCluster; addSubscriber: Run }> {
  const port = await freePorts();
  const nodes = [{ name: "pg-1" }, { name: "pg-2", port }];
  const cluster = resources.use(await TestCluster.create({ mode: "logical", nodes, publisher: "pg-1" }));
  if (revision) checkOut(cluster, revision);
  await cluster.up();
  await cluster.sql("pg-1", `set role app; ${shopSchema}`, "app");
  const size = async () =>
    Number((await cluster.sql("pg-1", "select pg_database_size('app') / 1000000 as size", "app"))[0]!.size);
  const empty = await size();
  while ((await size()) - empty < sizeMb)
    await cluster.sql("pg-1", insertShopRows(sizeMb > 100 ? 80_000 : 2_000), "app");
  await cluster.sql("pg-1", "vacuum (analyze)", "app");
  await cluster.sql("pg-1", "checkpoint");
  await cluster.container("backup").run(["backup", "flush", cluster.plan.scopes[0]!.stanza]);
  const publications = (subscribers: readonly string[]) => [
    { name: "shop", tables: tables.map((name) => `public.${name}`), subscribers },
  ];
  cluster.configure({ publications: publications([]) });
  await cluster.up();

  let added = 2;
  const addSubscriber = async () => {
    // A new name each time: the arbiter remembers previous nodes.
    const node = `pg-${++added}`;
    cluster.configure({ nodes: [...nodes, { name: node, port: port + 1 }], publications: publications([node]) });
    const started = performance.now();
    const up = cluster.up();
    const seconds = await Promise.race([
      withConnection(cluster.container("pg-1"), async (publisher) => {
        const slot = subscriptionName(node);
        const slotQuery = "select from pg_replication_slots where slot_name = $1";
        while ((await publisher.query(slotQuery, [slot])).rowCount === 0) await delay(20);
        return measureSeconds(async () => {
          await awaitTablesCopied(cluster.container(node), slot);
          await waitForCatchUp(publisher, slot);
        });
      }),
      up.then(() => new Promise<never>(() => {})),
    ]);
    await up;
    const totalSeconds = (performance.now() - started) / 1000;
    cluster.configure({ nodes, publications: publications([]) });
    await cluster.up();
    await engineAt().getVolume(`${cluster.name}-${node}-data`).remove();
    const name = revision ?? "ours";
    return { [name]: seconds, [`  the whole \`npm run up\`, ${name}`]: totalSeconds };
  };
  return { cluster, addSubscriber };
}

const tables = ["customers", "orders", "items", "events"];

/** Waits until every table is copied. Reuses one connection unless the server restarts: each new one costs CPU time. */
async function awaitTablesCopied(container: Container, subscription: string): Promise<void> {
  const query = `select count(*) > 0 and bool_and(srsubstate = 'r') as ready
    from pg_subscription_rel join pg_subscription s on s.oid = srsubid where subname = $1`;
  const wait = async (client: Client) => {
    while (!(await client.query(query, [subscription])).rows[0].ready) await delay(20);
    return true;
  };
  while (!(await withConnection(container, wait, "app").catch(() => false))) await delay(50);
}

/** A plain `create subscription` on an empty server that has the schema. */
async function timeCreateSubscription(cluster: TestCluster) {
  await using subscriber = await ManualSubscriber.start(cluster);
  const source = publisherConninfo(cluster.plan);
  await subscriber.run(`initdb --data-checksums --encoding=UTF8 --locale=C.UTF-8 --auth=peer -D data > /dev/null
    cp /tmp/settings data/postgresql.conf
    pg_ctl start --silent --wait -D data -l log
    createuser app
    createdb --owner=app app
    pg_dump -d '${source}' --schema-only --table='public.*' --no-publications > schema.sql
    psql -Xq -v ON_ERROR_STOP=1 -d app -f schema.sql > /dev/null`);
  const seconds = await measureSeconds(async () => {
    await subscriber.sql(`create subscription hand connection '${source}' publication shop`);
    await subscriber.awaitCaughtUp();
  });
  await subscriber.sql("drop subscription hand");
  return { "create subscription": seconds };
}

/** pg_basebackup and pg_createsubscriber, which needs a superuser login on the publisher: this function allows one temporarily. */
async function timePgCreatesubscriber(cluster: TestCluster) {
  await using subscriber = await ManualSubscriber.start(cluster);
  const { ca, certificate } = paths;
  const source = `host=${internalHostName("pg-1")} sslmode=verify-full sslrootcert=${ca}`;
  await cluster.sql("pg-1", "create role hand superuser replication login password 'by-hand'");
  await cluster.shell(
    "pg-1",
    `sed -i '1i hostssl all,replication hand samenet scram-sha-256' ${paths.data}/pg_hba.conf`,
  );
  await cluster.sql("pg-1", "select pg_reload_conf()");
  const seconds = await measureSeconds(async () => {
    await subscriber.run(`pg_basebackup --checkpoint=fast --write-recovery-conf -D data \
        -d '${source} sslcert=${certificate} sslkey=${certificate} user=replicator'
      cp /tmp/settings data/postgresql.conf
      pg_createsubscriber -D data -P '${source} user=hand password=by-hand' -d app -U postgres -s /run/postgresql \
        --publication=hand --replication-slot=hand --subscription=hand
      pg_ctl start --silent --wait -D data -l log`);
    await subscriber.awaitCaughtUp();
  });
  await subscriber.sql("drop subscription hand");
  await cluster.sql("pg-1", "drop publication hand", "app");
  await cluster.sql("pg-1", "drop role hand");
  await cluster.shell("pg-1", `sed -i 1d ${paths.data}/pg_hba.conf`);
  return { pg_createsubscriber: seconds };
}

/** An idle container with a node's image and limits. `await using` removes it. */
class ManualSubscriber implements AsyncDisposable {
  private readonly cluster: TestCluster;
  private readonly container: Container;

  private constructor(cluster: TestCluster) {
    this.cluster = cluster;
    this.container = cluster.container("hand");
  }

  static async start(cluster: TestCluster): Promise<ManualSubscriber> {
    const subscriber = new ManualSubscriber(cluster);
    const { plan } = cluster;
    const { Image, HostConfig } = (await cluster.container("pg-1").inspect())!;
    const { Memory, MemorySwap, ShmSize, Tmpfs, ReadonlyRootfs, CapDrop, SecurityOpt } = HostConfig;
    const handle = await engineAt().createContainer({
      name: subscriber.container.name,
      Image,
      Cmd: ["sleep", "infinity"],
      User: "postgres",
      WorkingDir: paths.dataVolume,
      HostConfig: {
        ...{ Memory, MemorySwap, ShmSize, Tmpfs, ReadonlyRootfs, CapDrop, SecurityOpt },
        Init: true,
        NetworkMode: plan.network,
        Binds: [`${plan.configVolume}:${paths.config}:ro`, `${subscriber.container.name}-data:${paths.dataVolume}`],
      },
    });
    await handle.start();
    const { parameters } = parse(plan.scopes[0]!.settings).postgresql;
    const settings = Object.entries({ ...parameters, listen_addresses: "" });
    await subscriber.container.run(
      ["cp", "/dev/stdin", "/tmp/settings"],
      settings.map(([name, value]) => `${name} = '${value}'\n`).join(""),
    );
    return subscriber;
  }

  run(script: string): Promise<string> {
    return this.container.run(["bash", "-c", `set -euo pipefail\n${script}`]);
  }

  async sql(statement: string): Promise<void> {
    await withConnection(this.container, (client) => client.query(statement), "app");
  }

  /** Waits until every table is copied, and all that was committed has been applied. */
  async awaitCaughtUp(): Promise<void> {
    await awaitTablesCopied(this.container, "hand");
    await withConnection(this.cluster.container("pg-1"), (publisher) => waitForCatchUp(publisher, "hand"), "app");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.container.handle.remove({ force: true });
    await engineAt().getVolume(`${this.container.name}-data`).remove();
  }
}
