import { basename, join } from "node:path";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { provideDataVolume } from "../../cluster/nodes/dataFolder.ts";
import { engineOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { JobContainer } from "../../docker/job.ts";
import { renderRepository, renderSecrets } from "../../features/backups/pgbackrest.ts";
import { type BackupService, namesOf, volumeOf } from "../../features/backups/services.ts";
import type { ClusterPlan, NodePlan } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { paths } from "../../model/paths.ts";
import { stackLabels } from "../../pulumi/ownership.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import { capturePulumi } from "../../pulumi/runPulumi.ts";
import { commandLine } from "../../util/commandLine.ts";
import { startMeter } from "../../util/meter.ts";
import { UserError } from "../../util/userError.ts";
import { retryAdvice } from "./restoredStack.ts";

/**
 * Where a restore job mounts the data volume. Not at the node's own path: WAL replay creates tablespaces, whose directories may be in use
 * there. Docker gives a new volume the owner of this directory in the image.
 */
const mountPath = "/var/lib/etcd";
/** `data` is the data directory of a new stack; an in-place restore writes to `restored`, beside the current data. */
export const restorePaths = { data: `${mountPath}/data`, restored: `${mountPath}/restored` } as const;

/** What every step of a restore needs. */
export interface RestoreContext {
  /** The stack whose backups are restored, the chosen repository, and its secrets. */
  readonly source: ClusterSpec;
  readonly backups: BackupService;
  readonly secrets: string;
  /** The time as of which the bucket is read. */
  readonly repositoryAt?: string | undefined;
  /** The stack that is restored into. */
  readonly plan: ClusterPlan;
  readonly image: string;
  readonly prepared: Prepared;
  /** Set if a user's own program declares the cluster. */
  readonly inProgram?: true;
}

/**
 * Starts a restore job on the host that has the backups. The repository is mounted read-only when restoring into a `node`. The job has a
 * network only for S3. If the node is on another host, `transferData` has to move the result there.
 */
export async function startRestoreJob(restore: RestoreContext, node?: NodePlan): Promise<JobContainer> {
  const { source, backups, secrets, plan, image } = restore;
  const { stack } = source;
  const { folder, s3 } = backups.repository;
  const mode = node === undefined ? "" : ":ro";
  // Data that is restored on another host than the node's needs only a scratch volume.
  const needsTransfer = node && isOnOtherHost(backups, node);
  const dataVolume = needsTransfer ? undefined : node?.volumeMount.volume;
  const engine = engineOf(plan, s3 && node ? node.host : backups.host);
  if (!node) await engine.createVolume({ Name: volumeOf(stack, backups), Labels: stackLabels(stack) });
  else if (!needsTransfer) await provideDataVolume({ engine, stack: plan.stack, image }, node);
  const job = await JobContainer.start(
    {
      stack: plan.stack,
      purpose: "restore",
      image,
      ...(s3 && { network: "bridge" }),
      ...(needsTransfer && { scratch: mountPath }),
      volumes: {
        ...(dataVolume && { [mountPath]: dataVolume }),
        ...(folder && { [paths.repositoryFolder]: `${folder}${mode}` }),
        ...(((!folder && !s3) || !node) && { [paths.backups]: `${volumeOf(stack, backups)}${mode}` }),
      },
    },
    engine,
  );
  const write = (path: string, text: string) =>
    job.container.run(["sh", "-c", `umask 077; mkdir -p "$(dirname "$1")"; cat > "$1"`, "sh", path], text);
  const config = "/run/postgresql/pgbackrest";
  await write(`${config}/pgbackrest.conf`, renderRepository(backups));
  for (const folder of ["conf.d", "secrets"]) await write(`${config}/${folder}/secrets.conf`, secrets);
  if (s3?.ca) await write(`${paths.config}/${namesOf(backups).config}/s3-ca.crt`, s3.ca);
  return job;
}

/** Whether the repository is on another host than the node. An S3 bucket can be read from every host. */
const isOnOtherHost = (backups: BackupService, node: NodePlan) =>
  backups.repository.s3 === undefined && backups.host !== node.host;

/** Starts a job with the node's data volume if the restore job runs on another host; otherwise returns undefined. */
export async function startReceiverJob(restore: RestoreContext, node: NodePlan): Promise<JobContainer | undefined> {
  const { backups, plan, image } = restore;
  if (!isOnOtherHost(backups, node)) return undefined;
  const engine = engineOf(plan, node.host);
  await provideDataVolume({ engine, stack: plan.stack, image }, node);
  return JobContainer.start(
    { stack: plan.stack, purpose: "home", image, volumes: { [mountPath]: node.volumeMount.volume } },
    engine,
  );
}

/** Moves restored data from the backup host to the node's host. */
export async function transferData(
  job: Container,
  volumeJob: Container,
  folder: string,
  report: (line: string) => void,
): Promise<void> {
  const [name, partial] = [basename(folder), `${folder}.restoring`];
  const receive = `rm -rf ${partial} && mkdir ${partial} && tar -C ${partial} -xf - && sync -f ${partial} && mv ${partial}/${name} ${folder} && rmdir ${partial} && sync ${folder} && echo whole`;
  const size = Number.parseInt(await job.run(["du", "-sb", folder]), 10);
  const [from, to] = await Promise.all([
    job.open(["tar", "-C", mountPath, "-cf", "-", name]),
    volumeJob.open(["sh", "-c", receive]),
  ]);
  const describe = startMeter();
  let sent = 0;
  from.output.on("data", ({ length }) => {
    sent += length;
  });
  using _timer = setInterval(() => report(`transferring: ${describe(sent, size)}`), 10_000);
  const [answer] = await Promise.all([text(to.output), pipeline(from.output, to.input)]);
  if (answer.trim() !== "whole")
    throw new UserError(
      `The restored data could not be transferred to the node's host: ${(await text(to.errors)).trim()}`,
    );
  await job.run(["rm", "-rf", folder]);
}

/** Makes this cluster the owner of the repository, whichever cluster wrote to it until now. */
export async function claimRepository(restore: RestoreContext): Promise<void> {
  await using job = await startRestoreJob(restore);
  for (const { stanza } of restore.plan.scopes) await job.container.run(["backup", "own", stanza]);
}

/** Reads the repository's secrets from the stack config, and renders them for pgBackRest. */
export async function readRepositorySecrets(
  prepared: Prepared,
  stack: string,
  backups: BackupService,
): Promise<string> {
  const get = async (key: string) =>
    (await capturePulumi(prepared, ["config", "get", key, "--stack", stack])).trimEnd();
  return renderSecrets(
    backups.encrypted ? await get("backupPassphrase") : undefined,
    backups.repository.s3 ? await get(namesOf(backups).secretKey) : undefined,
  );
}

/** Refuses if the folder or bucket still has backups of an earlier stack named `as`: the new stack's backups would mix with them. */
export async function refuseExistingStanza(
  job: Container,
  backups: BackupService,
  stanza: string,
  as: string,
): Promise<void> {
  const { folder, s3 } = backups.repository;
  const [info] = JSON.parse(await job.run(["pgbackrest", "info", `--stanza=${stanza}`, "--output=json"]));
  const missingStanza = 1; // always the case in a volume, because each stack has its own
  if (info.status.code === missingStanza) return;
  const directories = ["archive", "backup"].map((each) => join(folder ?? s3!.path, each, stanza));
  throw new UserError(`The repository has backups of an earlier stack named ${as}. Choose another name for the new one. To delete those backups: ${
    folder
      ? `sudo rm -r ${directories.map((directory) => `'${directory}'`).join(" ")}`
      : `remove ${directories.join(" and ")} from the bucket`
  }
${retryAdvice(as)}`);
}

/** A cluster in use archives WAL every minute, so an archive that is idle for this long has no writer. */
const idleArchiveMs = 15 * 60_000;

/**
 * Refuses if another running cluster seems to write to this stanza: two writers make the backups unusable for both. The only evidence is
 * recent WAL in the archive that came neither from the data on this machine nor from a cluster that this Pulumi stack once deployed.
 */
export async function refuseOtherWriter(restore: RestoreContext, job: Container, volumeJob: Container, stanza: string) {
  const { prepared, plan, inProgram } = restore;
  const { stack } = plan;
  const repository = (...command: string[]) => job.run(["pgbackrest", ...command, "--output=json"]);
  const listed: Readonly<Record<string, { time?: number }>> = JSON.parse(
    await repository("repo-ls", "--recurse", `archive/${stanza}`),
  );
  const newest = Object.entries(listed)
    .filter(([path]) => /\/[0-9A-F]{24}[.-]/.test(path))
    .reduce((latest, [, { time = 0 }]) => Math.max(latest, time * 1000), 0);
  const ageMs = Date.now() - newest;
  if (ageMs > idleArchiveMs) return;
  // Matched as text, because system identifiers have 64 bits.
  const writerSystemId = (await repository("info", `--stanza=${stanza}`))
    .match(/"system-id":(\d+)/g)
    ?.at(-1)
    ?.slice(12);
  const control = await volumeJob.exec(["pg_controldata", restorePaths.data]);
  if (writerSystemId && writerSystemId === /Database system identifier: +(\d+)/.exec(control.stdout)?.[1]) return;
  // The history of a program's stack does not show whether this cluster was ever deployed.
  const history: readonly { message: string }[] = inProgram
    ? []
    : JSON.parse(await capturePulumi(prepared, ["stack", "history", "--json", "--stack", stack]));
  const testAdvice = inProgram ? "" : `To test a restore: ${commandLine("restore")} --stack ${stack} --as NEW\n`;
  if (history.some(({ message }) => message !== imageUpdateMessage)) return;
  throw new UserError(`Another cluster seems to be writing to this repository: it last archived WAL ${Math.ceil(ageMs / 1000)} s ago. If both clusters wrote there, neither could be restored.
${testAdvice}If the other cluster is permanently gone: ${commandLine("restore")} --stack ${stack} --in-place --take-over`);
}

/** The message of a Pulumi update that only built the image. It is read back from the stack's history, so it must not change. */
export const imageUpdateMessage = "the image, for a restore";
