import { afterAll, beforeAll, expect, test } from "vitest";
import type { Status } from "../../../src/health/status.ts";
import { requestPatroni } from "../../../src/postgres/patroni.ts";
import { LogicalStack } from "../../support/logical.ts";
import { until } from "../../support/until.ts";

/** A subscriber that lacks rows is never reported as healthy, and the printed remedy copies them. */
let stack: LogicalStack;
beforeAll(async () => {
  stack = await LogicalStack.start();
  await addUsers(50);
});
afterAll(() => stack?.[Symbol.asyncDispose]());

const addUsers = (count: number) =>
  stack.onPublisher(
    `insert into users (name, email) select 'user', gen_random_uuid() from generate_series(1, ${count})`,
  );

const status = async (): Promise<Status> => JSON.parse((await stack.cluster.try("status", "--json")).stdout);

/** Waits until `status` reports this fault, and returns its remedy. */
function reported(detail: RegExp): Promise<string> {
  let last: Status | undefined;
  const findRemedy = async () => {
    last = await status();
    return last.faults.find((each) => !each.ok && detail.test(each.detail))?.remedy;
  };
  return until(findRemedy, {
    timeout: 60_000,
    interval: 3_000,
    onTimeout: () => new Error(`\`status\` reports ${JSON.stringify(last)}`),
  });
}

async function expectRecovery(): Promise<void> {
  const equal = async () => (await stack.faults()).length === 0 || undefined;
  await until(equal, { timeout: 60_000, onTimeout: () => new Error("the subscriber does not recover") });
  const users = "select id, email from users order by id";
  expect(await stack.onSubscriber(users)).toEqual(await stack.onPublisher(users));
  expect((await status()).faults.filter(({ ok }) => !ok)).toEqual([]);
}

const commandsIn = (remedy: string): readonly string[] => remedy.match(/npm run psql .*/g) ?? [];

test("many conflicting rows are removed by one printed command", async () => {
  await stack.onSubscriber(`insert into users (id, name, email) overriding system value
    select 1000 + g, 'stale', 'taken' || g from generate_series(1, 10) g`);
  await stack.onPublisher("insert into users (name, email) select 'again', 'taken' || g from generate_series(1, 10) g");
  const [{ remedy = "" } = {}] = await stack.faults();
  const [one, all] = commandsIn(remedy);
  expect(one).toContain("taken1");
  await stack.cluster.paste(all!);
  await expectRecovery();
});

test("`status` reports a table copy that keeps failing", async () => {
  await stack.onSubscriber(`select postgres_cluster.copy_again('public.users');
    alter table users add constraint own check (id < 10)`);
  expect(await reported(/^the initial copy of public.users fails: .* violates check constraint "own"/)).toContain(
    "npm run up",
  );
  const failingSeconds = async () => {
    const metrics = await requestPatroni(stack.cluster.container("pg-2"), "GET", "/metrics");
    return Number(/^postgres_cluster_subscription_copy_fails_seconds\S* (.*)/m.exec(metrics!.body)![1]);
  };
  await expect.poll(failingSeconds, { timeout: 60_000, interval: 2_000 }).toBeGreaterThan(0);
  await stack.cluster.up();
  await expectRecovery();
  expect(await failingSeconds()).toBe(0);
});

const endSender =
  "select pg_terminate_backend(active_pid, 10000) from pg_replication_slots where slot_type = 'logical'";

const losses: Readonly<Record<string, readonly [() => Promise<unknown>, RegExp]>> = {
  publication: [() => stack.onPublisher("drop publication shop"), /^publication shop was dropped, so pg-2 has missed/],
  "publication of schema changes": [
    () => stack.onPublisher("drop publication postgres_cluster"),
    /^publication postgres_cluster was dropped/,
  ],
  "table of a publication": [
    () => stack.onPublisher("alter publication shop drop table users"),
    /^public.users is not published/,
  ],
  slot: [
    async () => {
      await stack.onSubscriber("alter subscription subscriber_pg_2 disable");
      await stack.onPublisher(`${endSender}; select pg_drop_replication_slot('subscriber_pg_2')`);
      await stack.onSubscriber("alter subscription subscriber_pg_2 enable");
    },
    /^the replication slot on the publisher is missing or invalidated/,
  ],
  subscription: [() => stack.onSubscriber("drop subscription subscriber_pg_2"), /^the subscription was dropped/],
  "table of a subscriber": [
    () => stack.onSubscriber("drop table orders"),
    /^public.orders is published, but does not exist on pg-2/,
  ],
  "event trigger": [
    () => stack.onPublisher("alter event trigger postgres_cluster_changes disable"),
    /^schema changes are not replicated/,
  ],
};

test.for(Object.entries(losses))(
  "`status` reports a lost %s, and `up` copies the missed rows",
  async ([, [lose, detail]]) => {
    await lose();
    await addUsers(5);
    expect(await reported(detail)).toContain("npm run up");
    await stack.cluster.up();
    await expectRecovery();
  },
);
