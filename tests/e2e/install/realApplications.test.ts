import { cpSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { hashSync } from "bcryptjs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { buildImage } from "../../../src/docker/buildImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { JobContainer } from "../../../src/docker/job.ts";
import { projectDir } from "../../../src/util/project.ts";
import { freePorts } from "../../support/cluster.ts";
import { Folder } from "../../support/folder.ts";
import { pack } from "../../support/pack.ts";
import { query } from "../../support/query.ts";

/** Two unmodified applications from Debian: Miniflux (Go) as in examples/miniflux, and PowerDNS (C++) through the pooler. */
interface Application {
  /** Rejects unless the application has acknowledged the write. */
  create(title: string): Promise<void>;
  list(): Promise<readonly { readonly title: string }[]>;
}

const resources = new AsyncDisposableStack();
const folder = resources.use(new Folder());
const command = (line: string) => folder.shell(`npx postgres-cluster ${line} --stack ${folder.name}-db`);
let applications: readonly Application[];

async function request<T>(url: string, options: RequestInit = {}): Promise<T> {
  const response = await fetch(url, { ...options, signal: AbortSignal.timeout(60_000) });
  if (!response.ok) throw new Error(`${response.status}: ${await response.text()}`);
  return (await response.json()) as T;
}

async function startExample(): Promise<Application> {
  cpSync(join(projectDir, "examples/miniflux"), folder.path, { recursive: true });
  const [tarball, port] = [await pack(folder.path), await freePorts()];
  folder.edit("package.json", [`../../${basename(tarball)}`, tarball]);
  const forDns = `databases: [{ name: "dns" }], pooling: { port: ${await freePorts()} }, copies: { rules: "app.yaml" }`;
  folder.edit("index.ts", ["8470", `${port}`], ["port: 5470", `port: ${await freePorts()}, ${forDns}`]);
  const [, commands] = /```sh\n(.*?)```/s.exec(readFileSync(join(folder.path, "README.md"), "utf8"))!;
  const password = (await folder.shell(commands!.replace("demo", folder.name))).trim().split("\n").at(-1);
  const url = `http://127.0.0.1:${port}/v1/categories`;
  const headers = { authorization: `Basic ${btoa(`admin:${password}`)}` };
  return {
    create: (title) => request(url, { method: "POST", headers, body: JSON.stringify({ title }) }),
    list: () => request(url, { headers }),
  };
}

/** `isNew`: the database has no schema yet. */
async function startPowerDns(connectionString: string, isNew: boolean): Promise<Application> {
  const image = "postgres-cluster-powerdns";
  await buildImage(
    engineAt(),
    { name: image, build: { context: join(projectDir, "tests/support/powerdns") } },
    () => {},
  );
  const job = resources.use(await JobContainer.start({ stack: folder.name, purpose: "dns", image, network: "host" }));
  const { port, password } = new URL(connectionString);
  const apiPort = await freePorts();
  const script = `export PGHOST=127.0.0.1 PGPORT=${port} PGUSER=dns PGDATABASE=dns PGPASSWORD=$0 PGSSLMODE=require
    ${isNew ? "psql -v ON_ERROR_STOP=1 -f /usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql" : ""}
    pdns_server --no-config --launch=gpgsql --socket-dir=/tmp --security-poll-suffix= --local-address=127.0.0.1:${apiPort + 1} \
      --api --api-key=test --webserver-port=${apiPort} &> /tmp/pdns.log &`;
  await job.container.run(["bash", "-ec", script, password]);
  const url = `http://127.0.0.1:${apiPort}/api/v1/servers/localhost/zones`;
  const headers = { "x-api-key": "test" };
  return {
    create: (title) =>
      request(url, { method: "POST", headers, body: JSON.stringify({ name: `${title}.test.`, kind: "Native" }) }),
    list: async () =>
      (await request<{ name: string }[]>(`${url}?dnssec=false`, { headers })).map(({ name }) => ({
        title: name.split(".")[0]!,
      })),
  };
}

beforeAll(async () => {
  applications = [await startExample(), await startPowerDns(await command("url --pooled --role dns"), true)];
});
afterAll(() => resources.disposeAsync());

test("both applications have their schemas, and serve requests", async () => {
  for (const each of applications) await expect.poll(() => each.list(), { timeout: 60_000 }).toBeInstanceOf(Array);
});

let count = 0;

test.each(["switchover", "drill --rate 20"])(
  "both applications serve requests through `%s`, and lose no write",
  async (fault) => {
    let isOver = false;
    const users = applications.map(async (application) => {
      const [acknowledged, errors]: [string[], unknown[]] = [[], []];
      const create = async () => {
        const title = `item${count++}`;
        await application.create(title);
        acknowledged.push(title);
      };
      while (!isOver) await create().catch((error) => errors.push(error));
      await create();
      expect((await application.list()).map(({ title }) => title)).toEqual(expect.arrayContaining(acknowledged));
      // Only a request on a connection to the old primary may fail.
      expect(errors.length, String(errors)).toBeLessThanOrEqual(3);
    });
    const done = command(fault).finally(() => {
      isOver = true;
    });
    await Promise.all([done, ...users]);
  },
);

/** Drafts the rules, edits them, and returns the connection string of a copy. */
async function copyWith(file: string, ...edits: readonly (readonly [string, string])[]): Promise<string> {
  await command("copy --rules");
  folder.edit(`configs/${file}`, ...edits);
  await command("copy --refresh");
  return (await command("copy staging")).trim();
}

test("Miniflux starts on its masked copy", async () => {
  const login = `username: { sql: "'user' || id" }`;
  const password = `password: { sql: "'${hashSync("developer").replaceAll("$", "$$$$")}'" }`;
  const url = await copyWith("app.yaml", ["username: hash\n  password: text", `${login}\n  ${password}`]);
  const port = await freePorts();
  const image = `miniflux:${folder.name}`;
  await using job = await JobContainer.start({ stack: folder.name, purpose: "miniflux", image, network: "host" });
  const script = `export DATABASE_URL=$0 RUN_MIGRATIONS=1 LISTEN_ADDR=127.0.0.1:${port}
    DISABLE_SCHEDULER_SERVICE=1 miniflux &> /tmp/miniflux.log &`;
  await job.container.run(["bash", "-ec", script, url.replace(/verify-full.*/, "require")]);
  const headers = { authorization: `Basic ${btoa("user1:developer")}` };
  const users = () => request<{ username: string }[]>(`http://127.0.0.1:${port}/v1/users`, { headers });
  await expect.poll(users, { timeout: 60_000 }).toMatchObject([{ username: "user1" }]);
  expect(await query(url, "select from categories where title ~ 'item'")).toEqual([]);
  expect((await query(url, "select from categories")).length).toBeGreaterThan(2);
  await command("copy staging --delete");
});

test("PowerDNS starts on its masked copy", async () => {
  folder.edit("index.ts", ['rules: "app.yaml"', 'rules: "dns.yaml", database: "dns"']);
  await folder.shell(`eval "$(npx postgres-cluster env)"; pulumi up --yes --skip-preview --stack ${folder.name}`);
  // Both columns must be lower case, and have the same mask for the records to belong to their zones.
  const names = ["scramble", "text"].map((mask) => [`  name: ${mask}`, "  name: hash"] as const);
  // The draft has no rule for the address in this table's primary key, and says so.
  const supermasters = ["supermasters:\n  nameserver: hash\n  account: text", "supermasters: empty"] as const;
  const url = await copyWith("dns.yaml", ...names, supermasters);
  const onCopy = await startPowerDns(url, false);
  await expect.poll(() => onCopy.list(), { timeout: 60_000 }).toHaveLength((await applications[1]!.list()).length);
  expect(JSON.stringify(await onCopy.list())).not.toContain("item");
  await onCopy.create("staging");
});
