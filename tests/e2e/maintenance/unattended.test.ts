import { X509Certificate } from "node:crypto";
import { createSocket } from "node:dgram";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { paths } from "../../../src/model/paths.ts";
import type { DrillResult } from "../../../src/operations/drill/drill.ts";
import { freePorts, TestCluster } from "../../support/cluster.ts";
import { scriptOf, stepsOf } from "../../support/documented.ts";
import { two } from "../../support/nodes.ts";
import { installStandIns } from "../../support/standIns.ts";

/** A cluster whose last `up` was five years ago, on a laptop that is lost. The tests build on each other. */
let cluster: TestCluster;
const fiveYears = 1827 * 86_400;
const passphrase = "correct horse";

beforeAll(async () => {
  cluster = await TestCluster.create({ mode: "async", ...two, roles: [{ name: "migration", access: "replicate" }] });
  await cluster.setSecret("backupPassphrase", passphrase);
  const home = await installStandIns(join(cluster.directory, ".pulumi-stand-ins"));
  const preload = join(import.meta.dirname, "../../support/clockOfPlugins.mjs");
  cluster.before = ["env", `PULUMI_HOME=${home}`, `CLOCK_OF_PLUGINS=${-fiveYears}`, `NODE_OPTIONS=--import=${preload}`];
  await cluster.start();
  cluster.before = [];
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const readCertificate = async () => new X509Certificate(await cluster.shell("pg-1", `cat ${paths.certificate}`));
const readStarts = () =>
  Promise.all(
    cluster.plan.containers.map(async ({ name }) => (await cluster.container(name).inspect())!.State.StartedAt),
  );

test("with certificates that are five years old, the cluster serves and fails over; `up` renews them", async () => {
  expect((await readCertificate()).validFromDate.getTime()).toBeLessThan(Date.now() - 1000 * fiveYears);
  // In mode async, a killed primary may take its last commits with it, for which `drill` exits with 1.
  const { account, wholeAt }: DrillResult = JSON.parse((await cluster.try("drill", "--json")).stdout);
  expect([account.leaders.length, account.secondPrimary, wholeAt]).toEqual([2, [], expect.any(Number)]);
  await cluster.run("verify");
  await cluster.up();
  expect((await readCertificate()).validToDate.getTime()).toBeGreaterThan(Date.now() + 1900 * fiveYears);
});

/** Exchanges the state, the passphrase and the stack file with those of the other administrator. */
const changeAdministrator = () =>
  cluster.paste(
    "mkdir -p other && mkdir next && mv .pulumi-state .postgres-cluster next && cp -a configs next && cp -a other/. . && rm -r other && mv next other",
  );

test("after plain `pulumi up`, the command that `up` prints adopts the cluster without a restart or a change", async () => {
  cluster.configure({ rotation: { passwords: 2 } });
  await cluster.pulumi("up", "--yes", "--skip-preview");
  const readCa = () => readFileSync(join(cluster.directory, ".postgres-cluster", cluster.name, "ca.crt"), "utf8");
  const before = [await cluster.connectionString(), readCa(), await readStarts()];
  await changeAdministrator();
  await cluster.paste(/its CA: (.*)/.exec((await cluster.try("up", "--yes")).stderr)![1]!);
  expect([await cluster.connectionString(), readCa(), await readStarts()]).toEqual(before);
  expect(await cluster.pulumi("config", "get", "backupPassphrase")).toBe(`${passphrase}\n`);
  await cluster.pulumi("preview", "--expect-no-changes");
  // grep exits with 1 if it has read every file and found nothing, and with 2 after an error.
  const search = (pattern: string) =>
    cluster.paste(`grep -rlE '${pattern}' .pulumi-state .postgres-cluster configs || [ $? = 1 ]`);
  expect(await search("BEGIN CERTIFICATE")).toMatch(/\.pulumi-state\/.*\.postgres-cluster\//s);
  expect(await search(`BEGIN (EC )?PRIVATE KEY|${passphrase}`)).toBe("");
});

test("the first checkout cannot undo the second one's edit unnoticed", async () => {
  cluster.configure({ parameters: { work_mem: "8MB" } });
  await cluster.up();
  await changeAdministrator();
  for (const verb of ["up", "destroy"])
    expect((await cluster.try(verb, "--yes")).stderr).toContain("Another checkout has adopted");
  await expect(cluster.pulumi("up", "--yes")).rejects.toThrow("Another checkout has adopted");
  expect((await cluster.run("adopt")).stderr).toMatch(/differs from what was last deployed.*work_mem/s);
});

test("`logging` is tried first, and `logs` works with another driver", async () => {
  const before = await readStarts();
  cluster.configure({ logging: { driver: "syslog", options: { "syslog-adress": "udp://127.0.0.1:9" } } });
  expect((await cluster.try("up", "--yes")).stderr).toContain("unknown log opt 'syslog-adress'");
  expect(await readStarts()).toEqual(before);
  await using server = createSocket("udp4");
  const [port, received] = [await freePorts(), new Set<string>()];
  server.bind(port, "127.0.0.1").on("message", (line) => received.add(`${line}`));
  cluster.configure({
    logging: { driver: "syslog", options: { "syslog-address": `udp://127.0.0.1:${port}`, tag: "{{.Name}}" } },
  });
  await cluster.up();
  expect([...received].join()).toMatch(/-pg-2.*database system is ready/);
  expect((await cluster.run("logs", "pg-2")).stdout).toContain("database system is ready");
});

test("the manual's commands move all data to another server", async () => {
  const [server, port] = [`${cluster.name}-new`, await freePorts()];
  const { Image } = (await cluster.container("pg-1").inspect())!;
  const ca = join(cluster.directory, ".postgres-cluster", cluster.name, "ca.crt");
  const setUp = `docker run -d --name ${server} --network host -v ${ca}:${ca} ${Image} sleep infinity
    docker exec ${server} sh -c 'initdb -N /tmp/data && pg_ctl start -D /tmp/data -l /tmp/log -o "-p ${port}" && createuser -p ${port} app'
    psql() { docker exec -i ${server} psql "$@"; }; pg_dump() { docker exec -i ${server} pg_dump "$@"; }; NEW=port=${port}\n`;
  const write = (sql: string) => ({
    commands: `npm run psql -- --stack quorum -- -c "${sql}"\n`,
    output: [],
    exitCode: 0,
  });
  const [copy, ...rest] = stepsOf(readFileSync("docs/how-to/migrate-away.md", "utf8"));
  const steps = [
    write("create table t (id serial primary key); create unlogged table u as select 7; insert into t default values"),
    copy!,
    write("insert into t default values; select lo_from_bytea(4242, 'x')"),
    ...rest,
  ];
  const check = `psql $NEW -Atc "select count(*), nextval('t_id_seq'), (table u), length(lo_get(4242)) from t"`;
  expect(await cluster.paste(`${setUp}${scriptOf(steps).replaceAll("quorum", cluster.name)}\n${check}`)).toContain(
    "2|3|7|1",
  );
});
