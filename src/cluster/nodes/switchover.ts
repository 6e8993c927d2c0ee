import type { Client, QueryConfig } from "pg";
import type { Container } from "../../docker/container.ts";
import { isFull, readDiskSpace } from "../../docker/diskSpace.ts";
import { Shell } from "../../docker/shell.ts";
import { paths } from "../../model/paths.ts";
import { withConnection } from "../../postgres/connections.ts";
import { isRunningPrimary, type Member, type PatroniResponse, requestPatroni } from "../../postgres/patroni.ts";
import { commandLine, commandName } from "../../util/commandLine.ts";
import { formatBytes } from "../../util/units.ts";
import { until, untilOrTimeout } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { describeLongTransactions } from "./longTransactions.ts";
import { disconnectStalledStandbys } from "./stalledStandbys.ts";
import { describeSwitchoverLosses } from "./unreplicatedData.ts";

/** For a server to flush its dirty buffers: several GB on a slow disk. */
const checkpointTimeoutMs = 15 * 60_000;

/** How long to wait for a pooled transaction that must not be aborted. */
const drainTimeoutSeconds = 60;

/**
 * Switches over from the primary in `container` to `candidate`, or else to the standby that Patroni picks, and returns
 * the new primary. Throws a UserError with the reason if Patroni refuses, or, with `wait`, if a pooled transaction does
 * not finish.
 */
export async function switchOver(
  container: Container,
  primary: string,
  candidate?: string,
  say: (line: string) => void = () => {},
  wait = false,
): Promise<string> {
  await awaitQuorumStandby(container, candidate);
  await prepareStop(container, primary, say, wait);
  const unblock = (node: string) => unblockReplay(container, node);
  const members = (await membersSeenBy(container)).map(({ name }) => name);
  const ready = await withConnection(container, async (client) => {
    const node = await awaitReplayed(client, candidate, say, unblock, members.length > 0 ? members : undefined);
    await disconnectStalledStandbys(client, node === undefined ? members : [node], say);
    return node;
  });
  const answer = await requestPatroni(container, "POST", "/switchover", { leader: primary, candidate: ready });
  if (answer && isSwitchoverRefused(answer, await membersSeenBy(container), primary)) {
    const reasons = parseRefusalReasons(await container.logTail(200));
    throw new UserError([`Patroni refused the switchover from ${primary}: ${answer.body}`, ...reasons].join("\n  "));
  }
  if (answer?.status !== 200) say(`${primary} is still shutting down; a standby will be promoted when it has stopped`);
  return awaitNewPrimary(container, primary);
}

/**
 * In mode quorum, a standby can be promoted only a second or two after it has begun to stream, which matters right
 * after another switchover. If no standby qualifies in time, Patroni's refusal gives the reason.
 */
export async function awaitQuorumStandby(primary: Container, candidate: string | undefined): Promise<void> {
  const settings = await requestPatroni(primary, "GET", "/config");
  if (settings?.status !== 200 || JSON.parse(settings.body).synchronous_mode !== "quorum") return;
  const isCandidate = ({ name, role }: Member) => name === (candidate ?? name) && role === "quorum_standby";
  await untilOrTimeout(async () => (await membersSeenBy(primary)).find(isCandidate), { timeout: 5_000, interval: 250 });
}

/** The standbys by unreplayed WAL, least first; among equals, synchronous standbys come first. */
const unreplayedQuery = `select application_name as name, greatest($1 - replay_lsn, 0)::float8 as bytes from pg_stat_replication
  where usename = 'replicator' and replay_lsn is not null and coalesce(application_name = any($2), true) order by bytes, sync_state = 'async'`;

/**
 * Waits for WAL replay while clients can still write. Patroni considers only the WAL that a standby has received, and
 * writes would be down until that is replayed. Returns the node to promote: `candidate`, else a standby that has caught
 * up, or undefined if all have. `unblock` is called for a node whose replay does not advance, and returns the sessions
 * that it has terminated. `among` leaves out the standbys of another site.
 */
export async function awaitReplayed(
  primary: Pick<Client, "query">,
  candidate: string | undefined,
  say: (line: string) => void,
  unblock: (node: string) => Promise<readonly string[]>,
  among?: readonly string[],
): Promise<string | undefined> {
  const [{ lsn }] = (await primary.query("select pg_current_wal_flush_lsn() as lsn")).rows;
  let behind = "";
  let previous: { name: string; bytes: number } | undefined;
  const timer = setTimeout(() => say(`${behind}; writes continue meanwhile`), 2_000);
  const findCaughtUp = async () => {
    const { rows } = await primary.query<{ name: string; bytes: number }>(unreplayedQuery, [lsn, among]);
    const best = rows.find(({ name }) => name === (candidate ?? name));
    // If the candidate is not streaming, Patroni's refusal gives the reason.
    if (!best || rows.every(({ bytes }) => bytes === 0)) return { name: candidate };
    if (best.bytes === 0) return best;
    const isStalled = best.name === previous?.name && best.bytes === previous.bytes;
    previous = best;
    behind = `${best.name} has ${formatBytes(best.bytes)} of WAL to replay first`;
    for (const session of isStalled ? await unblock(best.name) : []) {
      say(`${best.name}: WAL replay was blocked; terminated ${session}`);
    }
    return undefined;
  };
  const onTimeout = () =>
    new UserError(
      `${behind}, and replay has not advanced for 60 s. The primary is unchanged; \`${commandName("status")}\` shows the state of the standbys.`,
    );
  const waited = until(findCaughtUp, { timeout: 60_000, progress: () => behind, onTimeout });
  return (await waited.finally(() => clearTimeout(timer))).name;
}

/**
 * Has a standby terminate the sessions that block its replay, and returns them. The request goes through the primary,
 * which reaches every member. Empty if the standby does not respond, or runs the image of an earlier release.
 */
async function unblockReplay(primary: Container, node: string): Promise<readonly string[]> {
  const url = (await membersSeenBy(primary)).find(({ name }) => name === node)?.api_url;
  if (url === undefined) return [];
  const post = `curl -sf -X POST --max-time 5 --cacert ${paths.ca} --cert ${paths.certificate} "$1"`;
  const { exitCode, stdout } = await Shell.in(primary).run(post, new URL("/unblock", url).href);
  return exitCode === 0 ? JSON.parse(stdout) : [];
}

/**
 * Whether Patroni has refused a switchover. An error alone does not show that: after 20 s Patroni responds "status
 * unknown" while the switchover continues, and it responds "failed" if it has missed the completion.
 */
export function isSwitchoverRefused(
  { status, body }: PatroniResponse,
  members: readonly Member[],
  primary: string,
): boolean {
  if (status === 200 || body.includes("status unknown")) return false;
  return members.find(isRunningPrimary)?.name === primary;
}

/** Waits for pooled transactions and writes a checkpoint in advance, so that the shutdown blocks writes for less time. */
export async function prepareStop(
  container: Container,
  primary: string,
  say: (line: string) => void,
  wait = false,
): Promise<void> {
  for (const transaction of await awaitPooledTransactions(container, wait ? drainTimeoutSeconds : 0)) {
    if (wait)
      throw new UserError(
        `The switchover from ${primary} was cancelled, and nothing was changed. A transaction is still open: ${transaction}`,
      );
    say(`${primary}: waiting up to 5 s for a transaction to finish: ${transaction}`);
  }
  // On a full disk, a checkpoint would crash the server before Patroni has been asked for anything.
  const space = await readDiskSpace(container, paths.dataVolume);
  if (space && isFull(space)) return say(`${primary}: its disk is full, so no checkpoint is written first`);
  const timer = setTimeout(() => say(`${primary}: writing a checkpoint first`), 2_000);
  const query = { text: "checkpoint", query_timeout: checkpointTimeoutMs } as QueryConfig;
  const interrupted = await withConnection(container, async (client) => {
    await client.query(query);
    return describeLongTransactions(client);
  }).finally(() => clearTimeout(timer));
  for (const each of interrupted) say(`${primary}: the shutdown will interrupt ${each}`);
}

/** The image of an earlier release does not have this program. */
const drainProgram = "/usr/local/lib/postgres-cluster/draining.py";

/** Waits up to `seconds` for pooled transactions that would delay the primary's shutdown, and describes those still open. */
async function awaitPooledTransactions(primary: Container, seconds: number): Promise<string[]> {
  const script = `[ ! -e ${drainProgram} ] || exec python3 ${drainProgram} "$0"`;
  return (await primary.run(["sh", "-c", script, `${seconds}`])).split("\n").filter(Boolean);
}

export async function membersSeenBy(container: Container): Promise<readonly Member[]> {
  const answer = await requestPatroni(container, "GET", "/cluster");
  return answer?.status === 200 ? JSON.parse(answer.body).members : [];
}

async function awaitNewPrimary(container: Container, oldPrimary: string): Promise<string> {
  const start = performance.now();
  let state = "unknown";
  return until(
    async () => {
      const members = await membersSeenBy(container);
      state = members.find(({ name }) => name === oldPrimary)?.state ?? "unknown";
      return members.find((each) => each.name !== oldPrimary && isRunningPrimary(each))?.name;
    },
    {
      timeout: 60_000,
      interval: 250,
      // While the old primary is stopping, it is still flushing buffers, which counts as progress.
      progress: () => (state === "stopping" ? Math.min(performance.now() - start, checkpointTimeoutMs) : state),
      onTimeout: () => new UserError(`No standby was promoted to replace ${oldPrimary}, whose state is: ${state}`),
    },
  );
}

/** Extracts what the primary's Patroni has logged about the other members since the last switchover request. */
export function parseRefusalReasons(log: string): string[] {
  const lines = log.split("\n");
  const requestLine = lines.findLastIndex((line) => line.includes("received switchover request"));
  const reasons = lines
    .slice(requestLine + 1)
    .flatMap((line) => /(?:INFO: (?=Member|Timeline|Quorum)|WARNING: )(.*)/.exec(line)?.[1] ?? []);
  return [...new Set(reasons)];
}

/** Throws a UserError if a switchover would lose unreplicated data. `stackAndNode`: the arguments for the `switchover` command. */
export async function refuseLossySwitchover(primary: Container, stackAndNode: string, prefix = ""): Promise<void> {
  const losses = await describeSwitchoverLosses(primary);
  if (losses.length === 0) return;
  const summary = `${prefix}Nothing was changed, because a switchover would lose data:`;
  const override = `To accept the loss: ${commandLine("switchover")} --stack ${stackAndNode} --allow-data-loss`;
  throw new UserError([summary, ...losses, override].join("\n"));
}
