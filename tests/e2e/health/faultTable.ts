import { expect } from "vitest";
import { dockerCommand } from "../../../src/model/clusterPlan.ts";
import { paths } from "../../../src/model/paths.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { firstRemedy } from "../../support/remedies.ts";

/** The cluster under test. `standby` is the last declared one: with two sites, it is on the standby site. */
export interface Target {
  readonly cluster: TestCluster;
  readonly primary: string;
  readonly standby: string;
}

export interface Fault {
  readonly title: string;
  readonly inflict: (on: Target) => Promise<unknown>;
  /** The root cause that `status` has to print, with `primary` and `standby` in place of those nodes' names. */
  readonly cause: RegExp;
  /** For a remedy that is no command, such as starting a machine: its words, and what an operator then does. */
  readonly byHand?: readonly [words: string, action: (on: Target) => Promise<unknown>];
}

/** One fault, or two at once, in the order in which `status` has to report them. */
export const scenarios = (table: readonly (Fault | readonly Fault[])[]) =>
  table.map((row) => [row].flat()).map((faults) => [faults.map(({ title }) => title).join(", and "), faults] as const);

const eventually = { timeout: 150_000, interval: 2_000 };

/**
 * Causes the faults. `status` must name exactly their root causes, and its first remedy, run as printed, must end the
 * first of them. In the end the cluster is healthy, and has a row that was committed before.
 */
export async function expectFirstRemedyToWork(cluster: TestCluster, faults: readonly Fault[]): Promise<void> {
  const primary = await cluster.primary();
  const on = { cluster, primary, standby: cluster.plan.nodes.findLast(({ name }) => name !== primary)!.name };
  await cluster.sql(primary, "create table if not exists committed (id serial)");
  const row = await cluster.sql(primary, "insert into committed default values returning id");
  for (const { inflict } of faults) await inflict(on);

  for (let remaining = faults; remaining.length > 0; ) {
    const report = await awaitRootCauses(on, remaining);
    const { byHand } = remaining[0]!;
    // Faults with the same remedy share the first paragraph.
    remaining = remaining.slice(rootCausesIn(on, report.split("What to do:")[0]!).length);
    if (byHand) {
      expect(/What to do: .*/.exec(report)![0]).toContain(byHand[0]);
      await byHand[1](on);
      continue;
    }
    const command = firstRemedy(report);
    expect(command, report).toBeDefined();
    // While a second fault remains, `up` does its part and then fails its verification.
    await cluster.paste(remaining.length > 0 ? `${command} || true` : command!);
  }

  expect(await awaitRootCauses(on, [])).toContain(": healthy");
  expect(await cluster.sql(await cluster.primary(), "select max(id) as id from committed")).toEqual(row);
}

function rootCausesIn({ primary, standby }: Target, report: string): string[] {
  const lines = report.match(/^(FAIL|UNKNOWN) .*/gm) ?? [];
  return lines.map((line) => line.replaceAll(primary, "primary").replaceAll(standby, "standby"));
}

/** Some faults show only after a timeout, and a repaired node needs time to rejoin. Returns what `status` printed. */
async function awaitRootCauses(on: Target, faults: readonly Fault[]): Promise<string> {
  let report = "";
  const read = async () => {
    const { stdout, stderr } = await on.cluster.try("status");
    report = stdout + stderr;
    return rootCausesIn(on, report);
  };
  await expect
    .poll(read, eventually)
    .toEqual(faults.map(({ cause }) => expect.stringMatching(cause)))
    .catch((cause) => {
      throw new Error(`\`status\` does not print the expected root causes:\n${report}`, { cause });
    });
  return report;
}

const nameOf = (on: Target, role: string) => (role === "primary" || role === "standby" ? on[role] : role);

const docker =
  (command: string, state: string, title: string) =>
  (role: string): Fault => ({
    title: `${role} is ${title}`,
    inflict: (on) => on.cluster.paste(dockerCommand(on.cluster.plan, command, nameOf(on, role))),
    cause: new RegExp(`^FAIL container: ${role}: the container ${state}`),
  });

export const stopped = docker("stop", "is stopped", "stopped");
export const killed = docker("kill", "is stopped with exit code 137", "killed");
export const paused = docker("pause", "is paused", "paused");
export const removed = docker("rm -f", "does not exist", "removed");

export const byScript = (title: string, role: string, script: string, cause: RegExp): Fault => ({
  title,
  inflict: (on) => on.cluster.shell(nameOf(on, role), script),
  cause,
});

export const bySql = (title: string, statement: string, cause: RegExp): Fault => ({
  title,
  inflict: ({ cluster, primary }) => cluster.sql(primary, statement),
  cause,
});

export const renamed = (role: string): Fault => ({
  title: `${role} is renamed`,
  inflict: (on) => on.cluster.container(nameOf(on, role)).handle.rename({ name: `${on.cluster.name}-renamed` }),
  cause: new RegExp(`^FAIL container: ${role}: the container was renamed`),
});

export const disconnected = (role: string): Fault => ({
  title: `${role} is disconnected from the network`,
  inflict: (on) =>
    on.cluster.paste(dockerCommand(on.cluster.plan, `network disconnect ${on.cluster.name}`, nameOf(on, role))),
  cause: new RegExp(`^FAIL container: ${role}: the container is disconnected`),
});

export const hungProxy = (name: string) =>
  byScript(`${name} hangs`, name, "pkill -STOP haproxy", /^FAIL clients: .*cannot connect/);
export const hungEtcd = (name: string) =>
  byScript(`etcd hangs on ${name}`, name, "pkill -STOP etcd", /^FAIL arbiter: .*not healthy/);
export const hungStandby = byScript(
  "PostgreSQL hangs on a standby",
  "standby",
  "pkill -STOP postgres",
  /^FAIL container: standby: .*timeout/,
);
export const maintenanceMode = byScript(
  "Patroni is paused",
  "primary",
  "patronictl pause --wait",
  /^FAIL leader: .*maintenance mode/,
);
export const superuser = bySql(
  "a role has become a superuser",
  `do $$ begin execute format('create role %I superuser login', 'it''s ' || txid_current()); end $$`,
  /^FAIL access: primary: superusers/,
);
export const readOnlyDatabase = bySql(
  "the database is read-only",
  "alter database app set default_transaction_read_only = on",
  /^FAIL closed: primary: the database app is read-only/,
);
export const alterSystem = byScript(
  "a parameter is overridden",
  "primary",
  `psql -c "alter system set work_mem = '9MB'" -c 'select pg_reload_conf()'`,
  /^FAIL parameters: primary: set by ALTER SYSTEM: work_mem/,
);

export const damagedFile: Fault = {
  title: "a configuration file is damaged while its container runs",
  async inflict({ cluster }) {
    const { Image } = (await cluster.container("proxy").inspect())!;
    await cluster.paste(
      `docker run --rm -v ${cluster.plan.configVolume}:/config --entrypoint sh ${Image} -c ': > /config/haproxy.cfg'`,
    );
  },
  cause: /^FAIL files: .*damaged or missing: haproxy.cfg/,
};

const etcd = `curl -sf --cacert ${paths.ca} --cert ${paths.certificate} https://localhost:2379/v3/maintenance`;

/** The arbiter's main process would clear the alarm within seconds, so that process is suspended until the remedy has run. */
export const etcdAlarm: Fault = {
  title: "etcd has exceeded its quota",
  async inflict({ cluster }) {
    await cluster.container("arbiter").handle.kill({ signal: "STOP" });
    const script = `id=$(${etcd}/status -d '{}' | grep -oP 'member_id":"\\K\\d+')
      ${etcd}/alarm -d '{"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": "'$id'"}'
      { while ${etcd}/status -d '{}' | grep NOSPACE; do sleep 0.5; done; kill -CONT 1; } &> /dev/null &`;
    await cluster.shell("arbiter", script);
  },
  cause: /^FAIL arbiter: .*NOSPACE/,
};
