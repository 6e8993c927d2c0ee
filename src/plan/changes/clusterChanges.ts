import { howToMoveData } from "../../cluster/nodes/dataFolder.ts";
import { allHosts, findHost, isMultiHost, publishAddressesOf } from "../../model/addresses.ts";
import { buildArgsOf } from "../../model/buildArgs.ts";
import { type Change, change, difference, markAccessLoss } from "../../model/change.ts";
import { type ClusterSpec, projectName } from "../../model/clusterSpec.ts";
import { describeDurability, isLoopback, toleratedNodeLosses } from "../../model/guarantees.ts";
import { formatNumber } from "../../model/keys/parameters.ts";
import { versionOf, versionOfNode } from "../../model/postgres/versions.ts";
import { commandName } from "../../util/commandLine.ts";

/** The changes for added and removed nodes. `kept` names the nodes that both specs have. */
export function membershipChanges(old: ClusterSpec, spec: ClusterSpec, kept: readonly string[]): readonly Change[] {
  if (kept.length === 0) {
    return change(
      "refused",
      ["all current nodes would be removed"],
      [],
      "add the new nodes first, then remove the old ones",
    );
  }
  const notKept = ({ nodes }: ClusterSpec) => nodes.map(({ name }) => name).filter((name) => !kept.includes(name));
  const rate = spec.baseBackupMaxRate;
  const estimate = rate ? `, ${Math.ceil(2 ** 30 / rate)} s per GB` : "";
  const addedNode = (name: string): Change[] => {
    const { postgres, follows: publisher } = spec.nodes.find((node) => node.name === name)!;
    const upgradeText = `new, with PostgreSQL ${postgres}; \`${commandName("upgrade")}\` makes it replicate from the other nodes`;
    if (postgres) return change("clone", [upgradeText], [name]);
    if (spec.logical && !publisher && name !== spec.logical.publisher)
      return change("copy", ["a new subscriber"], [name]);
    return change("clone", [`new; reads the whole database once${estimate}`], [name]);
  };
  return [
    ...notKept(spec).flatMap(addedNode),
    ...notKept(old).flatMap((name) => change("remove", ["removed"], [name])),
  ];
}

/** The changes to the container of a node that both specs have. */
export function containerChanges(old: ClusterSpec, spec: ClusterSpec, name: string): readonly Change[] {
  const before = old.nodes.find((node) => node.name === name)!;
  const after = spec.nodes.find((node) => node.name === name)!;
  const [was, is] = [before.resources, after.resources];
  // A change of the cluster's version is reported once, by `clusterChanges`.
  const versions =
    versionOf(old) === versionOf(spec)
      ? difference("postgres", versionOfNode(old, before), versionOfNode(spec, after))
      : [];
  const moved = isMultiHost(old) && isMultiHost(spec) ? difference("host", before.host, after.host) : [];
  const folders = moved.length > 0 ? [] : difference("storage.folder", before.dataFolder, after.dataFolder);
  return [
    ...change("refused", versions, [name], versionChangeWarning),
    ...change("refused", folders, [name], howToMoveData),
    ...change(
      "clone",
      moved,
      [name],
      `its old data volume stays on host ${before.host}${before.port ? ", with its local tables: a subscriber starts empty, and copies the published ones again" : ""}`,
    ),
    ...change("replace", difference("shmSize", formatSize(was.shmSize), formatSize(is.shmSize)), [name]),
    ...change("inPlace", difference("memory", formatSize(was.memory), formatSize(is.memory)), [name]),
    ...change("inPlace", difference("cpus", was.cpus, is.cpus), [name]),
  ];
}

const formatSize = (bytes: number | undefined) => bytes && formatNumber(bytes, "B");

const newConnectionString = "clients need the new connection string";

function hostChanges({ hosts: old, ...was }: ClusterSpec, { hosts, ...is }: ClusterSpec): readonly Change[] {
  if (!isMultiHost({ hosts: old }) || !isMultiHost({ hosts })) {
    const namesIn = (all: ClusterSpec["hosts"]) => all.map(({ name = "the current Docker Engine" }) => name).join(", ");
    return change("network", difference("hosts", namesIn(old), namesIn(hosts)), [], newConnectionString);
  }
  const removed = old.filter(({ name }) => !findHost(hosts, name)).map(({ name }) => `host ${name} is removed`);
  const added = hosts.filter(({ name }) => !findHost(old, name)).map(({ name }) => `host ${name} is new`);
  const moved = hosts.filter(({ name, address }) => (findHost(old, name)?.address ?? address) !== address);
  const addresses = moved.flatMap(({ name, address }) =>
    difference(`host ${name}`, findHost(old, name)!.address, address),
  );
  const movedNodes = is.nodes.filter(({ host }) => moved.some(({ name }) => name === host)).map(({ name }) => name);
  const ports = difference("internalPorts", was.internalPorts, is.internalPorts);
  return [
    ...change("reload", removed, [], "clients skip a removed host; drop its address from connection strings and DNS"),
    ...change("reload", added),
    ...markAccessLoss(change("proxy", addresses, [], newConnectionString)),
    ...(movedNodes.length > 0 ? change("replace", addresses, movedNodes) : []),
    ...change("network", ports, [], "the hosts' firewalls must allow the new ports"),
  ];
}

function clientHostChanges(old: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  const list = ({ clientHosts }: ClusterSpec) =>
    clientHosts?.map(({ name, address }) => `${name} (${address})`).join(", ");
  const edit = difference("client hosts", list(old), list(spec));
  const removed = old.clientHosts?.find(({ name }) => !findHost(allHosts(spec), name));
  const converted = allHosts(spec)
    .filter(({ name, docker, role }) =>
      allHosts(old).some((each) => (each.name === name || each.docker === docker) && each.role !== role),
    )
    .map(({ name }) => `host ${name} changes its role`);
  return [
    ...change("refused", converted, [], "remove the host with one `up`, delete its volumes, and add it with the next"),
    ...(removed
      ? markAccessLoss(change("reload", edit, [], `applications on ${removed.name} can no longer connect to 127.0.0.1`))
      : change("reload", edit)),
  ];
}

/** The changes to the keys that apply to the whole cluster, except for `parameters` and the keys of features. */
export function clusterChanges(old: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  const synchronous =
    old.mode === spec.mode
      ? [
          ...difference("synchronous.number", old.synchronous?.number, spec.synchronous?.number),
          ...difference(
            "synchronous.dataDurability",
            old.synchronous?.dataDurability,
            spec.synchronous?.dataDurability,
          ),
        ]
      : difference("mode", old.mode, spec.mode);
  const isLessDurable = toleratedNodeLosses(spec) < toleratedNodeLosses(old);
  // If the key is removed, the network keeps its current subnet.
  const subnet = spec.subnet ? difference("subnet", old.subnet, spec.subnet) : [];
  const maxRate = difference(
    "baseBackup.maxRate",
    formatSize(old.baseBackupMaxRate),
    formatSize(spec.baseBackupMaxRate),
  );
  return [
    ...hostChanges(old, spec),
    ...clientHostChanges(old, spec),
    ...change("reload", difference("dnsName", old.dnsName, spec.dnsName)),
    ...change("network", subnet),
    ...change("refused", difference("postgres", versionOf(old), versionOf(spec)), [], versionChangeWarning),
    ...imageChanges(old, spec),
    ...endpointChanges(old, spec),
    ...change("reload", synchronous, [], isLessDurable && `from now on: ${describeDurability(spec)}`),
    ...fastFailoverChanges(old, spec),
    ...databaseNameChanges(old, spec),
    ...rotationChanges(old, spec),
    ...change("inPlace", difference("restart", old.restart, spec.restart)),
    ...change("inPlace", maxRate),
  ];
}

function fastFailoverChanges(old: ClusterSpec, { fastFailover }: ClusterSpec): readonly Change[] {
  const wasSynchronous = old.mode === "quorum" || old.nodes.some(({ follows }) => follows);
  const slower =
    "if the primary is frozen or partitioned, or its host is lost, writes stop for about 25 s instead of 3 to 5 s";
  const edit = difference("fastFailover", old.fastFailover ?? true, fastFailover ?? true);
  return change("reload", edit, [], wasSynchronous && fastFailover === false && slower);
}

/**
 * The changes to secrets. A lowered generation, as after a git revert or on an older branch, is refused: the replaced
 * secrets no longer exist, so `up` would create new ones that no client has.
 */
function rotationChanges(old: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  const [was, is] = [old.rotation, spec.rotation];
  const passwords = difference("rotation.passwords", was.passwords, is.passwords);
  const ca = difference("rotation.ca", was.ca, is.ca);
  const lowered = [...(is.passwords < was.passwords ? passwords : []), ...(is.ca <= was.retiredCa ? ca : [])];
  if (lowered.length > 0) {
    const currentCounters = Object.entries(was).map(([key, number]) => `${key}: ${number}`);
    const danger = `the old secrets can't be restored, and new ones would lock clients out. Keep rotation: { ${currentCounters.join(", ")} }`;
    return change("refused", lowered, [], danger);
  }
  const certificates = [
    ...difference("rotation.certificates", was.certificates, is.certificates),
    ...ca,
    ...difference("rotation.retiredCa", was.retiredCa, is.retiredCa),
    ...difference("certificates.days", old.certificates.days, spec.certificates.days),
    ...difference("certificates.caDays", old.certificates.caDays, spec.certificates.caDays),
  ];
  return [
    ...change("reload", passwords, [], newConnectionString),
    ...change("reload", certificates, [], is.retiredCa > was.retiredCa && "clients need the new ca.crt"),
  ];
}

const versionChangeWarning = `a data directory can't change its major version: \`${commandName("upgrade")}\` adds nodes with the other version, which replicate until the cutover`;

/** A new image replaces the nodes and the proxy. The pool keeps its image, so that its clients stay connected. */
function imageChanges(old: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  const packages = (each: ClusterSpec) => buildArgsOf(each).EXTENSIONS;
  const edits = [
    ...difference("updated", old.updated, spec.updated),
    ...difference("packages of extensions", packages(old), packages(spec)),
  ];
  return [...change("proxy", edits), ...change("replace", edits)];
}

/** The changes to the addresses and ports that clients connect to, except for the pool's. */
function endpointChanges(old: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  const subscribers = spec.nodes.flatMap(({ name, port }) => {
    const previous = old.nodes.find((node) => node.name === name);
    return previous ? difference(`port of ${name}`, previous.port, port) : [];
  });
  const ports = [
    ...difference("port", old.port, spec.port),
    ...difference("readOnlyPort", old.readOnlyPort, spec.readOnlyPort),
    ...subscribers,
  ];
  const [was, is] = publishAddressesOf(old, spec);
  const opened =
    isLoopback(was) &&
    !isLoopback(is) &&
    `${spec.allow ? "the machines in `allow`" : "other machines"} can reach the database, bypassing host firewalls`;
  const closed = !isLoopback(was) && isLoopback(is) && "other machines can no longer reach the database";
  const edits = [...difference("publishAddress", was, is), ...ports];
  const changes = change("proxy", edits, [], opened || closed || newConnectionString);
  // 0.0.0.0 includes the address that clients already use.
  return ports.length === 0 && is === "0.0.0.0" ? changes : markAccessLoss(changes);
}

/**
 * A change of `database`. It is the database of `connectionString`, so clients would reach a new, empty one. `up`
 * checks on the cluster whether the old database has been renamed (reconcile/refusals.ts).
 */
function databaseNameChanges(old: ClusterSpec, spec: ClusterSpec): readonly Change[] {
  const isDeclared = spec.databases.some(({ name }) => name === old.database);
  const name = difference("database", old.database, spec.database);
  if (spec.logical)
    return change("refused", name, [], "it can't be renamed in mode logical: subscribers connect to it by name");
  if (isDeclared) {
    const warning = `\`connectionString\` points to another database; the one for ${old.database} is now in \`connectionStrings\``;
    return markAccessLoss(change("reload", name, [], warning));
  }
  const keepBoth = `${projectName}:databases: [{ name: ${old.database} }]`;
  return change(
    "rename",
    name,
    [],
    `clients would find an empty database; \`up\` prints the command that renames the old one. To have both: ${keepBoth}`,
  );
}
