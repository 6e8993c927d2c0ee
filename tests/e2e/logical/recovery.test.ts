import Docker from "dockerode";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Container } from "../../../src/docker/container.ts";
import { LogicalStack } from "../../support/logical.ts";
import { until } from "../../support/until.ts";

/** A subscriber resumes replication after restarts, a lost slot, and the loss of its data. */

const equal = async () => (await stack.faults()).length === 0 || undefined;

let stack: LogicalStack;
beforeAll(async () => {
  stack = await LogicalStack.start({ backups: true });
  await stack.onPublisher("insert into users (name, email) select g, g from generate_series(1, 100) g");
});
afterAll(() => stack?.[Symbol.asyncDispose]());

test("restarts of the publisher stop no subscription, and rows of 60 MB are compared within a node's memory", async () => {
  stack.declare("big.sql", "create table big (id int primary key, data bytea)", {
    name: "big",
    tables: ["public.big"],
  });
  await stack.cluster.up();
  for (const _ of [1, 2]) await stack.cluster.container("pg-1").handle.restart();
  const write = "insert into big select g, decode(repeat('ab', 60000000), 'hex') from generate_series(1, 2) g";
  const written = async () => stack.onPublisher(write).catch(() => undefined);
  await until(written, { timeout: 60_000, onTimeout: () => new Error("the publisher does not accept writes again") });
  await until(equal, { timeout: 120_000, onTimeout: () => new Error("the subscriber does not resume") });
  for (const node of ["pg-1", "pg-2"]) {
    expect((await stack.cluster.container(node).inspect())?.State.OOMKilled).toBe(false);
  }
});

test("killed walsenders stop nothing, and a subscriber whose slot has lost its WAL copies its tables again", async () => {
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the subscriber is not healthy at the start") });
  for (const _ of [1, 2, 3]) {
    await stack.onPublisher(`insert into users (name, email) values ('more', random());
      select pg_terminate_backend(active_pid) from pg_replication_slots where active_pid is not null`);
  }
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the subscription does not resume") });

  stack.cluster.configure({ parameters: { max_slot_wal_keep_size: "64MB" } });
  await stack.cluster.up();
  await stack.cluster.container("pg-2").handle.stop();
  await stack.onPublisher("insert into users (name, email) values ('unseen', 'unseen')");
  const lost = async () => {
    await stack.onPublisher("create table filler as select repeat(md5(g::text), 100) from generate_series(1, 20000) g");
    await stack.onPublisher("drop table filler");
    for (const statement of ["select pg_switch_wal()", "checkpoint"]) await stack.onPublisher(statement);
    const [slot] = await stack.onPublisher(
      "select wal_status from pg_replication_slots where slot_name = 'subscriber_pg_2'",
    );
    return slot?.wal_status === "lost" || undefined;
  };
  await until(lost, { timeout: 120_000, onTimeout: () => new Error("the slot is not invalidated") });
  await stack.cluster.container("pg-2").handle.start();
  expect((await stack.faults()).length).toBeGreaterThan(0);
  // Nothing was edited, so `up` reconciles without Pulumi, and its progress goes to stderr.
  expect((await stack.cluster.up()).stderr).toMatch(/the replication slot is lost, so all tables are copied again/);
  expect(await stack.faults()).toEqual([]);
});

test("a subscriber whose data is gone is recreated", async () => {
  await stack.addSubscriber("pg-3");
  await stack.cluster.up();
  const {
    container,
    volumeMount: { volume },
  } = stack.cluster.plan.nodes.find(({ name }) => name === "pg-2")!;
  await new Container(container).handle.remove({ force: true });
  await new Docker().getVolume(volume).remove();
  expect((await stack.cluster.up()).stdout).toMatch(/pg-2: the data is gone; reinitialising the subscriber/);
  await stack.cluster.run("backup");
  expect(await stack.faults()).toEqual([]);
});
