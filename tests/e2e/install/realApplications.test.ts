import { cpSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { buildImage } from "../../../src/docker/buildImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { JobContainer } from "../../../src/docker/job.ts";
import { projectDir } from "../../../src/util/project.ts";
import { freePorts } from "../../support/cluster.ts";
import { Folder } from "../../support/folder.ts";
import { pack } from "../../support/pack.ts";

/** Two unmodified applications from Debian: Miniflux (Go) as in examples/miniflux, and MediaWiki (PHP) through the pooler. */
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
  const forWiki = `databases: [{ name: "wiki" }], pooling: { port: ${await freePorts()}, sessionRoles: ["wiki"] }`;
  folder.edit("index.ts", ["8470", `${port}`], ["port: 5470", `port: ${await freePorts()}, ${forWiki}`]);
  const [, commands] = /```sh\n(.*?)```/s.exec(readFileSync(join(folder.path, "README.md"), "utf8"))!;
  const password = (await folder.shell(commands!.replace("demo", folder.name))).trim().split("\n").at(-1);
  const url = `http://127.0.0.1:${port}/v1/categories`;
  const headers = { authorization: `Basic ${btoa(`admin:${password}`)}` };
  return {
    create: (title) => request(url, { method: "POST", headers, body: JSON.stringify({ title }) }),
    list: () => request(url, { headers }),
  };
}

async function startMediaWiki(): Promise<Application> {
  const image = "postgres-cluster-mediawiki";
  await buildImage(
    engineAt(),
    { name: image, build: { context: join(projectDir, "tests/support/mediawiki") } },
    () => {},
  );
  const job = resources.use(
    await JobContainer.start({ stack: folder.name, purpose: "wiki", image, network: "host", chown: true }),
  );
  const { port, password } = new URL(await command("url --pooled --role wiki"));
  const address = `127.0.0.1:${await freePorts()}`;
  const script = `cd /var/lib/mediawiki; export MW_INSTALL_PATH=$PWD
    php maintenance/run.php install --confpath /etc/mediawiki --server http://${address} --scriptpath "" --pass "admin-$0" \
      --dbtype postgres --dbssl --dbserver 127.0.0.1 --dbport ${port} --dbname wiki --dbuser wiki --dbpass "$0" Test admin >&2
    echo '$wgRateLimits = []; $wgGroupPermissions["*"]["noratelimit"] = true;' >> /etc/mediawiki/LocalSettings.php
    php maintenance/run.php update --quick >&2
    php -d opcache.enable_cli=1 -S ${address} &> /tmp/php.log &`;
  await job.container.run(["bash", "-ec", script, password]);
  const api = `http://${address}/api.php?format=json`;
  return {
    async create(title) {
      const body = new URLSearchParams({ action: "edit", title, text: title, token: "+\\" });
      expect(await request(api, { method: "POST", body })).toMatchObject({ edit: { result: "Success" } });
    },
    list: async () =>
      (await request<{ query: { allpages: [] } }>(`${api}&action=query&list=allpages&aplimit=max`)).query.allpages,
  };
}

beforeAll(async () => {
  applications = [await startExample(), await startMediaWiki()];
});
afterAll(() => resources.disposeAsync());

test("both applications have migrated their databases, and serve their initial content", async () => {
  for (const each of applications) await expect.poll(() => each.list(), { timeout: 60_000 }).toHaveLength(1);
});

let count = 0;

test.each(["switchover", "drill --rate 20"])(
  "both applications serve requests through `%s`, and lose no write",
  async (fault) => {
    let isOver = false;
    const users = applications.map(async (application) => {
      const [acknowledged, errors]: [string[], unknown[]] = [[], []];
      const create = async () => {
        const title = `Item${count++}`;
        await application.create(title);
        acknowledged.push(title);
      };
      while (!isOver) await create().catch((error) => errors.push(error));
      await create();
      expect((await application.list()).map(({ title }) => title)).toEqual(expect.arrayContaining(acknowledged));
      // Only a request on a connection to the former primary may fail.
      expect(errors.length, String(errors)).toBeLessThanOrEqual(3);
    });
    const done = command(fault).finally(() => {
      isOver = true;
    });
    await Promise.all([done, ...users]);
  },
);
