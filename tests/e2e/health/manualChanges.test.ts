import { afterAll, beforeAll, expect, test } from "vitest";
import { readRecloneAdvice } from "../../../src/cluster/nodes/reclone.ts";
import { Patroni } from "../../../src/postgres/patroni.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { awaitPrimary } from "../../support/nodes.ts";
import { firstRemedy, follow } from "../../support/remedies.ts";
import { until } from "../../support/until.ts";

/** The advice of `status` after an operator has used `patronictl` or `pg_ctl`. */

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster("quorum");
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

/** The first output of `status` that matches. */
function awaitStatus(pattern: RegExp): Promise<string> {
  let output = "";
  const read = async () => {
    output = (await cluster.try("status")).stdout;
    return pattern.test(output) ? output : undefined;
  };
  return until(read, { timeout: 120_000, interval: 1000, onTimeout: () => new Error(`no ${pattern} in:\n${output}`) });
}

const freezePatroni = (node: string) => cluster.shell(node, "pkill -STOP -f [u]sr/local/bin/node");
const patronictl = async (command: string) => cluster.shell(await cluster.primary(), `patronictl ${command}`);

test("a scheduled switchover is shown, with the command that cancels it", async () => {
  await patronictl(`switchover --force --scheduled ${new Date(Date.now() + 86_400_000).toISOString()}`);
  await follow(cluster, await awaitStatus(/a switchover to any standby is scheduled/), "To cancel it: ");
  expect(await awaitStatus(/: healthy/)).not.toContain("is scheduled");
});

test("with synchronous_mode off, no standby is called missing", async () => {
  await patronictl("edit-config --force --set synchronous_mode=off");
  const status = await awaitStatus(/synchronous_mode is off/);
  expect(status).not.toContain("missing standbys");
  await cluster.paste(firstRemedy(status)!);
});

test("in maintenance mode, the first remedy for a stopped primary is to resume, which elects another", async () => {
  const primary = await cluster.primary();
  await patronictl("pause --wait");
  await cluster.container(primary).handle.stop();
  const status = await awaitStatus(/maintenance mode/);
  expect(status).not.toMatch(/is waiting for|run failover/);
  await cluster.paste(firstRemedy(status)!);
  expect(await awaitPrimary(cluster)).not.toBe(primary);
  await cluster.up();
});

test("a permanent logical slot that all nodes have is reported only as an undeclared setting", async () => {
  await patronictl("edit-config --force --set slots.cdc.database=app --set slots.cdc.plugin=pgoutput");
  // Patroni restarts each standby to copy the slot.
  const status = await awaitStatus(/no longer copies these logical slots to the standbys: cdc.*( streaming .*){2}/s);
  expect(status).not.toMatch(/only on this standby|are lost as soon as/);
  await cluster.up();
  await awaitStatus(/cdc is not synchronized with the primary's slot/);
  for (const { name } of cluster.plan.nodes) await cluster.sql(name, "select pg_drop_replication_slot('cdc')");
});

test("in a split brain, the standby of the real primary is not blamed", async () => {
  // The node that is promoted by hand comes first in the stack file.
  if ((await cluster.primary()) !== "pg-3") await cluster.run("switchover", "--to", "pg-3");
  await awaitStatus(/^(?=.*: healthy)(.* streaming +\d+ +quorum ){2}/s);
  await patronictl("pause --wait");
  // A cycle of Patroni that runs during the promotion would restart the server as a standby.
  await freezePatroni("pg-1");
  await cluster.sql("pg-1", "select pg_promote()");
  const status = await awaitStatus(/pg-1: accepts writes, but pg-3 holds the leader key/);
  expect(status).not.toMatch(/does not stream|commits are blocked/);
});

test("a standby with commits that the primary lacks is reported, and no clone is advised", async () => {
  const { plan } = cluster;
  const advice = () => readRecloneAdvice(plan, new Patroni(plan, plan.scopes[0]!), "pg-2");
  expect(await advice()).toMatch(/^re-clone pg-2: /);
  await cluster.sql("pg-3", "create table acknowledged as select 1", "app");
  // Patroni would rewind the standby at once, also in maintenance mode.
  await freezePatroni("pg-2");
  await cluster.container("pg-3").handle.kill();
  await cluster.shell("pg-2", "sed -i s/host=pg-3/host=pg-1/ /var/lib/postgresql/data/postgresql.conf");
  await cluster.sql("pg-2", "select pg_reload_conf()");
  const status = await awaitStatus(
    /pg-2: does not stream from pg-1, and has .* of WAL on timeline \d+ that pg-1 lacks/,
  );
  expect(status + (await advice())).not.toContain("reinit");
  const [save] = /docker cp .*/.exec(status)!;
  expect(await cluster.paste(`${save.replace("~", ".")} && ls ${cluster.name}-pg-2-*/data`)).toContain("pg_wal");
});
