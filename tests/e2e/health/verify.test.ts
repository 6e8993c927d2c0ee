import pg from "pg";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Container } from "../../../src/docker/container.ts";
import type { Report } from "../../../src/health/report.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

/**
 * A busy machine may have moved the primary, so nodes are named by what they do: `primary`, and the standbys `first` and
 * `second`; `arbiter` and `proxy` are themselves.
 */
interface World {
  readonly container: (role: string) => Container["handle"];
  readonly shell: (role: string, script: string) => Promise<string>;
  readonly sql: TestCluster["sql"];
  /** The name of the node that has this role. */
  readonly name: (role: string) => string;
  readonly cluster: TestCluster;
}

interface Fault {
  /** Causes the fault, and returns once it can be observed. */
  readonly inflict: (world: World) => Promise<unknown>;
  /** What the verification must report, by `check role`, with roles in place of names. */
  readonly found: Readonly<Record<string, RegExp>>;
  /** Checks that may fail as well, as `check role`. No others may. */
  readonly consequences?: readonly string[];
  /** What the verification advises. */
  readonly repair: (world: World) => Promise<unknown>;
}

interface Round {
  /** What `status` prints during the faults. */
  readonly status: RegExp;
  /** By title: faults that do not hide each other are found in one verification. */
  readonly faults: Readonly<Record<string, Fault>>;
}

const degraded = /: degraded/;

/** Each round starts from a healthy cluster in mode quorum. */
const rounds: readonly Round[] = [
  {
    status: degraded,
    faults: {
      "a role's commits do not wait for a standby": {
        inflict: (on) => on.sql("primary", "alter role app set synchronous_commit = off"),
        found: { "durability primary": /role app has synchronous_commit=off/ },
        repair: (on) => on.sql("primary", "alter role app reset synchronous_commit"),
      },
      "Patroni's settings drift from the stack file": {
        inflict: (on) => on.shell("primary", "patronictl edit-config --force --quiet -p max_connections=120"),
        found: {
          "settings cluster": /max_connections/,
          "parameters second": /restart is needed for max_connections 100 → 120/,
        },
        consequences: ["parameters primary", "parameters first"],
        repair: (on) => on.shell("primary", "patronictl edit-config --force --quiet -p max_connections=100"),
      },
      "a parameter is changed with ALTER SYSTEM": {
        inflict: (on) => on.shell("primary", psql("alter system set work_mem = '64MB'", "select pg_reload_conf()")),
        found: { "parameters primary": /ALTER SYSTEM: work_mem = 64MB/ },
        repair: (on) => on.shell("primary", psql("alter system reset all", "select pg_reload_conf()")),
      },
      "a pg_hba.conf rule trusts every client": {
        inflict: (on) =>
          on.shell(
            "primary",
            `sed -i '1i host all all all trust' ${data}/pg_hba.conf; ${psql("select pg_reload_conf()")}`,
          ),
        found: {
          "access primary": /line 1: host trust/,
          "intruders cluster": /without TLS can log in.*superuser can log in.*wrong password can log in/s,
        },
        repair: (on) => on.shell("primary", `patronictl reload --force ${on.cluster.name} ${on.name("primary")}`),
      },
    },
  },
  {
    status: /: down\n.*commits are blocked on/,
    faults: {
      "Patroni is in maintenance mode": {
        inflict: (on) => on.shell("primary", "patronictl pause --wait"),
        found: { "leader cluster": /maintenance mode/ },
        repair: (on) => on.shell("primary", "patronictl resume --wait"),
      },
      "a second node accepts writes": {
        inflict: (on) => on.shell("second", `${freeze}; psql -c "select pg_promote()"`),
        found: { "leader second": /accepts writes, but primary holds the leader key/ },
        consequences: ["succession second"],
        repair: (on) => on.container("second").restart(),
      },
      "a standby's primary_conninfo names another host": {
        inflict: (on) =>
          on.shell(
            "first",
            `${freeze}; ${psql("alter system set primary_conninfo = 'host=nowhere'", "select pg_reload_conf()")}`,
          ),
        found: {
          "replication first": /does not stream from primary/,
          "parameters first": /ALTER SYSTEM: primary_conninfo/,
        },
        // No standby is left.
        consequences: ["succession first", "row first", "commit primary", "durability primary", "clients cluster"],
        repair: (on) => on.shell("first", `${psql("alter system reset all", "select pg_reload_conf()")}; ${unfreeze}`),
      },
    },
  },
  {
    status: degraded,
    faults: {
      "a node has a CPU limit that is not declared": {
        inflict: (on) => on.container("first").update({ CpuPeriod: 100_000, CpuQuota: 50_000 }),
        found: { "declared cluster": /change the CPU limit of \S*first from 0.5 to unlimited/ },
        repair: (on) => on.cluster.up(),
      },
      // Last, so that it is repaired first: until then, `up` refuses.
      "a declared extension was dropped": {
        inflict: (on) => on.sql("primary", "drop extension vector", "app"),
        found: { "lost cluster": /extension vector in app existed/ },
        repair: (on) => on.cluster.up("--allow-data-loss"),
      },
    },
  },
  {
    status: degraded,
    faults: {
      "there is a second superuser": {
        inflict: (on) => on.sql("primary", "create role boss superuser login"),
        found: { "access primary": /network: boss/ },
        repair: (on) => on.sql("primary", "drop role boss"),
      },
      "the application's password was changed by hand": {
        async inflict(on) {
          const stored = "select rolpassword from pg_authid where rolname = 'app'";
          const [role] = await on.sql<{ rolpassword: string }>("primary", stored);
          verifier = role!.rolpassword;
          await on.sql("primary", "alter role app password 'another'");
        },
        found: { "clients cluster": /app can't log in.*password authentication failed/ },
        // The changed password is also drift, which `up` would repair.
        consequences: ["declared cluster"],
        repair: (on) => on.sql("primary", `alter role app password '${verifier}'`),
      },
      "the arbiter is stopped": {
        inflict: (on) => on.container("arbiter").stop(),
        found: { "container arbiter": /is stopped/ },
        repair: (on) => on.container("arbiter").start(),
      },
    },
  },
  {
    status: /: down\n.*Clients cannot connect to/,
    faults: {
      "the proxy is stopped": {
        inflict: (on) => on.container("proxy").stop(),
        found: { "container proxy": /is stopped/, "clients cluster": /app can't log in.*ECONNREFUSED/ },
        repair: (on) => on.container("proxy").start(),
      },
      "replay is paused on a standby": {
        inflict: (on) => on.shell("first", `${freeze}; ${psql("select pg_wal_replay_pause()")}`),
        found: { "replication first": /replay is paused/, "row first": /did not arrive/ },
        consequences: ["succession first"],
        repair: (on) => on.shell("first", `${psql("select pg_wal_replay_resume()")}; ${unfreeze}`),
      },
      "a standby's server is frozen": {
        inflict: (on) => on.shell("second", "pkill -STOP postgres"),
        found: { "container second": /timeout/ },
        consequences: ["succession second"],
        repair: (on) => on.shell("second", "pkill -CONT postgres"),
      },
    },
  },
  {
    status: /: down\n.*commits are blocked on/,
    faults: {
      "all standbys are stopped, and commits wait": {
        inflict: (on) => Promise.all(["first", "second"].map((node) => on.container(node).stop())),
        found: {
          "container first": /is stopped/,
          "durability primary": /commits are blocked; synchronous standbys connected: 0 of 1/,
          "commit primary": /not confirmed/,
        },
        consequences: ["container second", "clients cluster"],
        repair: (on) => Promise.all(["first", "second"].map((node) => on.container(node).start())),
      },
    },
  },
  {
    status: /: down\n.*all connections are in use/,
    faults: {
      "all connections are in use": {
        async inflict(on) {
          const connectionString = (await on.cluster.connectionString()).replace(/sslmode=.*/, "sslmode=no-verify");
          for (let refused = false; !refused; ) {
            const client = new pg.Client({ connectionString });
            client.on("error", () => {});
            await client.connect().then(
              () => idleClients.push(client),
              (error) => {
                refused = error.code === "53300";
                if (!refused) throw error;
              },
            );
          }
        },
        found: {
          "clients cluster": /app can't log in.*(connection slots|too many clients)/,
        },
        // The count of sessions may be just below the limit at the moment when it is read.
        // The checks run in parallel, and may use up the superuser's reserved connections too.
        consequences: ["connections primary", "extensions primary", "declared cluster"],
        repair: () => Promise.all(idleClients.splice(0).map((client) => client.end())),
      },
      "the sentinel watches a file that no process of the node holds": {
        inflict: (on) => on.shell("second", "cd /run/postgres-cluster && rm $HOSTNAME && touch $HOSTNAME"),
        found: { "sentinel second": /sentinel is not monitoring this node/ },
        async repair(on) {
          await on.container("arbiter").restart();
          await on.container("second").restart();
        },
      },
    },
  },
  {
    status: degraded,
    faults: {
      "a page of a standby is damaged on its disk": {
        async inflict(on) {
          await on.sql("primary", "create table damaged as select generate_series(1, 1000) as id");
          const path = "select pg_relation_filepath('damaged') as path";
          const [file] = await on.sql<{ path: string }>("primary", path);
          await on.sql("primary", "checkpoint");
          // Once the standby has replayed that checkpoint, its own checkpoint writes the page, which is then never replayed again.
          const [written] = await on.sql<{ lsn: string }>("primary", "select pg_current_wal_lsn() as lsn");
          await until(
            async () => {
              const replayed = `select pg_last_wal_replay_lsn() >= '${written!.lsn}' as done`;
              return (await on.sql("second", replayed))[0]!.done || undefined;
            },
            { timeout: 60_000, onTimeout: () => new Error("the standby did not replay the checkpoint") },
          );
          await on.sql("second", "checkpoint");
          await on.container("second").restart();
          await awaitConnectable(on, "second");
          await on.shell("second", `printf damage | dd conv=notrunc seek=4000 bs=1 of=${data}/${file!.path}`);
          await on.sql("second", "select count(*) from damaged").catch(() => {});
        },
        found: { "checksums second": /page checksum failures: [1-9]/ },
        async repair(on) {
          await reinitialise(on, "second");
          await on.sql("primary", "drop table damaged");
        },
      },
      "a standby was down for too long, and its slot is lost": {
        async inflict(on) {
          await on.container("first").stop();
          // Bit by bit, or the other standby would be too slow as well.
          const fill =
            "select count(pg_logical_emit_message(true, 'fill', repeat('x', 1000000))) from generate_series(1, 16)";
          for (let run = 0; run < 16; run++) await on.sql("primary", fill);
          await on.sql("primary", "checkpoint");
        },
        found: { "slot first": /its slot is lost/, "container first": /is stopped/ },
        consequences: ["row first"],
        repair: (on) => on.cluster.try("up", "--yes"),
      },
    },
  },
];

const reinitialise = (on: World, role: string) =>
  on.shell(role, `patronictl reinit --force --wait ${on.cluster.name} ${on.name(role)}`);
const data = "/var/lib/postgresql/data";
/** Stops Patroni, which would otherwise undo changes to its server. */
const freeze = "pkill -STOP -f [u]sr/local/bin/node";
const unfreeze = "pkill -CONT -f [u]sr/local/bin/node";
const psql = (...statements: readonly string[]) => `psql -q ${statements.map((each) => `-c "${each}"`).join(" ")}`;
const idleClients: pg.Client[] = [];
let verifier = "";

async function awaitConnectable(on: World, role: string): Promise<void> {
  await until(
    () =>
      on.sql(role, "select").then(
        () => true,
        () => undefined,
      ),
    {
      timeout: 60_000,
      onTimeout: () => new Error(`${role} does not accept connections`),
    },
  );
}

async function awaitVerified(on: World): Promise<void> {
  let report: Report | undefined;
  await until(
    async () => {
      report = await on.cluster.verify();
      return report.ok || undefined;
    },
    {
      timeout: 300_000,
      interval: 2_000,
      onTimeout: () => new Error(`not repaired: ${JSON.stringify(failures(report!, on), null, 2)}`),
    },
  );
}

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum", {
    parameters: { max_slot_wal_keep_size: "64MB" },
    databases: [{ name: "app", extensions: ["vector"] }],
  });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

async function worldOf(cluster: TestCluster): Promise<World> {
  const primary = await cluster.primary();
  const [first, second] = cluster.plan.nodes.map(({ name }) => name).filter((name) => name !== primary);
  const names: Readonly<Record<string, string>> = { primary, first: first!, second: second! };
  const name = (role: string) => names[role] ?? role;
  return {
    cluster,
    name,
    container: (role) => cluster.container(name(role)).handle,
    shell: (role, script) => cluster.shell(name(role), script),
    sql: (role, statement, database) => cluster.sql(name(role), statement, database),
  };
}

/** The details of the failed findings, by `check role`. */
function failures({ findings }: Report, on: World): Record<string, string> {
  const found: Record<string, string> = {};
  const roles = (text: string) =>
    ["primary", "first", "second"].reduce((result, role) => result.replaceAll(on.name(role), role), text);
  for (const { check, node = "cluster", ok, detail } of findings) {
    const key = roles(`${check} ${node}`);
    if (!ok) found[key] = [found[key], roles(detail)].filter(Boolean).join("\n");
  }
  return found;
}

test("a healthy cluster gives no false alarm in 20 verifications under write load", async () => {
  const client = new pg.Client({
    connectionString: (await cluster.connectionString()).replace(/sslmode=.*/, "sslmode=no-verify"),
  });
  await client.connect();
  await client.query("create table load (id bigserial primary key, filler text)");
  let writing = true;
  const load = (async () => {
    while (writing)
      await client.query("insert into load (filler) select repeat('x', 200) from generate_series(1, 100)");
  })();
  for (let run = 0; run < 20; run++) {
    const report = await cluster.verify();
    expect(report.findings.flatMap(({ ok, check, node, detail }) => (ok ? [] : `${check} ${node}: ${detail}`))).toEqual(
      [],
    );
  }
  writing = false;
  await load;
  await client.end();
  expect((await cluster.run("status")).stdout).toMatch(/: healthy/);
});

describe("the verification finds each fault for the right reason, and the advised remedy repairs it", () => {
  const titled = rounds.map((round) => ({ ...round, title: Object.keys(round.faults).join("; ") }));
  test.for(titled)("$title", async ({ status, faults }) => {
    const on = await worldOf(cluster);
    const all = Object.values(faults);
    const inflicted: Fault[] = [];
    try {
      for (const fault of all) {
        inflicted.unshift(fault);
        await fault.inflict(on);
      }
      const failed = failures(await cluster.verify(), on);
      const expected = all.flatMap(({ found }) => Object.entries(found));
      for (const [finding, reason] of expected) {
        expect(failed, JSON.stringify(failed, null, 2)).toMatchObject({ [finding]: expect.stringMatching(reason) });
      }
      const explained = [...expected.map(([finding]) => finding), ...all.flatMap((fault) => fault.consequences ?? [])];
      expect(Object.entries(failed).filter(([finding]) => !explained.includes(finding))).toEqual([]);
      expect((await cluster.try("status")).stdout).toMatch(status);
    } finally {
      // Even after a failure: the next round needs a healthy cluster.
      for (const { repair } of inflicted) {
        let problem: unknown;
        const attempt = () =>
          repair(on).then(
            () => true,
            (error) => {
              problem = error; // such as an arbiter that has just been restarted
            },
          );
        await until(async () => (await attempt()) || undefined, {
          timeout: 60_000,
          interval: 1_000,
          onTimeout: () => problem as Error,
        });
      }
      await awaitVerified(on);
    }
  });
});
