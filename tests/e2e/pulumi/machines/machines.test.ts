import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { parse } from "yaml";
import { engineAt } from "../../../../src/docker/engine.ts";
import { surveyMachines } from "../../../../src/operations/machines/survey.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";
import { projectDir } from "../../../../src/util/project.ts";
import { environmentOfCopy } from "../../../support/environment.ts";
import { Folder } from "../../../support/folder.ts";
import { pack } from "../../../support/pack.ts";
import { secretKey, startMinio } from "../../../support/s3Server.ts";
import { startCloud } from "./cloud.ts";

/**
 * examples/hetzner on simulated servers. Its commands have no Docker Engine, no known_hosts, and no route to the servers' network
 * except by ssh. The tests build on each other.
 */
const resources = new AsyncDisposableStack();
const folder = resources.use(new Folder());
const { name } = folder;
let cloud: Awaited<ReturnType<typeof startCloud>>;

const { PULUMI_HOME } = environmentOfCopy();
const inProgram = (script: string) =>
  `cd app; export PULUMI_HOME=${PULUMI_HOME} DOCKER_HOST=unix:///nonexistent; . ../env; exec 2>&1; ${script}`;
const run = (script: string) => folder.shell(inProgram(script));
const refusal = (script: string) => folder.refusal(inProgram(script));
const up = "pulumi up --yes --skip-preview";
const command = (verb: string, options = "") => `npx postgres-cluster ${verb} --stack ${name}-db ${options}`;
const sql = async (statement: string) =>
  (await run(command("psql", `-- -Atqc '${statement}'`))).trim().split("\n").at(-1);
const edit = (from: string, to: string) => folder.edit("app/index.ts", [from, to]);
const set = (hosts: string, key: string, value: string) =>
  run(`sed -i -E '/^  [${hosts}]: /s/${key}: "[^"]*"/${key}: "${value}"/' index.ts`);
const setImage = (hosts: string, image: string) => set(hosts, "image", image);
const secret = "203.0.113.77";

beforeAll(async () => {
  const tarball = await pack(folder.path);
  await folder.shell(`mkdir app; cd app; export PULUMI_HOME=${PULUMI_HOME}
    (eval "$(npm run -s --prefix ${projectDir} env)"; pulumi new ${projectDir}/examples/hetzner --generate-only --yes)
    npm install --no-audit ${tarball}; npx postgres-cluster env > ../env`);
  cloud = await startCloud(resources, join(folder.path, "cloud.sock"));
});
afterAll(() => resources.disposeAsync());

test("the example has the types of @pulumi/hcloud, and runs under Pulumi's mocks", async () => {
  await run(`${projectDir}/node_modules/.bin/tsc --noEmit --strict --skipLibCheck --module nodenext index.ts`);
  folder.write({
    "app/mocked.mjs": `import { runtime } from "@pulumi/pulumi";
      function newResource({ type, name, inputs }) {
        if (type.endsWith("PostgresCluster")) console.log("registered", inputs.mode);
        const ip = "10.92.0." + name.charCodeAt(0);
        return { id: "1", state: { ...inputs, ip, ipv4Address: ip, publicKeyOpenssh: "ssh-ed25519 AAAAx", result: "mocked" } };
      }
      await runtime.setMocks({ newResource, call: () => ({}) }, "app", "dev");
      runtime.setConfig("app:sshKey", "any");
      (await import("./index.ts")).connectionString.apply(console.log);`,
  });
  expect(await run("node mocked.mjs")).toMatch(/registered quorum.*app:mocked@10.92.0.97:5440,10.92.0.98/s);
});

test("the first preview lists every resource; one `up` creates them; the next preview is clean", async () => {
  cpSync(join(import.meta.dirname, "hcloud.ts"), join(folder.path, "app/hcloud.ts"));
  edit("@pulumi/hcloud", "./hcloud.ts");
  edit("root@", "deploy@");
  // Only the post-deploy hook writes that file.
  const dependent = `new local.Command("app", { create: "test -e .postgres-cluster/${name}-db/ca.crt" }, { dependsOn: db });`;
  edit("export const", `import { local } from "@pulumi/command";\n${dependent}\nexport const`);
  edit("subnet.ipRange]", `subnet.ipRange, pulumi.secret("${secret}")]`);
  await run(`npm uninstall --no-audit @pulumi/hcloud; pulumi stack init ${name}; pulumi config set sshKey any`);
  const preview = await run("pulumi preview --diff");
  expect(preview).toMatch(/Not known yet: hosts\[0\].address.*These checks wait/s);
  const update = await run(up);
  expect(update).toContain("replication works");
  expect(update).toContain(`${/(\d+) to create/.exec(preview)![1]} created`);
  expect(preview + update + (await run("pulumi stack export"))).not.toMatch(
    new RegExp(`${secret}|192\\.0\\.2\\.|unknown-\\d`),
  );
  await run("pulumi preview --expect-no-changes");
  await sql("create table t as select 42");
});

test("a machine that is not ready postpones a preview's checks, and ends an update with the cause", async () => {
  vi.stubEnv("POSTGRES_CLUSTER_BOOT_TIMEOUT", "2");
  const { config } = parse(await run(`cat .postgres-cluster/${name}-db/declared.yaml`));
  const [{ docker, hostKey }, other] = config["postgres-cluster:hosts"];
  const say = vi.fn();
  const survey = (host: object, onUnreachable: "wait" | "postpone" = "wait") => {
    const config = {
      mode: "async",
      hosts: [{ name: "a", site: "x", address: "10.92.0.9", ...host }],
      nodes: [{ name: "pg", host: "a" }],
    };
    const plan = planCluster(validateSpec({ stack: name, config, secure: [] }));
    return surveyMachines(plan, { resources: [], prefix: "", unknown: [], onUnreachable, say });
  };
  await expect(survey({ docker })).rejects.toThrow("Set its `hostKey`");
  await expect(survey({ docker, hostKey: other.hostKey })).rejects.toThrow("within 2 s: it presents another key");
  await expect(survey({ docker: `${docker}/run/none.sock`, hostKey })).rejects.toThrow("Docker is not running");
  await expect(survey({ docker, hostKey })).rejects.toThrow("no network interface has its `address`, 10.92.0.9");
  expect(say).toHaveBeenCalledWith(expect.stringContaining("Waiting for host a"));
  expect(await survey({ docker: `${docker}:23` }, "postpone")).toMatchObject([{ generation: undefined }]);
});

test("a preview refuses to resize all machines, or the one with the only backups", async () => {
  await set("abc", "serverType", "cpx32");
  expect(await refusal("pulumi preview")).toContain("would replace the machines of all nodes (a, b, c)");
  await set("ab", "serverType", "cpx22");
  expect(await refusal("pulumi preview")).toContain("has the only backups");
  await set("c", "serverType", "cpx22");
});

/** Stops the containers that match on each host, in that order, asks for a new machine for `host`, and undoes both. Returns the refusal. */
async function refusalWhileStopped(host: string, namesByHost: Record<string, RegExp>): Promise<string> {
  const { config } = parse(await run(`cat .postgres-cluster/${name}-db/declared.yaml`));
  const stopped = [];
  for (const [hostName, names] of Object.entries(namesByHost)) {
    const { address } = config["postgres-cluster:hosts"].find((each: { name: string }) => each.name === hostName);
    const engine = engineAt(cloud.hosts.docker(Number(address.split(".")[3])));
    const matching = (await engine.listContainers()).filter(({ Names }) => names.test(Names[0]!));
    const containers = matching.map(({ Id }) => engine.getContainer(Id));
    for (const container of containers) await container.stop({ t: 0 });
    stopped.push(...containers);
  }
  await setImage(host, "next");
  const output = await refusal("pulumi preview");
  await setImage(host, "debian-13");
  for (const container of stopped) await container.start();
  await expect.poll(() => run(`${command("status")} || true`), { timeout: 120_000 }).toContain("(quorum): healthy");
  return output;
}

test("a machine that only this checkout cannot reach does not count as lost, even if its etcd is down too", async () => {
  for (const names of [/sshd/, /sshd|arbiter/])
    expect(await refusalWhileStopped("b", { b: names })).toContain("Host b may still be in service");
});

test("a machine that is down is not replaced if it has the only backups", async () => {
  expect(await refusalWhileStopped("c", { c: /./ })).toContain("has the only backups");
});

test("a machine that is down is not replaced while no primary responds", async () => {
  const output = await refusalWhileStopped("a", { b: /-pg-/, c: /-pg-/, a: /./ });
  expect(output).toContain("may have the only copy of the newest commits");
});

test("the primary's machine is replaced, and the backups move to a bucket from outputs", async () => {
  const minio = await startMinio(resources, cloud.hosts);
  const s3 = Object.entries(await minio.createBucket("backups")).map(
    ([key, value]) => `${key}: pulumi.${key === "endpoint" ? "secret" : "output"}(${JSON.stringify(value)})`,
  );
  edit("  hosts,", `  hosts, backups: { s3: { ${s3} } }, s3SecretKey: "${secretKey}",`);
  await setImage("a", "next");
  const preview = await run("pulumi preview");
  expect(preview).toContain("Host a gets a new machine");
  expect(preview + (await run(`${up}; pulumi stack export`))).not.toContain(cloud.hosts.address(250));
  expect(await sql("table t")).toBe("42");
  expect(cloud.leftovers).toEqual([[]]);
});

test("a machine that is deleted before its replacement is released first, and its successor may have its address", async () => {
  edit("ignoreChanges:", "deleteBeforeReplace: true, ignoreChanges:");
  await setImage("a", "last");
  expect(await run(up)).toContain("replication works");
  expect(cloud.leftovers).toEqual([[], []]);
  await run("pulumi preview --expect-no-changes");
});

test("a machine that is lost is replaced", async () => {
  const { config } = parse(await run(`cat .postgres-cluster/${name}-db/declared.yaml`));
  cloud.lose(Number(config["postgres-cluster:hosts"][2].address.split(".")[3]));
  await setImage("c", "next");
  expect(await run("pulumi up --yes")).toContain("replication works");
});

test("commands find the cluster, also in a checkout that has not deployed it", async () => {
  expect(await run(command("drain", "--host b"))).toContain("Host b is drained");
  expect(await run(`rm -r .postgres-cluster/${name}-db; ${command("status")}`)).toContain("Note drain: b");
});

test("`destroy` removes the cluster before the machines, although one of them is gone", async () => {
  cloud.lose([...cloud.servers.keys()][0]!);
  expect(await run("pulumi destroy --yes --skip-preview")).toContain("the machine does not answer");
  expect([cloud.servers.size, cloud.leftovers.flat()]).toEqual([0, []]);
});
