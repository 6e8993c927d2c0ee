import { expect, test } from "vitest";
import { archiveSlot } from "../../../../src/cluster/config/settings.ts";
import type { ScopeBackups } from "../../../../src/features/backups/readBackups.ts";
import { examineBackups, backups as feature } from "../../../../src/features/backups/runtime.ts";
import type { Evidence } from "../../../../src/observe/evidence.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { parseStackFile } from "../../../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";
import { logsCommand } from "../../../../src/util/commandLine.ts";

const file = "config: { postgres-cluster:mode: async, postgres-cluster:nodes: [{ name: pg-1 }] }";
const plan = planCluster(validateSpec(parseStackFile("shop", file)));

/** The backup findings for a cluster whose servers are not responding. */
function examine(found: Partial<ScopeBackups>, more: object = {}) {
  const backups = [{ scope: "shop", failures: 0, backups: [], periods: [], damage: [], ...found }];
  return examineBackups({
    plan,
    backups,
    at: 0,
    containers: {},
    servers: {},
    patroni: {},
    ...more,
  } as unknown as Evidence);
}

test.for([
  ["other database", "backup forget shop"],
  ["other cluster", "backup own shop"],
  ["other past", "docker restart shop-pg-1"],
  ["passphrase", "backupPassphrase"],
  ["key", "may read, write, list and delete"],
  ["key", "clock"],
  ["bucket", "`backups.s3`"],
  ["live database", "on the primary"],
  ["no index", "backup forget shop"],
  [undefined, "docker restart shop-backup"],
] as const)("the remedy for a failure depends on its code, not on its text: %s", ([code, remedy]) => {
  const [finding] = examine({ fault: "any words", failures: 3, ...(code && { code }) });
  expect(finding).toMatchObject({ ok: false, detail: "any words", remedy: expect.stringContaining(remedy) });
  // A command that is followed by more text must be in backticks, so that an operator can see where it ends.
  const outside = finding!.remedy!.replaceAll(/`[^`]*`/g, "");
  expect(outside).not.toMatch(/(npm run|docker) .*[.:;,] /);
});

test("a node on which a backup found damaged pages is reported", () => {
  const backup = { label: "", kind: "full", startedAt: 0, endedAt: 0, bytes: 0, storedBytes: 0 } as const;
  const found = examine({ backups: [{ ...backup, avoided: "pg-1.cluster.internal:/data/base/5/6" }] });
  expect(found.find(({ check }) => check === "checksums")).toMatchObject({
    ok: false,
    node: "pg-1",
    remedy: expect.stringContaining("do not re-clone pg-1 yet: no primary responds"),
  });
});

test("WAL that the primary has archived but the repository lacks is a gap, however busy both are", () => {
  const last = "000000010000000000000019";
  const withNewest = (newestWal: string) =>
    examineBackups({
      plan,
      backups: [{ scope: "shop", failures: 0, backups: [], damage: [], newestWal, newestWalAt: 598_000 }],
      at: 0,
      containers: {},
      servers: {
        "pg-1": { at: 600, standby: false, archiving: { waiting: 0, since: null, last, lastAt: 600 }, slots: [] },
      },
      patroni: {},
    } as unknown as Evidence).find(({ check }) => check === "archive");
  expect(withNewest("000000010000000000000023")).toMatchObject({ ok: true }); // more files were archived since
  expect(withNewest("000000010000000000000010")).toMatchObject({
    ok: false,
    detail: expect.stringContaining("has a gap"),
  });
});

test("the archiving backlog is reported even if the backup container is down", () => {
  const archiving = { waiting: 300, since: 0, last: null, lastAt: null };
  const slots = [{ name: archiveSlot, copied: null, status: "reserved", active: false, kept: 4e9, left: null }];
  const findings = examineBackups({
    plan,
    backups: { noAnswer: "it does not run" },
    at: 0,
    containers: { backup: { state: "exited" } },
    servers: { "pg-1": { at: 600, standby: false, archiving, slots } },
    patroni: {},
  } as unknown as Evidence);
  const detail = "WAL archiving is 10 min behind: 300 WAL files (4.0 GB) not archived";
  expect(findings).toEqual([expect.objectContaining({ ok: false, check: "archive", detail })]);
});

test.each(["backup", "backup-other"])(
  "an unreadable repository points to the log of the container that failed: %s",
  (failedContainer) => {
    const backups = { noAnswer: "any words", failedContainer };
    const evidence = { plan, backups, at: 0, containers: { backup: { state: "running" } }, servers: {}, patroni: {} };
    expect(examineBackups(evidence as unknown as Evidence)).toMatchObject([
      { ok: false, check: "backup", remedy: logsCommand("shop", failedContainer) },
    ]);
  },
);

test("a gap in the WAL archive is a failure until the next backup has finished, except for `up`", () => {
  const backup = { label: "", kind: "full", startedAt: 0, endedAt: 0, bytes: 0, storedBytes: 0 } as const;
  const gap = { backups: [backup], damage: ["3 WAL files are missing"], periods: [{ from: 0, to: 60_000 }] };
  const running = { ...gap, doing: "backup: 10 % of 31.3 MB" };
  expect(examine(running, { isForUp: true })).toMatchObject([
    { ok: true, detail: expect.stringMatching(/missing.*under way/) },
  ]);
  expect(examine(running)).toMatchObject([
    {
      ok: false,
      detail: expect.stringContaining("since 1970-01-01 00:01"),
      remedy: expect.stringContaining("wait for the backup"),
    },
  ]);
  for (const more of [{}, { doing: "waiting for the cluster" }, { doing: "full backup", fault: "it has failed" }])
    expect(examine({ ...gap, ...more })).toMatchObject([{ ok: false }]);
});

test.for([
  ["full backup", true, "the first backup is under way"],
  ["backup: 10 % of 31.3 MB", true, "the first backup is under way"],
  [
    "waiting for the cluster: unable to acquire lock",
    false,
    "none is running: waiting for the cluster: unable to acquire lock",
  ],
  ["checking the repository", false, "none is running"],
] as const)("without a backup, only a running one is under way: %s", ([doing, ok, words]) => {
  const longAgo = { at: 600_000, containers: { backup: { state: "running", since: new Date(0).toISOString() } } };
  expect(examine({ doing }, longAgo)).toMatchObject([{ ok, detail: expect.stringContaining(words) }]);
});

test.for([{}, { doing: "full backup" }, { fault: "refused", failures: 1 }, { fault: "refused", failures: 3 }])(
  "vanished backups are a failure, and for `up` a note, whatever else happens: %j",
  (state) => {
    const lost = { ...state, lost: { periods: [{ from: 0, to: 60_000 }], intactAt: 60_000 } };
    const loss = {
      detail: expect.stringContaining("1970-01-01 00:00"),
      remedy: expect.stringContaining("--accept-loss"),
    };
    expect(examine(lost)[0]).toMatchObject({ ...loss, ok: false });
    expect(examine(lost, { isForUp: true })[0]).toMatchObject({ ...loss, ok: true });
  },
);

test("without the record of the earlier backups, a loss is unknown", () => {
  expect(examine({ isLossUnknown: true })[0]).toMatchObject({ result: "unknown" });
});

test("a standby backup container that runs but does not answer is not taken for a working one", () => {
  const findingsIn = (state: string) =>
    feature.examine!({
      plan: { ...plan, backups: undefined },
      containers: { "backup-standby": { state } },
      backupStandby: { noAnswer: "timed out" },
    } as unknown as Evidence);
  expect(findingsIn("running")).toMatchObject([{ result: "unknown", node: "backup-standby", detail: "timed out" }]);
  expect(findingsIn("exited")).toEqual([]);
});
