import * as v from "valibot";
import { deriveShmSize } from "../../features/tuning/derive.ts";
import { tune } from "../../features/tuning/tune.ts";
import { isMultiHost } from "../../model/addresses.ts";
import { allContainers } from "../../model/clusterPlan.ts";
import {
  type ClusterSpec,
  type Mode,
  type NodeSpec,
  nodesWithClusterVersion,
  type ResourcesSpec,
  type RotationSpec,
  type SynchronousSpec,
  stableNameOf,
  stackConfigPath,
} from "../../model/clusterSpec.ts";
import { type Fault, Faults, type RawMapping } from "../../model/keys/faults.ts";
import type { Keys } from "../../model/keys/key.ts";
import { readParameters } from "../../model/keys/parameters.ts";
import { maxNameLength, wholeNumber } from "../../model/keys/schemas.ts";
import { Section } from "../../model/keys/section.ts";
import { defaultVersion } from "../../model/postgres/versions.ts";
import { commandName } from "../../util/commandLine.ts";
import { features } from "../features.ts";
import { planCluster } from "../planCluster.ts";
import { migrateFormat0Keys } from "./format0.ts";
import { readHost, readHosts, refuseSkippedVersion, refuseTooManyNodesPerHost } from "./hosts.ts";
import { configKeys, keys, secretKeys } from "./keys.ts";
import { expandDottedKeys, flattenParameters } from "./normalize.ts";

/** A stack's config before validation. */
export interface RawStack {
  readonly stack: string;
  /** The values by key, without the project's prefix. Keys listed in `secure` are left out. */
  readonly config: RawMapping;
  /** Keys whose value is encrypted, wholly or in part. Their values are neither examined nor shown. */
  readonly secure: readonly string[];
  /** Where the config comes from, for messages. The default is the path of the stack file. */
  readonly source?: string;
}

/**
 * Validates a stack config, and returns a spec with every default filled in. Pure, except that warnings about obsolete
 * keys and from features are passed to `note`.
 * @throws UserError listing every fault with its path, its value, and what is allowed.
 */
export function validateSpec(
  { stack, config: given, secure, source = stackConfigPath(stack) }: RawStack,
  note: (line: string) => void = () => {},
): ClusterSpec {
  const faults = new Faults(secure.filter((key) => !secretKeys.includes(key)));
  // An empty value counts as absent: Pulumi.yaml must give every key a default.
  const nonEmpty = Object.entries(given).filter(([, value]) => !isEmpty(value));
  const { config, notes } = migrateFormat0Keys(expandDottedKeys(Object.fromEntries(nonEmpty), configKeys));
  for (const line of notes) note(`${source}: ${line}.`);
  const root = new Section(faults, flattenParameters(config), keys, "");
  new Section(faults, { stack }, { stack: { schema: stackSchema } }, "").required("stack", "");

  const mode = root.required("mode", "async");
  const tuning = root.read("tuning");
  const limits = root.section("resources");
  const derivesShmSize = tuning === "auto" && limits.get("shmSize") === undefined;
  const resources = readResources(limits, derivesShmSize);
  const address = root.read("publishAddress");
  const { hosts, clientHosts } = readHosts(root, address);
  const version = root.read("postgres");
  const nodes = readNodes(root, { stack, mode, resources, derivesShmSize, hosts, version });
  for (const key of secretKeys) {
    if (root.get(key) === undefined) continue;
    root.refuse(key, "is not encrypted", "a secret", `pulumi config set --secret ${key}`);
  }
  const port = root.read("port");
  const coreSpec: Partial<ClusterSpec> = {
    stack,
    mode,
    port,
    readOnlyPort: root.readOr("readOnlyPort", Math.min(port + 1, 65_535)),
    publishAddress: resolvePublishAddress(root, hosts, address),
    database: root.read("database"),
    nodes,
    hosts,
    ...(isMultiHost({ hosts }) && { internalPorts: root.read("internalPorts") }),
    ...defined({ clientHosts, dnsName: root.read("dnsName") }),
    ...(mode === "quorum" && { synchronous: readSynchronous(root, nodesWithClusterVersion(nodes).length) }),
    ...(!root.read("fastFailover") && { fastFailover: false }),
    parameters: readParameters(root, { mode, isNodeOverride: false, postgres: version }),
    restart: root.read("restart"),
    ...(version !== defaultVersion && { postgres: version }),
    rotation: readRotation(root),
    certificates: readCertificates(root),
    ...defined({
      baseBackupMaxRate: root.section("baseBackup").read("maxRate"),
      subnet: root.read("subnet"),
      updated: root.read("updated"),
    }),
  };
  const spec = coreSpec as ClusterSpec;
  if (tuning === "auto") Object.assign(spec, { tuning }, tune(spec, resources));
  for (const { read } of features) Object.assign(spec, read?.(root, spec, secure));
  if (root.get("mode") === mode) refuseKeysOfOtherModes(root, keys, mode);
  faults.throwIfAny(source);
  refuseCollisions(faults, spec);
  faults.throwIfAny(source);
  for (const { notes } of features) for (const line of notes?.(root, spec) ?? []) note(`${source}: ${line}.`);
  return spec;
}

type Root = Section<typeof keys>;

/** Drops the properties whose value is undefined. */
const defined = <T extends object>(all: T) =>
  Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)) as {
    readonly [K in keyof T]?: Exclude<T[K], undefined>;
  };

/** The spec's `publishAddress`. With several hosts, each publishes on its own address, unless the key is 0.0.0.0. */
function resolvePublishAddress(root: Root, hosts: ClusterSpec["hosts"], address: string): string {
  if (!isMultiHost({ hosts })) return address;
  if (root.get("publishAddress") === undefined) return hosts[0]?.address ?? address;
  if (address !== "0.0.0.0")
    root.refuse("publishAddress", "is set together with `hosts`", "0.0.0.0, or no value: each host uses its own");
  return address;
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null || value === "") return true;
  return typeof value === "object" && Object.keys(value).length === 0;
}

/** A stack name that both Docker and Pulumi accept, and that is short enough to be combined with a node's name. */
const stackSchema = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9_.-]*$/, "can't be used in the names of containers"),
  v.maxLength(40, "is too long: containers and volumes are named after it"),
  v.description("letters, digits, `_`, `.` and `-`, beginning with a letter or digit, up to 40 characters"),
);

/** The cluster-wide values that reading a node depends on. */
interface ClusterContext {
  readonly stack: string;
  readonly mode: Mode;
  /** The default limits of a node. */
  readonly resources: ResourcesSpec;
  /** Whether the default of a node's `shmSize` follows from that node's memory. */
  readonly derivesShmSize: boolean;
  readonly hosts: ClusterSpec["hosts"];
  /** The cluster's major version of PostgreSQL. */
  readonly version: number;
}

function refuseKeysOfOtherModes(section: Pick<Section, "get" | "refuse">, known: Keys, mode: Mode): void {
  for (const [key, { mode: keyMode }] of Object.entries(known)) {
    if (keyMode === undefined || keyMode === mode || section.get(key) === undefined) continue;
    section.refuse(key, `belongs to mode ${keyMode}, but the mode is ${mode}`, `nothing in mode ${mode}`, "remove it");
  }
}

function readNodes(
  root: Root,
  { stack, mode, resources, derivesShmSize, hosts, version }: ClusterContext,
): readonly NodeSpec[] {
  const sections = root.sections("nodes", "a list of nodes, each { name: pg-1 }");
  const names = sections.map((section) => section.get("name"));
  const dataFolder = root.section("storage").read("folder");
  const nodes = sections.map((section, index): NodeSpec => {
    const nodeVersion = section.read("postgres") ?? version;
    const first = names.indexOf(names[index]);
    if (first < index && names[index] !== undefined) {
      section.refuse("name", `is the same as nodes[${first}].name`, "a name that no other node has");
    }
    if (root.get("mode") === mode) refuseKeysOfOtherModes(section, keys.nodes.keys, mode);
    return {
      name: section.required("name", "", nodeNameSchema(stack)),
      parameters: readParameters(section, { mode, isNodeOverride: true, postgres: nodeVersion }),
      resources: readResources(section.section("resources"), derivesShmSize, resources),
      ...(nodeVersion !== version && { postgres: nodeVersion }),
      ...readHost(section, hosts),
      ...defined({
        directPort: section.read("directPort"),
        dataFolder: section.section("storage").read("folder") ?? dataFolder,
      }),
      ...(mode === "logical" &&
        defined({ port: section.read("port"), follows: section.read("follows"), succeeds: section.read("succeeds") })),
    };
  });
  refuseTooManyNodesPerHost(root, nodes);
  refuseSkippedVersion(root, nodes, version);
  refuseInvalidVersionMix(root, nodes, mode);
  if (nodesWithClusterVersion(nodes).length === 1 && mode !== "async") {
    const reason = mode === "quorum" ? "commits wait for a standby" : "a publisher needs a subscriber";
    root.refuse("nodes", `are too few for mode ${mode}: ${reason}`, "two nodes or more", "add one, or use mode async");
  }
  return nodes;
}

/** Nodes may differ in version only as in a major upgrade: two equivalent sets, each able to run the cluster alone. */
function refuseInvalidVersionMix(root: Root, nodes: readonly NodeSpec[], mode: Mode): void {
  const others = nodes.filter(({ postgres }) => postgres !== undefined);
  const allowed = "nodes with the cluster's version and, during an upgrade, the same number with one other version";
  const refuse = (problem: string) =>
    root.refuse("nodes", problem, allowed, `\`${commandName("upgrade")}\` declares them`);
  if (others.length === 0) return;
  const signatureOf = (subset: readonly NodeSpec[]) =>
    subset
      .map((node) => `${stableNameOf(node)} ${node.port}`)
      .sort()
      .join();
  if (others.length === nodes.length) refuse("all have a version of PostgreSQL that differs from the cluster's");
  else if (new Set(others.map(({ postgres }) => postgres)).size > 1)
    refuse("have more than two versions of PostgreSQL");
  else if (others.length !== nodes.length - others.length) refuse("are not split evenly between the two versions");
  else if (mode === "logical" && signatureOf(others) !== signatureOf(nodesWithClusterVersion(nodes)))
    refuse("don't match between the two versions: `succeeds` or `port` differs");
}

/** A node's name must be a DNS label. The longest name derived from it, that of its data volume, limits its length. */
function nodeNameSchema(stack: string) {
  const maxLength = maxNameLength - `${stack}--data`.length;
  return v.pipe(
    v.string("is not text"),
    v.regex(/^[a-z](?:[a-z0-9-]*[a-z0-9])?$/, "is not a valid DNS label"),
    v.maxLength(maxLength, `is too long: ${stack}-NAME-data must fit into ${maxNameLength} characters`),
    v.notValues(["arbiter", "proxy", "backup"], "is taken: every cluster has a container of that name"),
    v.notValues(["localhost"], "is reserved: in every container, it resolves to that container itself"),
    v.description(`lower-case letters, digits and hyphens, beginning with a letter, up to ${maxLength} characters`),
  );
}

/** Reads resource limits. For a node, `inherited` has the cluster's limits as defaults. */
function readResources(
  given: Section<typeof keys.resources.keys>,
  derivesShmSize: boolean,
  inherited?: ResourcesSpec,
): ResourcesSpec {
  const cpus = given.read("cpus") ?? inherited?.cpus;
  const memory = inherited ? given.readOr("memory", inherited.memory) : given.read("memory");
  const defaultShmSize = derivesShmSize ? deriveShmSize(memory) : inherited?.shmSize;
  return {
    memory,
    shmSize: defaultShmSize ? given.readOr("shmSize", defaultShmSize) : given.read("shmSize"),
    ...(cpus !== undefined && { cpus }),
  };
}

function readSynchronous(root: Root, nodes: number): SynchronousSpec {
  const given = root.section("synchronous");
  const standbys = Math.max(1, nodes - 1);
  const range = standbys === 1 ? "1" : `1 to ${standbys}`;
  return {
    number: given.readOr("number", 1, wholeNumber(1, standbys, `${range}, as there are ${nodes} nodes`)),
    dataDurability: given.read("dataDurability"),
  };
}

/** Refuses a node that is named like another container, and a port that is published twice on one host. */
function refuseCollisions(faults: Faults, spec: ClusterSpec): void {
  const containers = allContainers(planCluster(spec));
  for (const [index, { name }] of spec.nodes.entries()) {
    if (containers.filter((each) => each.name === name).length === 1) continue;
    const problem = "is the name of another container that this cluster has";
    faults.add({ path: `nodes[${index}].name`, value: name, problem, allowed: "another name" });
  }
  // By key, because most keys publish the same port on every host.
  const collisions = new Map<string, Fault>();
  for (const onHost of Map.groupBy(containers, ({ host }) => host).values()) {
    const taken = new Map<number, string>();
    for (const { key, external } of onHost.flatMap(({ ports }) => ports)) {
      const other = taken.get(external);
      if (other === undefined) taken.set(external, key);
      else
        collisions.set(key, {
          path: key,
          value: external,
          problem: `is taken by \`${other}\``,
          allowed: "an unused port",
        });
    }
  }
  for (const fault of collisions.values()) faults.add(fault);
}

function readRotation(root: Root): RotationSpec {
  const given = root.section("rotation");
  const ca = given.read("ca");
  // One CA signs, and at most one more is trusted, so that clients always know one of the two during a rotation.
  const retired = wholeNumber(Math.max(0, ca - 2), ca - 1, `${ca - 1}, or ${ca - 2} during a CA rotation`);
  return {
    passwords: given.read("passwords"),
    certificates: given.read("certificates"),
    ca,
    retiredCa: ca > 2 ? given.required("retiredCa", ca - 1, retired) : given.readOr("retiredCa", 0, retired),
  };
}

function readCertificates(root: Root): ClusterSpec["certificates"] {
  const given = root.section("certificates");
  const days = given.read("days");
  if (days === undefined) {
    const caDays = given.read("caDays");
    return { days: caDays, caDays };
  }
  // A certificate may be signed when only a third of the CA's validity is left, and must not outlive the CA.
  const caDays = wholeNumber(3 * days, 36_500, `a whole number from 3 × \`days\` (${3 * days}) to 36500`);
  return { days, caDays: given.readOr("caDays", Math.max(3650, 3 * days), caDays) };
}
