import { isDeepStrictEqual } from "node:util";
import { imageOf } from "../../docker/buildImage.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import type { Container } from "../../docker/container.ts";
import { readStoredBackups } from "../../features/backups/readBackups.ts";
import { RecoveryTargetNotCovered, RepositoryFailure, runRestore } from "../../features/backups/runRestore.ts";
import {
  type BackupService,
  chooseRepository,
  type RepositoryName,
  withKind,
} from "../../features/backups/services.ts";
import { heldLock, lockCluster } from "../../lock/lockCluster.ts";
import { isMultiHost, nameOnHost } from "../../model/addresses.ts";
import { type ClusterPlan, clientScope, dockerCommand, repositoryContainers } from "../../model/clusterPlan.ts";
import { type ClusterSpec, stackConfigPath } from "../../model/clusterSpec.ts";
import { paths } from "../../model/paths.ts";
import { otherVersionOf, versionOf, versions } from "../../model/postgres/versions.ts";
import { scopesOfOtherVersions } from "../../plan/otherVersions.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { loadSpecFromFile, readStackFile } from "../../plan/stackFile/fromFile.ts";
import { specFromText, withoutOtherVersionNodes, withVersion } from "../../plan/stackFile/versionEdits.ts";
import { refuseOtherProject } from "../../pulumi/ownership.ts";
import type { Prepared } from "../../pulumi/prepared.ts";
import { imageBuildOnly, preflightDrift } from "../../pulumi/programVariables.ts";
import { runPulumi } from "../../pulumi/runPulumi.ts";
import { ensureStack } from "../../pulumi/stack.ts";
import { isNode, readDeployedContainers } from "../../reconcile/deployedContainers.ts";
import { hasStackFile, loadProgramSpec } from "../../reconcile/loadPlan.ts";
import { prepare } from "../../toolchain/prepare.ts";
import { commandLine, shellQuote } from "../../util/commandLine.ts";
import { createProgress, say } from "../../util/progress.ts";
import { projectDir } from "../../util/project.ts";
import { confirm, isInteractive } from "../../util/prompt.ts";
import { interruptibly } from "../../util/signals.ts";
import { Refusal, UserError } from "../../util/userError.ts";
import { up } from "../up/up.ts";
import { localStackFile, refuseAbsentVolume } from "./localStack.ts";
import { suggestOtherRepository } from "./otherRepository.ts";
import { type Destination, nextStep, readPhase, type Step } from "./phase.ts";
import { prepareProgramCluster, startProgramCluster } from "./programCluster.ts";
import { parseRecoveryTarget, parseRepositoryTime, type RecoveryTarget, targetOptions } from "./recoveryTarget.ts";
import { buildPasswordQuery } from "./restoredPasswords.ts";
import { markRestored, retryAdvice, writeStackFile } from "./restoredStack.ts";
import {
  claimRepository,
  imageUpdateMessage,
  type RestoreContext,
  readRepositorySecrets,
  refuseExistingStanza,
  refuseOtherWriter,
  restorePaths,
  startReceiverJob,
  startRestoreJob,
  transferData,
} from "./restoreJob.ts";
import { chooseSeedNodes, discardRestored, type Primaries, readPrimaries, swapData } from "./swapData.ts";
import { refuseIncompleteCluster } from "./unreachableHosts.ts";

interface RestoreOptions {
  /** The stack whose backups are restored. Its cluster need not exist any more. */
  readonly stack: string;
  /** The name of the new stack. Required unless `inPlace` is set. */
  readonly as?: string;
  readonly inPlace?: boolean;
  /** Confirms that the cluster which has been writing to the repository is permanently gone. */
  readonly takeOver?: boolean;
  /** The recovery target: a time, an LSN or the name of a restore point. By default, the end of the WAL archive. */
  readonly to?: string;
  /** The label of the backup to start from. By default, the last one before the recovery target. */
  readonly backup?: string;
  /** The PostgreSQL version that served clients at the recovery target, if there has been an upgrade since. */
  readonly postgres?: number;
  readonly repository?: RepositoryName;
  /** The time as of which a bucket with versioning is read. */
  readonly repositoryAt?: string;
  /** With `as`: one node on the current Docker Engine, which only reads the repository and contacts none of the stack's hosts. */
  readonly local?: boolean;
  readonly yes?: boolean;
}

/**
 * Point-in-time recovery of a whole cluster: into a new stack with the same config but its own ports, passwords and backups, or in place of
 * the current data, which is kept aside. Returns the exit code.
 */
export async function restore(options: RestoreOptions): Promise<number> {
  const { stack, as, to, backup, postgres } = options;
  // Parsed once, because "an hour ago" would move between attempts.
  const target = to === undefined ? undefined : parseRecoveryTarget(to);
  const tried: number[] = [];
  for (let version = postgres; ; ) {
    try {
      return await restoreVersion({ ...options, ...(version && { postgres: version }) }, target);
    } catch (error) {
      if (!(error instanceof RepositoryFailure)) throw error;
      // Each PostgreSQL version has its own backups, so a target before an upgrade is in those of the previous version.
      const mayBeOlder = error instanceof RecoveryTargetNotCovered && postgres === undefined && (target || backup);
      version = mayBeOlder ? error.otherVersions.find((each) => !tried.includes(each)) : undefined;
      if (version === undefined)
        throw new UserError(
          `${error.message}${await suggestOtherRepository(options)}${as ? `\n${retryAdvice(as)}` : ""}`,
        );
      if (!as) {
        const command = `${commandLine("restore")} --stack ${stack} --as NEW --postgres ${version}${to ? ` --to ${shellQuote(to)}` : ""}${backup ? ` --backup ${shellQuote(backup)}` : ""}`;
        throw new UserError(
          `${error.message}\nThe backups of PostgreSQL ${version} may cover this recovery target. To restore them as a new stack: ${command}`,
        );
      }
      tried.push(version, versionOf(await loadSpecFromFile(projectDir, as)));
      say(
        `The backups of PostgreSQL ${tried.at(-1)} do not cover the recovery target: trying those of PostgreSQL ${version}.`,
      );
    }
  }
}

/** Lists the other PostgreSQL versions of which the repository has backups, newest first. */
async function findOtherVersions(
  job: Container,
  { source, backups, repositoryAt }: RestoreRun,
): Promise<readonly number[]> {
  const scopes = scopesOfOtherVersions(source);
  // Without any, a bucket's earlier state is an error, which the caller is about to report for this version.
  const stored = await readStoredBackups(job, backups, scopes, repositoryAt).catch((error) =>
    repositoryAt && error instanceof UserError ? [] : Promise.reject(error),
  );
  return scopes.filter(({ name }) => stored.some(({ scope }) => scope === name)).map(({ postgres }) => postgres);
}

async function restoreVersion(options: RestoreOptions, target: RecoveryTarget | undefined): Promise<number> {
  const { stack, as, inPlace } = options;
  if (!as === !inPlace)
    throw new UserError(
      "Give either --as NEW, which restores into a new stack, or --in-place, which replaces the data of this stack.",
    );
  if (options.local && !as)
    throw new UserError("--local needs --as NEW: it restores into a new stack on this machine.");
  if (as === stack)
    throw new UserError("--as needs the name of a new stack. To replace the data of this stack, use --in-place.");
  const goal = target
    ? `back to ${target.text}`
    : options.backup
      ? `as far as the backup ${options.backup} reaches`
      : "to the latest archived state";
  await using locks = new AsyncDisposableStack();
  const lock: Lock = async (cluster) => locks.use(await lockCluster(cluster, "restore", { excludesCopies: true }));
  const context = await (hasStackFile(stack) ? prepareStack(options, goal, lock) : prepareProgram(options, goal, lock));
  const { plan, image } = context;
  const nodes = await listDeployedNodes(plan);
  const primaries = await readPrimaries(plan);
  const seedNodes = await chooseSeedNodes(plan, image, primaries);
  if (inPlace) await discardRestored(plan, image, seedNodes); // left by an attempt that was killed
  const run = { ...context, options, target, seedNodes };
  let emptyStanzas: readonly string[] = [];
  await heldLock(plan.stack)?.beginCopy();
  const interruption = await interruptibly(async (interrupted) => {
    try {
      emptyStanzas = await restoreScopes(run, interrupted);
    } catch (error) {
      for (const node of inPlace ? await discardRestored(plan, image, seedNodes) : []) {
        const remove = `${dockerCommand(plan, "exec", node)} rm -r ${paths.dataVolume}/restored.restoring`;
        say(`The next restore reuses the files that were copied to ${node}. To delete them instead: ${remove}`);
      }
      if (interrupted.aborted) say(`Interrupted. ${as ? retryAdvice(as) : "Nothing was changed."}`);
      else if (error instanceof RepositoryFailure)
        throw error; // `restore` may try another version, or name the other repository
      else throw as && error instanceof UserError ? new UserError(`${error.message}\n${retryAdvice(as)}`) : error;
    }
    return interrupted.reason as number | undefined;
  });
  if (interruption) return interruption;
  await heldLock(plan.stack)?.endCopy();
  // The swap would leave such a node running, with the old data.
  const added = (await listDeployedNodes(plan)).find(
    (each) => !nodes.includes(each) && !plan.nodes.some((node) => placeOf(node) === each),
  );
  if (added)
    throw new UserError(
      `The node ${added} was added during the restore. Nothing was changed: run the restore again, with the current stack file.`,
    );
  if (as) markRestored(stack, as, options.local);
  const refusal = inPlace ? await confirmAndSwap(run, primaries, goal) : 0;
  if (refusal) return refusal;
  const exitCode = await (run.inProgram ? startProgramCluster(run) : startStack(plan.stack));
  // The backups in these stanzas belong to a server that no longer exists.
  for (const name of exitCode === 0 ? repositoryContainers(plan) : [])
    for (const stanza of emptyStanzas) await containerOf(plan, name).run(["backup", "forget", stanza]);
  return exitCode ?? 0;
}

/** Takes the lock of the cluster that gets the data. */
type Lock = (cluster: ClusterSpec) => Promise<unknown>;

const placeOf = ({ name, host }: { readonly name: string; readonly host?: string | undefined }) =>
  host ? `${name} on host ${host}` : name;

const listDeployedNodes = async (plan: ClusterPlan): Promise<string[]> =>
  (await readDeployedContainers(plan)).filter(isNode).map(placeOf);

/** Runs `up` on the restored data. That also applies the pending edits of the stack file, which `up` may refuse. */
async function startStack(stack: string): Promise<number> {
  try {
    // The operator chose this recovery target, so declared objects that the restored data lacks, such as all slots, are recreated.
    return await up({ stack, yes: true, isAfterRestore: true });
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    throw new UserError(
      `${error.reason}\nThe restored data is in place, but \`up\` refuses an edit of ${stackConfigPath(stack)}. Undo that edit, then finish the restore: ${commandLine("up")} --stack ${stack} --allow-data-loss`,
    );
  }
}

/** Prepares a restore from a stack file: writes the new stack's file for `--as`, and builds the image. */
async function prepareStack(options: RestoreOptions, goal: string, lock: Lock): Promise<RestoreContext> {
  const { stack, as, local } = options;
  const current = await loadSpecFromFile(projectDir, stack);
  const text = await stackFileToRestore(current, options);
  const source = specFromText(stack, text);
  const { host, ...withoutHost } = chooseRepository(source, options.repository);
  const backups = local || host === undefined ? withoutHost : { ...withoutHost, host };
  const repositoryAt = parseRepositoryTime(options.repositoryAt, backups);
  if (!local) await refuseIncompleteCluster(source, backups);
  say(`${as ?? stack}: restoring ${goal}`);
  if (local || !isMultiHost(source)) await prepare({ docker: "install", baseImage: true });
  await (local ? refuseAbsentVolume(stack, backups) : refuseOtherProject(stack, { hosts: source.hosts }));
  if (as && (await nextStepOrRefuse({ source, as, local })) === "writeStackFile")
    await writeStackFile(stack, local ? localStackFile(text) : text, as, local);
  const spec = await loadSpecFromFile(projectDir, as ?? stack);
  const plan = planCluster(spec);
  const prepared = await prepare({ pulumi: true, stack: plan.stack });
  await lock(spec);
  await ensureStack(prepared, stack, createProgress()); // on another machine, Pulumi needs it to decrypt the secrets
  const secrets = await readRepositorySecrets(prepared, stack, backups);
  await buildImage(prepared, plan);
  if (!local && !repositoryAt && source.postgres === current.postgres)
    await archiveCurrentWal(planCluster(source), backups);
  return { source, backups, secrets, repositoryAt, plan, prepared, image: imageOf(spec).name };
}

async function prepareProgram(
  { stack, as, postgres, repository, repositoryAt }: RestoreOptions,
  goal: string,
  lock: Lock,
): Promise<RestoreContext> {
  await lock(await loadProgramSpec(stack));
  const context = await prepareProgramCluster(stack, repository);
  if (as || postgres)
    throw new UserError(
      `--as and --postgres need a stack file, and a program declares ${stack}. Use --in-place or --database.`,
    );
  const time = parseRepositoryTime(repositoryAt, context.backups);
  await nextStepOrRefuse(context);
  say(`${stack}: restoring ${goal}`);
  if (!time) await archiveCurrentWal(context.plan, context.backups);
  return { ...context, repositoryAt: time };
}

/** Returns the step that phase.ts gives for the destination, or throws its refusal as a UserError. `volume`: that of `volumeJob`. */
async function nextStepOrRefuse(destination: Destination, volume?: string): Promise<Step> {
  const { source, as } = destination;
  const stack = as ?? source.stack;
  const step = nextStep(await readPhase(destination), as ? "asNew" : "inPlace");
  switch (step) {
    case "refuseNameTaken":
      throw new UserError(
        `Stack ${stack} already exists: ${stackConfigPath(stack)}. Choose another name for the new one.`,
      );
    case "refuseExistingData":
      throw new UserError(
        `The volume ${volume} already holds a database. If an interrupted restore has left it, remove the first line of ${stackConfigPath(stack)}, then: ${commandLine("up")} --stack ${stack}. To delete it: ${commandLine("destroy")} --stack ${stack} --delete-data`,
      );
    case "refuseUpgrading":
      throw new UserError(
        `Stack ${stack} is being upgraded. Restore it with --as NEW, or end the upgrade first: ${commandLine("upgrade")} --stack ${stack} ${otherVersionOf(source)! > versionOf(source) ? "--abandon" : "--done"}`,
      );
    default:
      return step;
  }
}

/** Returns the text of the stack file with only one set of nodes, of the version whose backups are restored. */
async function stackFileToRestore(
  current: ClusterSpec,
  { stack, inPlace, postgres = versionOf(current) }: RestoreOptions,
): Promise<string> {
  if (!versions.includes(postgres)) throw new UserError(`--postgres takes one of the versions ${versions.join(", ")}.`);
  if (inPlace && postgres !== versionOf(current))
    throw new UserError("Backups of another PostgreSQL version can only be restored as a new stack: --as NEW");
  if (inPlace) await nextStepOrRefuse({ source: current });
  const written = readStackFile(projectDir, stack);
  const text = otherVersionOf(current) ? withoutOtherVersionNodes(stack, written) : written;
  return postgres === versionOf(current) ? text : withVersion(stack, text, postgres);
}

/** Where `backup restore` reads the query that sets the current passwords. */
const passwordsFile = "/run/postgresql/passwords.sql";

interface RestoreRun extends RestoreContext {
  readonly options: RestoreOptions;
  readonly target: RecoveryTarget | undefined;
  /** For each scope, the node that receives the restored data. */
  readonly seedNodes: readonly string[];
}

/**
 * Restores each scope; an in-place restore writes beside the current data. Returns the stanzas of the subscribers that start empty after an
 * in-place restore, because they have no backup from before the recovery target.
 */
async function restoreScopes(run: RestoreRun, interrupted: AbortSignal): Promise<readonly string[]> {
  const { options, target, source, plan, seedNodes, repositoryAt } = run;
  const { as, inPlace, takeOver, backup, local } = options;
  const sources = planCluster(source);
  const isSubscriber = ({ name }: { readonly name: string }) =>
    plan.logical !== undefined && name !== plan.logical.publisher;
  // Restore points, LSNs and backup labels refer to the publisher, so it goes first. Subscribers recover to the time that it reached.
  let subscriberTarget = target;
  const scopes = [...plan.scopes.entries()].toSorted(
    ([, a], [, b]) => Number(isSubscriber(a)) - Number(isSubscriber(b)),
  );
  const emptyStanzas: string[] = [];
  for (const [index, scope] of scopes) {
    const { stanza } = local ? clientScope(sources) : sources.scopes[index]!;
    const node = plan.nodes.find((node) => node.name === seedNodes[index])!;
    await using job = await startRestoreJob(run, node);
    await using receiver = await startReceiverJob(run, node);
    const volumeJob = (receiver ?? job).container;
    interrupted.addEventListener("abort", () => job[Symbol.asyncDispose]());
    interrupted.throwIfAborted();
    if (as) {
      await nextStepOrRefuse({ source, as, volumeJob }, node.volumeMount.volume);
      if (!local) await refuseExistingStanza(job.container, run.backups, scope.stanza, as);
    } else if (!takeOver) await refuseOtherWriter(run, job.container, volumeJob, stanza);
    await job.container.run(["sh", "-c", `cat > ${passwordsFile}`], await buildPasswordQuery(run, scope));
    const subscribes = isSubscriber(scope);
    const data = as ? restorePaths.data : restorePaths.restored;
    const recovery = subscribes ? [...targetOptions(subscriberTarget), "--follows"] : targetOptions(target, backup);
    const report = (line: string) => say(plan.scopes.length > 1 ? `${scope.name}: ${line}` : line);
    const findVersions = subscribes ? undefined : () => findOtherVersions(job.container, run);
    const reached = await runRestore(job.container, [stanza, data, ...recovery], report, {
      repositoryAt,
      findOtherVersions: findVersions,
    });
    if (receiver && reached !== null) {
      report(`transferring the restored data to host ${node.host}`);
      await transferData(job.container, volumeJob, data, report);
    }
    if (reached === null) {
      if (inPlace) emptyStanzas.push(scope.stanza);
      report("has no backup from before the recovery target, so it starts empty");
    } else if (!subscribes && target && target.type !== "time") subscriberTarget = parseRecoveryTarget(reached);
  }
  return emptyStanzas;
}

/** Asks for confirmation, and swaps the restored data in. Returns 0 to go on, or the command's exit code. */
async function confirmAndSwap(run: RestoreRun, primaries: Primaries, goal: string): Promise<number> {
  const { options, plan, image, seedNodes } = run;
  const question = `Restore ${plan.stack} ${goal}? Its current data is replaced, and kept aside; clients are disconnected for some seconds.`;
  if (!options.yes && isInteractive() && !(await confirm(question))) {
    await discardRestored(plan, image);
    say("Nothing was changed.");
    return 1;
  }
  if (!isDeepStrictEqual(await readPrimaries(plan), primaries)) {
    await discardRestored(plan, image);
    throw new UserError("A failover happened during the restore. Nothing was changed: run the restore again.");
  }
  const interruption = await interruptibly(async (interrupted) => {
    interrupted.addEventListener("abort", () => say("Interrupted: stopping as soon as the restored data is in place."));
    await claimRepository(run);
    await swapData(plan, image, seedNodes);
    return interrupted.reason as number | undefined;
  });
  // A program's cluster is started even so: without a refresh, `pulumi up` would not notice the stopped containers.
  if (run.inProgram) return 0;
  if (interruption)
    say(`The restored data is in place. To start the cluster: ${commandLine("up")} --stack ${plan.stack}`);
  return interruption ?? 0;
}

/** Builds only the stack's image, which `up` would build anyway. */
async function buildImage(prepared: Prepared, { stack, hosts }: ClusterPlan): Promise<void> {
  const images = hosts.flatMap((host) => [nameOnHost("host", host), nameOnHost("image", host)]);
  const targets = ["--target", "**PostgresCluster::*", ...images.flatMap((name) => ["--target", `**::${name}`])];
  const imageOnly = ["--message", imageUpdateMessage, ...targets];
  const code = await runPulumi(prepared, ["up", "--yes", "--skip-preview", "--stack", stack, ...imageOnly], {
    [preflightDrift]: imageBuildOnly,
  });
  if (code !== 0) throw new UserError("The image could not be built: see the error above.");
}

/** Archives the current WAL file of a cluster that is still running, so that its latest commits can be restored too. */
async function archiveCurrentWal(plan: ClusterPlan, service: BackupService): Promise<void> {
  const container = containerOf(plan, withKind("backup", service));
  const state = (await container.inspect())?.State.Status;
  if (state && state !== "running")
    say(`${container.name} is ${state}: the latest commits may be missing from the WAL archive.`);
  if (state !== "running") return;
  say("Archiving the current WAL file first.");
  for (const { stanza } of plan.scopes) {
    const { exitCode, stderr } = await container.exec(["timeout", "120", "backup", "flush", stanza]);
    if (exitCode !== 0) say(`The latest commits could not be archived: ${stderr.trim() || "timed out after 120 s"}`);
  }
}
