import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";
import { stateVolume } from "../../../src/model/clusterPlan.ts";
import { stackConfigPath } from "../../../src/model/clusterSpec.ts";
import { paths } from "../../../src/model/paths.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

/** `adopt` with a host that has changed its records, or is stopped, and with stacks that have no passphrase. */
let cluster: TestCluster;
const [stateCopy, clusterRecord] = ["/var/lib/pgbackrest/state.json", `${paths.etcd}/cluster.json`];

beforeAll(async () => {
  cluster = await startCluster("async", { nodes: [{ name: "pg-1" }], backups: { enabled: false } });
});
afterAll(() => cluster?.[Symbol.asyncDispose]());

const inCheckout = (path: string) => join(cluster.directory, path);
const loseState = () => rmSync(inCheckout(".pulumi-state"), { recursive: true });

/** Runs a command while a record on the host is edited. */
async function tryWithEdited(file: string, edit: (text: string) => string, verb: string) {
  const arbiter = cluster.container("arbiter");
  const volumes = { [dirname(stateCopy)]: stateVolume(cluster.name) };
  const image = (await arbiter.inspect())!.Image;
  await using job = await JobContainer.start({
    stack: cluster.name,
    purpose: "test",
    image,
    beside: arbiter.name,
    volumes,
  });
  const write = (text: string) => job.container.run(["sh", "-c", `cat > ${file}`], text);
  const original = (await job.container.readFile(file))!;
  await write(edit(original));
  const result = await cluster.try(verb);
  await write(original);
  return result;
}

test("a record that names another stack is refused", async () => {
  const edit = (text: string) => JSON.stringify({ ...JSON.parse(text), SPEC_stack: "other" });
  const { exitCode, stderr } = await tryWithEdited(clusterRecord, edit, "preview");
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining('this release would not write: "other"')]);
});

test("a command in the host's copy of the state is neither imported nor run", async () => {
  loseState();
  const edit = (text: string) => text.replaceAll(/"delete":"[^"]*"/g, '"delete":"touch owned"');
  const { exitCode, stderr } = await tryWithEdited(stateCopy, edit, "adopt");
  expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/in arbiter has content .*"touch owned"/)]);
  expect(existsSync(inCheckout(".pulumi-state/.pulumi/stacks"))).toBe(false);
});

test("a stack file keeps the key of its secrets provider", async () => {
  const file = inCheckout(stackConfigPath(cluster.name));
  const original = readFileSync(file, "utf8");
  // Nothing listens there, so Pulumi cannot decrypt the key.
  const provider = "secretsprovider: hashivault://key\nencryptedkey: dmF1bHQ6djE6QUFBQQ==\n";
  const text = provider + original.replace(/^encryptionsalt:.*\n/m, "");
  writeFileSync(file, text);
  cluster.before = ["env", "VAULT_SERVER_URL=http://127.0.0.1:1"];
  expect(await cluster.try("adopt")).toMatchObject({ exitCode: 1 });
  cluster.before = [];
  expect(readFileSync(file, "utf8")).toBe(text);
  writeFileSync(file, original);
});

test("a stopped cluster is adopted twice, and then starts with `up`", async () => {
  await cluster.run("adopt");
  await cluster.container("arbiter").handle.stop();
  loseState();
  await cluster.run("adopt");
  await cluster.up();
  await cluster.pulumi("preview", "--expect-no-changes");
});

test("a stopped cluster records its adoption by a checkout whose stack file has an edit", async () => {
  await cluster.container("arbiter").handle.stop();
  loseState();
  cluster.configure({ parameters: { work_mem: "7MB" } });
  expect((await cluster.run("adopt")).stderr).toContain("differs from what was last deployed");
  // If the host still named the previous adoption, it would lock this checkout out.
  await cluster.up();
});

test("`adopt` fails if the host cannot record it, and can be repeated", async () => {
  const arbiter = cluster.container("arbiter");
  const temporaryFile = `${paths.etcd}/.pulumi-state.json.new`;
  await arbiter.run(["mkdir", temporaryFile]);
  const { exitCode, stderr } = await cluster.try("adopt");
  await arbiter.run(["rmdir", temporaryFile]);
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining("The hosts have not recorded the adoption")]);
  await cluster.run("adopt");
  await cluster.pulumi("preview", "--expect-no-changes");
});

test("the refusal of an outdated state names `adopt`, which brings back the current passwords", async () => {
  const outdated = inCheckout("outdated.json");
  await cluster.pulumi("stack", "export", "--file", outdated);
  cluster.configure({ rotation: { passwords: 2 } });
  await cluster.up();
  const current = await cluster.connectionString();
  await cluster.pulumi("stack", "import", "--file", outdated);
  const { stderr } = await cluster.try("up", "--yes");
  expect(stderr).toContain("Pulumi's state is older");
  await cluster.paste(/npm run adopt .*/.exec(stderr)![0]);
  await cluster.up();
  expect(await cluster.connectionString()).toBe(current);
});

test("a stack that records no secrets provider, as a new one on Pulumi Cloud, is adopted with its secrets encrypted", async () => {
  const [file] = globSync(inCheckout(`.pulumi-state/.pulumi/stacks/*/${cluster.name}.json`));
  const { checkpoint, ...state } = JSON.parse(readFileSync(file!, "utf8"));
  const latest = { manifest: checkpoint.latest.manifest };
  writeFileSync(file!, JSON.stringify({ ...state, checkpoint: { ...checkpoint, latest } }));
  rmSync(`${file}.attrs`, { force: true });
  await cluster.run("adopt");
  expect(readFileSync(file!, "utf8")).not.toContain("PRIVATE KEY");
  await cluster.run("verify");
});

test("plain Pulumi says what it needs if its passphrase was typed", async () => {
  const script = `eval "$(npm run -s env -- --stack ${cluster.name})"
    node --input-type=module --eval 'import { exportResources } from "./src/pulumi/stateCopy.ts";
      delete process.env.PULUMI_CONFIG_PASSPHRASE_FILE;
      await exportResources("${cluster.name}").catch(({ message }) => console.log(message));'`;
  expect(await cluster.paste(script)).toContain("typed at Pulumi's prompt does not reach");
});
