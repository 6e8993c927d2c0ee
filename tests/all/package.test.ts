import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { until } from "../../src/place/until.ts";
import { projectDir } from "../../src/toolchain/project.ts";
import { freePorts } from "../integration/support/cluster.ts";

/** The npm package, outside of the checkout, as its users have it. */

const packed = mkdtempSync(join(tmpdir(), "postgres-cluster-packed-"));
let tarball: string;
beforeAll(async () => {
  await promisify(execFile)("npm", ["pack", "--pack-destination", packed], { cwd: projectDir });
  tarball = join(packed, readdirSync(packed)[0]!);
});
afterAll(() => rmSync(packed, { recursive: true }));

/** An empty folder, and a name with which everything begins that is made from there. */
class Folder implements AsyncDisposable {
  readonly name = `itp${Math.random().toString(36).slice(2, 8)}`;
  readonly path = mkdtempSync(join(tmpdir(), `postgres-cluster-${this.name}-`));
  private readonly reaper = spawn(
    process.execPath,
    [join(import.meta.dirname, "../integration/support/reaper.ts"), this.name, this.path],
    { detached: true, stdio: ["pipe", "ignore", "inherit"] },
  );

  /** In a shell of somebody who knows nothing of this checkout. */
  async shell(script: string): Promise<string> {
    const PATH = process.env.PATH!.split(":").filter((folder) => !folder.startsWith(projectDir));
    const { HOME, DOCKER_HOST } = process.env;
    const env = { HOME, ...(DOCKER_HOST && { DOCKER_HOST }), PATH: PATH.join(":") };
    const options = { cwd: this.path, env, maxBuffer: 2 ** 26 };
    try {
      return (await promisify(execFile)("bash", ["-ec", script], options)).stdout;
    } catch (error) {
      const { message, stdout, stderr } = error as Error & { stdout: string; stderr: string };
      throw new Error(`${message}\n${stdout}\n${stderr}`);
    }
  }

  edit(file: string, ...changes: readonly (readonly [from: string, to: string])[]): void {
    const path = join(this.path, file);
    let text = readFileSync(path, "utf8");
    for (const [from, to] of changes) {
      expect(text).toContain(from);
      text = text.replaceAll(from, to);
    }
    writeFileSync(path, text);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.reaper.stdin.end();
    const [code] = await once(this.reaper, "exit");
    if (code !== 0) throw new Error(`something of ${this.name} is left behind`);
  }
}

test("two commands lead from an empty folder to a verified cluster, and plain pulumi works there", async () => {
  await using folder = new Folder();
  const { name } = folder;
  await folder.shell(`npx --yes --package='${tarball}' postgres-cluster init --stack ${name}`);
  folder.edit(`configs/Pulumi.${name}.yaml`, ["5442", String(await freePorts())]);
  expect(await folder.shell(`npx postgres-cluster up --stack ${name}`)).toContain("replication works");
  expect(await folder.shell(`npx postgres-cluster preview --stack ${name}`)).toContain("nothing changes");
  const plain = `eval "$(npx postgres-cluster env --stack ${name})"; pulumi up --yes --skip-preview --stack ${name}`;
  expect(await folder.shell(plain)).toMatch(/\d+ unchanged/);
  expect(await folder.shell(`npx postgres-cluster init --stack ${name} 2>&1`)).toContain("kept index.ts");
});

test("installed from git, it is compiled, and needs no folder of its own", async () => {
  await using folder = new Folder();
  const { name } = folder;
  await folder.shell(`npm init --yes; npm install --no-audit 'git+file://${projectDir}'`);
  expect(await folder.shell("npx postgres-cluster --help")).toContain("npx postgres-cluster VERB");
  for (const type of ["commonjs", "module"]) {
    // An application, which is no module, or has an index.ts of its own.
    await folder.shell(
      `rm -f Pulumi.yaml; npm pkg set type=${type}; echo 'throw "ran the shop"' > index.ts; printf dist > .gitignore`,
    );
    await folder.shell(`npx postgres-cluster init --stack ${name}`);
    expect(await folder.shell("cat .gitignore")).toMatch(/^dist\n.*^\.postgres-cluster$/ms);
    const preview = `eval "$(npx postgres-cluster env --stack ${name})"; pulumi preview --stack ${name}`;
    expect(await folder.shell(preview)).toMatch(/\d+ to create/);
  }
  await folder.shell("git init -q; git add configs; git -c user.name=a -c user.email=a@example.com commit -qm first");
  folder.edit(`configs/Pulumi.${name}.yaml`, ["max_connections: 200", "max_connections: 300"]);
  expect(await folder.shell("npx postgres-cluster preview --against HEAD")).toContain("max_connections = 300");
});

test("a program of one's own: two clusters in a stack, and a container that uses one", async () => {
  await using folder = new Folder();
  const { name } = folder;
  cpSync(join(projectDir, "examples/shop"), folder.path, { recursive: true });
  const [first, second] = [await freePorts(), await freePorts()];
  folder.edit("index.ts", ["5460", String(first)], ["5462", String(second)]);
  folder.edit("package.json", ['"*"', JSON.stringify(`file:${tarball}`)]);
  await folder.shell("npm install --no-audit");
  const pulumi = (command: string) => folder.shell(`eval "$(npx postgres-cluster env)"; pulumi ${command}`);
  await pulumi(`stack init ${name}`);
  expect(await pulumi(`up --yes --skip-preview --stack ${name}`)).toContain("replication works");
  // As in a fresh checkout.
  const caFile = `.postgres-cluster/${name}-orders/ca.crt`;
  const trusted = await folder.shell(`cat ${caFile}; rm ${caFile}`);
  expect(await pulumi(`preview --stack ${name}`)).toMatch(/\d+ unchanged/);
  expect(await folder.shell(`cat ${caFile}`)).toBe(trusted);

  // One of them gets another parent.
  const parent = 'const parent = new pulumi.ComponentResource("my:index:Shop", "shop");\n';
  folder.edit(
    "index.ts",
    ["const orders =", `${parent}const orders =`],
    ['parameters: { work_mem: "8MB" },\n}', 'parameters: { work_mem: "8MB" },\n}, { parent }'],
  );
  const refusal = await pulumi(`preview --stack ${name}`).catch(({ message }) => message);
  const [alias] = /aliases: \["urn:.*"\]/.exec(refusal) ?? [refusal];
  folder.edit("index.ts", ["{ parent }", `{ parent, ${alias} }`]);
  expect(await pulumi(`preview --stack ${name}`)).toMatch(/1 to create\n.*\d+ unchanged/s);

  const count = `docker exec ${name}-orders-pg-1 psql -XAtc 'select count(*) from visits' app`;
  await until(async () => Number(await folder.shell(count)) > 1 || undefined, {
    timeout: 60_000,
    interval: 500,
    onTimeout: () => new Error("the web application writes nothing"),
  });
  // Commands know the clusters by their names, without a stack file.
  expect(await folder.shell(`npx postgres-cluster status --stack ${name}-orders`)).toContain("healthy");
  expect(await folder.shell(`npx postgres-cluster verify --stack ${name}-sessions`)).toContain("replication works");
  await expect(folder.shell(`npx postgres-cluster status --stack ${name}-none`)).rejects.toThrow(/no stack/);
});
