import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { stringify } from "yaml";
import { renderMarkdown } from "../../src/plan/changes/review.ts";
import { reviewStacks } from "../../src/cli/revision.ts";

type Config = Readonly<Record<string, unknown>>;
/** A checkout's `configs/`: stack files as objects, without the project's prefix, and SQL as text. */
type Files = Readonly<Record<string, Config | string>>;

const nodes = [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }];
const quorum = { mode: "quorum", nodes };
const shop = (more: Config): Files => ({ "Pulumi.shop.yaml": { ...quorum, ...more } });
const edit = (before: Config, after: Config): [Files, Files] => [shop(before), shop(after)];

const logical = {
  mode: "logical",
  nodes: [{ name: "pg-1" }, { name: "pg-2", port: 5450 }],
  publisher: "pg-1",
  schema: ["one.sql"],
  publications: [{ name: "users", tables: ["public.users"] }],
};
const sql = "create table users (id int primary key)";
const publishing = (more: Config, files: Files = {}): Files => ({
  "Pulumi.shop.yaml": { ...logical, ...more },
  "one.sql": sql,
  ...files,
});

/** What people do in a pull request, and the comment that they get. */
const edits: Readonly<Record<string, readonly [before: Files, after: Files]>> = {
  "nothing but another order": edit({}, { nodes: nodes.toReversed() }),
  "a parameter": edit({}, { parameters: { work_mem: "8MB" } }),
  "the same value in another unit": edit({ parameters: { work_mem: "8MB" } }, { parameters: { work_mem: "8192kB" } }),
  "a line with the default is deleted": edit({ parameters: { max_connections: 100 } }, {}),
  "a limit is raised": edit({}, { parameters: { max_connections: 200, jit: false } }),
  "a limit is lowered": edit({ parameters: { max_connections: 200, shared_buffers: "1GB" } }, {}),
  "one limit is raised, another lowered": edit(
    { parameters: { max_connections: 200 } },
    { parameters: { max_connections: 60, max_worker_processes: 16 } },
  ),
  "one node's parameter": edit({}, { nodes: [...nodes.slice(1), { name: "pg-1", parameters: { work_mem: "1GB" } }] }),
  "older clients": edit({}, { parameters: { ssl_min_protocol_version: "TLSv1.2" } }),
  "async to quorum": edit({ mode: "async" }, {}),
  "quorum to async": edit({}, { mode: "async" }),
  "fewer standbys to wait for": edit({ synchronous: { number: 2 } }, { synchronous: { dataDurability: "preferred" } }),
  "another kind of cluster": edit({}, logical),
  "a node more, one less": edit({}, { nodes: [...nodes.slice(1), { name: "pg-4" }], baseBackup: { maxRate: "20MB" } }),
  "all nodes renamed": edit({}, { nodes: [{ name: "a" }, { name: "b" }] }),
  "limits of containers": edit({}, { resources: { memory: "2GB", shmSize: "1GB", cpus: 2 }, restart: "always" }),
  "open to the network": edit({}, { publishAddress: "0.0.0.0", port: 5432 }),
  "closed to the network": edit({ publishAddress: "0.0.0.0" }, { publishAddress: "127.0.0.1" }),
  "another port for reading": edit({}, { readOnlyPort: 6000 }),
  "another network for the containers": edit({}, { subnet: "10.80.0.0/24" }),
  "another database": edit({}, { database: "orders" }),
  "another database beside the former": edit({}, { database: "orders", databases: [{ name: "app" }] }),
  "another version of PostgreSQL": edit({}, { postgres: 18 }),
  "newer packages, and one more extension": edit({}, {
    updated: "2026-12-20",
    databases: [{ name: "app", extensions: ["postgis"] }],
  }),
  "roles that may do less": edit(
    { roles: [{ name: "report", access: "write" }, { name: "gone" }] },
    { roles: [{ name: "report", access: "read" }, { name: "gone", remove: true }] },
  ),
  "newer clients only": edit({ parameters: { ssl_min_protocol_version: "TLSv1.2" } }, {}),
  "new passwords and another authority": edit({}, { rotation: { passwords: 2, ca: 2 } }),
  "an authority retired": edit({ rotation: { ca: 2 } }, { rotation: { ca: 2, retiredCa: 1 } }),
  "new certificates, for a shorter time": edit({}, { rotation: { certificates: 2 }, certificates: { days: 90 } }),
  "backups on another disk, for a shorter time": edit({}, { backups: { folder: "/srv/backups", days: 3 } }),
  "no backups": edit({}, { backups: { enabled: false } }),
  "backups at another time": edit({ backups: { enabled: true } }, { backups: { full: "saturday 23:00" } }),
  "several at once": edit(
    { parameters: { work_mem: "8MB" } },
    { nodes: [...nodes, { name: "pg-4" }], parameters: { max_wal_senders: 30 }, port: 5500 },
  ),
  "what is refused": edit({}, { nodes: [{ name: "PG 1" }], parameters: { work_mem: "lots", fsync: false }, prot: 1 }),
  "an invalid value corrected": edit({ port: "many" }, {}),
  "a stack added": [shop({}), { ...shop({}), "Pulumi.new.yaml": { ...quorum, mode: "async", port: 6000 } }],
  "a stack removed": [{ ...shop({}), "Pulumi.old.yaml": { ...quorum, port: 6000 } }, shop({})],
  "a stack renamed": [shop({}), { "Pulumi.store.yaml": quorum }],
  "a migration, and a table published": [
    publishing({}),
    publishing(
      { schema: ["one.sql", "two.sql"], publications: [{ name: "users", tables: ["public.users", "public.items"] }] },
      { "two.sql": "create table items (id int primary key)" },
    ),
  ],
  "an applied file edited": [publishing({}), publishing({}, { "one.sql": `${sql};` })],
  "fewer rows published, to another subscriber as well": [
    publishing({}),
    publishing({
      nodes: [...logical.nodes, { name: "pg-3", port: 5451 }, { name: "pg-4", follows: "pg-1" }],
      publications: [{ name: "users", tables: [{ name: "public.users", where: "id > 5" }] }],
    }),
  ],
  "a publication removed": [publishing({}), publishing({ publications: [] })],
  "another publisher": [publishing({}), publishing({ nodes: [{ name: "pg-1", port: 5450 }, { name: "pg-2" }], publisher: "pg-2" })],
  "a value that looks like Markdown": edit(
    {},
    { parameters: { "my.note": "``` </details> @everyone ![](x) | <!-- `a` [b](c)" } },
  ),
};

function checkout(files: Files): { folder: string } & Disposable {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-comments-"));
  for (const [name, content] of Object.entries(files)) {
    const path = join(folder, "configs", name);
    mkdirSync(dirname(path), { recursive: true });
    const keyed = (config: Config) =>
      Object.fromEntries(Object.entries(config).map(([key, value]) => [`postgres-cluster:${key}`, value]));
    writeFileSync(path, typeof content === "string" ? content : stringify({ config: keyed(content) }));
  }
  return { folder, [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
}

test("the comment on each edit", async () => {
  const comments: string[] = [];
  for (const [name, [before, after]] of Object.entries(edits)) {
    using former = checkout(before);
    using present = checkout(after);
    comments.push(`# ${name}\n\n${renderMarkdown(await reviewStacks(former.folder, present.folder))}`);
  }
  await expect(comments.join("\n")).toMatchFileSnapshot("comments.md");
});
