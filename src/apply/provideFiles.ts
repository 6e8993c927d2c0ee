import { hash } from "node:crypto";
import { basename } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { compareFiles, isBackupSecret, recordLoadedFiles, replaceFiles } from "../cluster/config/configVolume.ts";
import { nodeNameParameter } from "../cluster/config/patroni.ts";
import { filterRunning, reloadContainers } from "../cluster/config/reload.ts";
import { defaultParameters } from "../cluster/config/settings.ts";
import { findRemovedNodes } from "../cluster/nodes/removeNode.ts";
import { validateSettings } from "../cluster/nodes/validateSettings.ts";
import { findNewestNodes, hasUsableData } from "../cluster/nodes/volumes.ts";
import { refuseInvalidCertificate, refuseUntrustedCertificate } from "../cluster/pki/certificates.ts";
import { prepareBindMount } from "../docker/bindMount.ts";
import { findPingError } from "../docker/clusterContainers.ts";
import type { FileEntry } from "../docker/container.ts";
import { engineAt } from "../docker/engine.ts";
import { JobContainer } from "../docker/job.ts";
import { isOfSecondRepository, refuseUnusableBucket } from "../features/backups/probeBucket.ts";
import { refuseEmptyDatabase } from "../features/backups/refuseEmptyDatabase.ts";
import { drainMarkFile } from "../features/drain/mark.ts";
import { installerConfig } from "../features/serverCertificate/feature.ts";
import { refuseUnusableCertificate } from "../features/serverCertificate/preflight.ts";
import { findHost } from "../model/addresses.ts";
import { backupSecretsVolume, bindMountsOf, type ContainerPlan, type NodePlan } from "../model/clusterPlan.ts";
import type { HostSpec } from "../model/clusterSpec.ts";
import { paths, secretsFolder } from "../model/paths.ts";
import { environmentName, futureScopesKey } from "../plan/recordedSpec.ts";
import { filesDeferredOutput, requireEnv } from "../util/environment.ts";
import { writeStdout } from "../util/output.ts";
import { say } from "../util/progress.ts";
import { asYaml } from "../util/yaml.ts";

/**
 * Writes the files of /etc/postgres-cluster to this host's config volume: before the containers exist, and again after a change,
 * which running containers then reload. Prints a hash of the files.
 */
export async function provideFiles(): Promise<void> {
  const stack = requireEnv("STACK");
  const { HOST } = process.env;
  const unreachable = HOST && (await findPingError(engineAt()));
  if (unreachable) {
    say(`host ${HOST} is skipped; a later \`up\` will write its config files: ${unreachable}`);
    writeStdout(filesDeferredOutput);
    return;
  }
  const allContainers: readonly ContainerPlan[] = JSON.parse(requireEnv("CONTAINERS"));
  const allNodes = allContainers.filter(isNode);
  // With several hosts, each has its own hook.
  const containers = allContainers.filter(({ host }) => host === HOST);
  const nodes = containers.filter(isNode);
  const files = declaredFiles(allNodes);
  const image = requireEnv("IMAGE");
  for (const folder of bindMountsOf(containers)) await prepareBindMount(folder, stack, image);
  const { folder, volumeMount } = containers.find(({ name }) => name === "backup") ?? {};
  const repository = volumeMount ? process.env[environmentName("backup/pgbackrest.conf")] : undefined;
  await using job = await JobContainer.start({
    stack,
    purpose: "files",
    image,
    volumes: {
      [paths.config]: `${stack}-config`,
      ...(allNodes.length > 0 && { [`${paths.config}/${secretsFolder}`]: backupSecretsVolume(stack) }),
      ...(repository &&
        (folder ? { [folder.path]: `${folder.host}:ro` } : { [volumeMount!.path]: `${volumeMount!.volume}:ro` })),
      ...dataMounts(nodes),
    },
    ...(repository?.includes("repo1-s3") && { network: "bridge" }),
  });
  const texts = files.filter((file) => "text" in file);
  const links = files.filter((file) => "link" in file);
  const { present, changed, unread } = await compareFiles(job, texts);
  if (changed.some(({ path }) => path.startsWith("tls/"))) await refuseRejectedCertificate(job, stack);
  const certificate = changed.find(({ path }) => path === installerConfig);
  if (certificate) await refuseUnusableCertificate(JSON.parse(certificate.text), { stack, image, host: HOST });
  const second = allContainers.find(({ name }) => name === "backup-second");
  // A new host that does not use the bucket must not depend on it.
  if (second && changed.some(isOfSecondRepository) && (present.length > 0 || second.host === HOST))
    await refuseUnusableBucket(stack, image, findHost(JSON.parse(requireEnv("HOSTS")), second.host)!, files);
  const wanted = [
    drainMarkFile,
    ...files.map(({ path }) => path),
    ...containers.flatMap(({ installs }) => installs?.file ?? []),
  ];
  const removedNodes = await findRemovedNodes(stack, present, allNodes);
  // A removed node keeps its files: it runs until Pulumi deletes its container, at the end of `up`.
  const stale = present.filter((path) => !wanted.includes(path) && !removedNodes.includes(path.split("/")[0]!));
  await tryParameters(stack, nodes, new Set(changed.map(({ path }) => path)));
  if (stale.length > 0) await job.run(["rm", "-f", ...stale.map((path) => `${paths.config}/${path}`)]);
  await replaceFiles(job, [...changed, ...links]);
  const running = await filterRunning(containers);
  // The hook of a client host is told of no node.
  if (running.length === 0 && allNodes.length > 0) {
    const hasData = nodes.length > 0 && (await hasUsableData(job, nodes, image));
    if (!hasData && !(await hasDataOnOtherHost(stack, image, allNodes)))
      await refuseEmptyDatabase(job, stack, repository !== undefined);
  } else if (running.length > 0) await reloadContainers(running, unread);
  await recordLoadedFiles(job, texts, image);
  writeStdout(hash("sha256", JSON.stringify(files)).slice(0, 16));
}

const isNode = (each: ContainerPlan): each is NodePlan => each.role === "node";

const dataMounts = (nodes: readonly NodePlan[]): Record<string, string> =>
  Object.fromEntries(nodes.map(({ name, volumeMount }) => [`/volumes/${name}`, `${volumeMount.volume}:ro`]));

async function hasDataOnOtherHost(stack: string, image: string, nodes: readonly NodePlan[]): Promise<boolean> {
  const hosts: readonly HostSpec[] = JSON.parse(requireEnv("HOSTS"));
  const hasData = hosts.map(async ({ name, docker }) => {
    const hostNodes = nodes.filter(({ host }) => host === name);
    if (name === process.env.HOST || hostNodes.length === 0) return false;
    const options = { stack, purpose: "survey", image, volumes: dataMounts(hostNodes) };
    await using job = await JobContainer.start(options, engineAt(docker));
    return (await findNewestNodes(job, hostNodes)).size > 0;
  });
  return (await Promise.all(hasData)).includes(true);
}

/** Throws a UserError if the cluster's containers, or applications in its network, would reject the new certificate. */
async function refuseRejectedCertificate(job: JobContainer, stack: string): Promise<void> {
  const secrets = secretFiles();
  if (!secrets["tls/node.pem"]) return; // a client host without a pooler
  const tls = { authorities: secrets["tls/ca.crt"]!, certificate: secrets["tls/node.pem"]! };
  await refuseInvalidCertificate(job, stack, tls);
  await refuseUntrustedCertificate(job, stack, tls);
}

const secretFiles = (): Record<string, string> => JSON.parse(requireEnv("SECRETS"));

function initialSettings(scope: string) {
  const settings: Record<string, string> = JSON.parse(requireEnv("SETTINGS"));
  return parse(settings[scope] ?? settings[futureScopesKey]!);
}

/** Patroni merges all files in a node's folder. It reads `bootstrap.yml` only to initialise a new cluster. */
function declaredFiles(nodes: readonly NodePlan[]): FileEntry[] {
  const secrets = secretFiles();
  const texts = {
    ...Object.fromEntries(
      requireEnv("FILE_NAMES")
        .split(" ")
        .map((path) => [path, requireEnv(environmentName(path))]),
    ),
    ...Object.fromEntries(
      nodes.map(({ name, scope }) => [`${name}/bootstrap.yml`, asYaml({ bootstrap: { dcs: initialSettings(scope) } })]),
    ),
    ...secrets,
  };
  return [
    ...Object.entries(texts).map(([path, text]) => ({ path, text, mode: 0o600 })),
    ...nodes.map(({ name }) => ({ path: `${name}/cluster.yml`, link: "../patroni.yml" })),
    // pgBackRest includes `conf.d`. A restore includes `secrets` instead, which lacks the config of the cluster's servers.
    ...Object.keys(secrets)
      .filter(isBackupSecret)
      .flatMap((path) =>
        ["conf.d", "secrets"].map((folder) => ({
          path: `${basename(path, ".conf")}/${folder}/secrets.conf`,
          link: `../../${path}`,
        })),
      ),
  ];
}

/**
 * Tries the bootstrap parameters and each node's own parameters on a temporary server before a node gets them. Later edits of
 * the shared parameters are validated by the post-deploy hook.
 */
async function tryParameters(stack: string, nodes: readonly NodePlan[], changed: ReadonlySet<string>): Promise<void> {
  const isBootstrap = (await filterRunning(nodes)).length === 0;
  const trials = nodes.flatMap(({ name, scope, resources }) => {
    const shared = isBootstrap ? initialSettings(scope).postgresql.parameters : defaultParameters;
    const own = changed.has(`${name}/node.yml`) ? parse(requireEnv(environmentName(`${name}/node.yml`))) : {};
    const parameters = { ...shared, ...own.postgresql?.parameters };
    const knownGood = {
      ...defaultParameters,
      archive_command: parameters.archive_command,
      ...(nodeNameParameter in parameters && { [nodeNameParameter]: parameters[nodeNameParameter] }),
    };
    return isDeepStrictEqual(parameters, knownGood) ? [] : [{ parameters, resources }];
  });
  const distinct = new Map(trials.map((each) => [JSON.stringify(each), each]));
  for (const { parameters, resources } of distinct.values()) {
    await validateSettings(parameters, { stack, image: requireEnv("IMAGE"), resources });
  }
}
