import { vi } from "vitest";
import { Container } from "../../../../src/docker/container.ts";
import * as drainMark from "../../../../src/features/drain/mark.ts";
import * as siteReports from "../../../../src/features/sites/reports.ts";
import { fail } from "../../../../src/model/finding.ts";
import { Patroni } from "../../../../src/postgres/patroni.ts";
import * as readings from "../../../../src/postgres/readings.ts";
import { UserError } from "../../../../src/util/userError.ts";
import { type Situation, testGuards, unreadable } from "./guardTable.ts";

const [passes, unknown] = [/^pass$/, /^unknown/];
const threeHosts = { hosts: ["a", "b", "c"] };
const twoSites = { hosts: ["a@east", "b@west"] };
const running = (name: string, image: string) => ({
  [`GET /containers/shop-${name}/json`]: { Id: name, Image: image, Config: { Image: image }, State: { Running: true } },
});
const withPrimary = () => vi.spyOn(readings, "requirePrimary").mockResolvedValue(new Container("shop-pg-a"));
const noPrimary: Situation = {
  arrange: () => vi.spyOn(readings, "requirePrimary").mockImplementation(unreadable),
  missing: "reading",
};
const drained = () =>
  vi
    .spyOn(drainMark, "readDrainMark")
    .mockResolvedValue({ revision: 1, hosts: [{ name: "c", address: "", since: 0, containers: [] }] });
const reporting =
  (...reports: readonly Partial<siteReports.SiteReport>[]) =>
  () =>
    vi.spyOn(siteReports, "readSiteReports").mockResolvedValue(reports as siteReports.SiteReport[]);
const [east, west] = [
  { node: "pg-a", site: "east", is_writable: true },
  { node: "pg-b", site: "west", is_standby: true, silence: 0 },
];
const onlyWest = { applied: twoSites, edit: { hosts: ["b@west"] } };
const restart = { parameters: { shared_buffers: "200MB" } };
const withoutPostgis = { applied: { databases: [{ name: "app", extensions: ["postgis"] }] }, edit: { databases: [] } };
const withLocale = { edit: { databases: [{ name: "crm", locale: "de-DE" }] } };
const removedRole = { edit: { roles: [{ name: "etl", remove: true }] } };
const newSlot = { edit: { slots: [{ name: "cdc" }] } };
const slotWith = (plugin: string) => () => [{ name: "cdc", plugin, database: "app" }];
const published = {
  applied: { mode: "logical", publisher: "pg-a", nodes: [{ name: "pg-a" }, { name: "pg-b", port: 6000 }] },
  edit: { publications: [{ name: "p", tables: ["public.t"] }] },
};
const newSubscriber = {
  applied: published.applied,
  edit: { nodes: [...published.applied.nodes, { name: "pg-c", port: 6001 }] },
};
const withArchive = (stdout: string) => ({
  ...newSubscriber,
  answers: running("backup", "image"),
  arrange: () => vi.spyOn(Container.prototype, "exec").mockResolvedValue({ exitCode: 0, stdout, stderr: "" }),
});
const renamed = { edit: { database: "store" } };
const secondNode = { nodes: [{ name: "pg-a" }, { name: "pg-b" }] };
const keptVolume = { "GET /volumes/shop-pg-b-data": { Name: "shop-pg-b-data" } };
const inFolder = { nodes: [{ name: "pg-a" }, { name: "pg-b", storage: { folder: "/mnt/pg" } }] };
const newPasswords = { edit: { rotation: { passwords: 2 } } };
const backupsMoved = { applied: threeHosts, edit: { backups: { host: "a" } } };
const withNodesOn = (...hosts: readonly string[]) => ({
  applied: threeHosts,
  edit: { nodes: hosts.map((host, index) => ({ name: ["pg-a", "pg-b"][index], host })) },
});
const halfUpdated = { applied: secondNode, answers: { ...running("pg-a", "old"), ...running("pg-b", "image") } };
const loss = Promise.resolve([{ cost: "loss", nodes: ["pg-a"], text: "an unlogged table" }] as const);
const preview = { isPreview: true };
const network = { urn: "urn::postgres-cluster:index:PostgresCluster$docker:index/network:Network::network" };

testGuards(
  "edit",
  {
    "whether this edit is supported": [
      ["a parameter", { edit: restart }, passes],
      ["another major version", { edit: { postgres: 18 } }, /^refuse.*To begin: .*upgrade/s],
    ],
    "whether the nodes have enough memory": [
      ["buffers that fit", { edit: restart }, passes],
      ["buffers that do not", { edit: { parameters: { shared_buffers: "1GB" } } }, /^refuse.*OOM-killed/],
    ],
    "whether the nodes stay with their data": [
      ["`hosts` stays", {}, passes],
      ["the node is replaced", { edit: { hosts: ["b", "c", "d"] }, resources: [network] }, /^refuse.*pg-a must stay/],
      ["failing Engines", { edit: threeHosts, resources: [network], missing: "engine" }, unknown],
    ],
    "whether the edit needs a drained host": [
      ["a parameter", { applied: threeHosts, edit: { parameters: { work_mem: "8MB" } }, arrange: drained }, passes],
      ["a new CA", { applied: threeHosts, edit: { rotation: { ca: 2 } }, arrange: drained }, /^refuse.*needs host c/],
      [
        "a new image",
        { applied: threeHosts, answers: running("pg-a", "old"), arrange: drained },
        /^refuse.*needs host c/,
      ],
      ["failing Engines", { applied: threeHosts, missing: "engine" }, unknown],
    ],
    "whether the hosts have enough memory": [
      ["enough", { edit: restart }, passes],
      ["too little", { edit: restart, answers: { "GET /info": { MemTotal: 2 ** 27 } } }, /^refuse.*OOM-killed/],
      ["the host does not say", { edit: restart, answers: { "GET /info": {} }, missing: "reading" }, unknown],
    ],
    "whether Docker accepts `logging`": [
      ["no edit", { answers: running("proxy", "image") }, passes],
      [
        "an unknown driver",
        {
          edit: { logging: { driver: "syslog" } },
          answers: { ...running("proxy", "image"), "POST /containers/create": [400, { message: "no such driver" }] },
        },
        /^refuse.*no such driver/,
      ],
      ["a failing Engine", { edit: { logging: { driver: "syslog" } }, missing: "engine" }, unknown],
    ],
    // hostLoss.test.ts has the table of the rule that these two ask.
    "whether the cluster can lose these machines": [
      ["a stack file, which has no machines", { applied: threeHosts }, passes],
      ["an unreadable state", { applied: threeHosts, context: { keptMachines: ["a"] }, missing: "state" }, unknown],
    ],
    "whether the cluster can lose the removed hosts": [
      ["none is removed", { applied: threeHosts }, passes],
      [
        "a host that does not answer",
        { applied: threeHosts, edit: { hosts: ["a", "b", "d"] }, down: ["c"] },
        /^refuse/,
      ],
      ["failing Engines", { applied: threeHosts, edit: { hosts: ["a", "b", "d"] }, missing: "engine" }, unknown],
    ],
    "whether the remaining site is primary": [
      ["it is", { ...onlyWest, arrange: reporting({ ...west, is_writable: true }) }, passes],
      ["it is the standby site", { ...onlyWest, arrange: reporting(west) }, /^refuse.*keeps only site west/],
      ["it does not answer", { ...onlyWest, arrange: reporting(), missing: "reading" }, unknown],
    ],
    "the link between the sites": [
      ["it works", { applied: twoSites, edit: restart, arrange: reporting(east, west) }, passes],
      [
        "it is broken",
        { applied: twoSites, edit: restart, arrange: reporting(east, { ...west, silence: 60 }) },
        /^refuse.*60 s/,
      ],
      [
        "a site is down, which `up` may repair",
        { applied: twoSites, edit: restart, arrange: reporting(east), missing: "reading" },
        passes,
      ],
    ],
    "whether a removed extension is still in use": [
      ["no database has it", { ...withoutPostgis, arrange: withPrimary, query: () => [{ name: "app" }] }, passes],
      [
        "a database has it",
        { ...withoutPostgis, arrange: withPrimary, query: () => [{ name: "postgis" }] },
        /^refuse.*needs postgis/,
      ],
      ["no primary", { ...withoutPostgis, ...noPrimary }, unknown],
    ],
    "whether a database exists with another locale": [
      ["it does not exist", { ...withLocale, arrange: withPrimary }, passes],
      ["it exists", { ...withLocale, arrange: withPrimary, query: () => [{ locale: "fr-FR" }] }, /^refuse.*fr-FR/],
      ["no primary", { ...withLocale, ...noPrimary }, unknown],
    ],
    "whether a removed role still has objects": [
      ["it has none", { ...removedRole, arrange: withPrimary }, passes],
      [
        "it has some",
        {
          ...removedRole,
          arrange: withPrimary,
          query: (sql) => (sql.includes("pg_shdepend") ? [{ database: "app", owner: "app" }] : []),
        },
        /^refuse.*reassign owned by/s,
      ],
      ["no primary", { ...removedRole, ...noPrimary }, unknown],
    ],
    "whether a slot exists with another plugin or database": [
      ["it is as declared", { ...newSlot, arrange: withPrimary, query: slotWith("pgoutput") }, passes],
      ["it differs", { ...newSlot, arrange: withPrimary, query: slotWith("wal2json") }, /^refuse.*remove: true/],
      ["no primary", { ...newSlot, ...noPrimary }, unknown],
    ],
    "whether a new subscriber has the name of earlier backups": [
      ["the name is unused", withArchive(""), passes],
      ["the repository has it", withArchive("archive.info\n"), /^refuse.*backup forget \w+-pg-c/s],
      ["a failing Engine", { ...newSubscriber, missing: "engine" }, unknown],
    ],
    "whether a subscriber has local rows in a newly published table": [
      ["it has none", { ...published, arrange: withPrimary }, passes],
      [
        "it has some",
        { ...published, arrange: withPrimary, query: () => [{ name: "public.t" }] },
        /^refuse.*delete_from/s,
      ],
      ["no primary", { ...published, ...noPrimary }, unknown],
    ],
    "whether containers can move to other hosts": [
      ["the old host answers", backupsMoved, passes],
      [
        "the old host does not",
        { ...backupsMoved, down: ["c"], missing: "reading" },
        /^refuse.*cannot move away from host c/,
      ],
    ],
    "whether a node with the data stays on its host": [
      ["one of two moves", withNodesOn("a", "c"), passes],
      ["both move", withNodesOn("b", "c"), /^refuse.*keep pg-a on host a/s],
      ["the others are removed", withNodesOn("b"), /^refuse: pg-a would start empty/],
      ["after a restore", { ...withNodesOn("b"), context: { isAfterRestore: true } }, passes],
      [
        "the host of the remaining one does not answer",
        { ...withNodesOn("a", "c"), down: ["a"], missing: "reading" },
        /^refuse: pg-b/,
      ],
    ],
    "whether the nodes would start again with their settings": [
      ["nothing is pending", { edit: restart }, passes],
      ["ALTER SYSTEM", { edit: restart, query: () => [{ name: "huge_pages" }] }, /^refuse.*reset .*huge_pages/s],
      [
        "a node that restarts does not answer",
        { edit: restart, context: { connections: { use: unreadable } as never }, missing: "reading" },
        unknown,
      ],
    ],
    "whether the last rolling update has stalled": [
      ["no node is updated", { answers: running("pg-a", "old") }, passes],
      [
        "an updated node does not stream",
        {
          ...halfUpdated,
          arrange() {
            vi.spyOn(Patroni.prototype, "leader").mockResolvedValue({ name: "pg-a" } as never);
            vi.spyOn(Patroni.prototype, "awaitStreaming").mockRejectedValue(new UserError("pg-b is not streaming"));
          },
        },
        /^refuse: pg-b is not streaming/,
      ],
      ["a failing Engine", { missing: "engine" }, /^(unknown|refuse).*I\/O error/],
    ],
    "whether the database was renamed": [
      ["by hand too", { ...renamed, arrange: withPrimary, query: () => [{ name: "store" }] }, passes],
      [
        "only in the stack file",
        { ...renamed, arrange: withPrimary, query: () => [{ name: "app" }] },
        /^refuse.*empty database/,
      ],
      ["no primary", { ...renamed, ...noPrimary }, unknown],
    ],
    "whether a new node has the volume of an earlier one": [
      ["no volume", { edit: inFolder }, passes],
      ["the same storage", { edit: secondNode, answers: keptVolume }, passes],
      ["another storage", { edit: inFolder, answers: keptVolume }, /^refuse.*volume rm shop-pg-b-data/s],
      [
        "the node already runs on it",
        { edit: inFolder, answers: { ...keptVolume, ...running("pg-b", "image") } },
        /^refuse(?!.*volume rm).*uses that volume already/s,
      ],
      ["a failing Engine", { edit: inFolder, missing: "engine" }, unknown],
    ],
    "whether there is disk space for the new nodes": [
      ["no new node", { answers: { "GET /volumes": { Volumes: [{ Name: "shop-pg-a-data" }] } } }, passes],
      ["no primary", { edit: secondNode, ...noPrimary }, unknown],
    ],
    "whether passwords can be rotated": [
      ["a healthy cluster", newPasswords, passes],
      [
        "a fault",
        { ...newPasswords, ofEdit: { faults: Promise.resolve([fail("disk", "full", "add")]) } },
        /^refuse.*stay 1/,
      ],
      ["unknown health", { ...newPasswords, ofEdit: { faults: unreadable() }, missing: "reading" }, unknown],
    ],
    "whether the new parameters and folders are usable": [
      ["no preview", { edit: restart }, passes],
      ["no container to try them in", { edit: restart, context: preview }, /^warn.*only `up` can validate/],
      ["a failing Engine", { edit: restart, context: preview, missing: "engine" }, unknown],
    ],
    "whether the ports are free": [
      ["no preview", {}, passes],
      ["an unreadable state", { context: preview, missing: "state" }, unknown],
    ],
    "whether this edit loses data": [
      ["no loss", {}, passes],
      ["a loss", { ofEdit: { losses: loss } }, /^refuse.*an unlogged table.*--allow-data-loss/s],
      ["an accepted loss", { ofEdit: { losses: loss }, context: { allowsDataLoss: true } }, passes],
      ["unknown losses", { ofEdit: { losses: unreadable() }, missing: "reading" }, unknown],
    ],
  },
  ["whether this edit is supported", "whether the nodes have enough memory"],
);
