import { commandName } from "../../util/commandLine.ts";
import { lookUp } from "../../util/lookUp.ts";
import type { Mode, Parameters } from "../clusterSpec.ts";
import { findParameter, knownParameters, type Parameter, type Unit, versionOf } from "../postgres/versions.ts";
import { type Fault, isMapping, suggest } from "./faults.ts";
import type { Section } from "./section.ts";

/** Parameters that a stack config may not set, by name or pattern, with the reason. The first match counts. */
const fixed: readonly (readonly [name: string | RegExp, reason: string])[] = [
  [/^(?:config_file|data_directory|hba_file|ident_file|external_pid_file)$/, "the image's paths are fixed"],
  [/^include(?:_dir|_if_exists)?$/, "Patroni writes the configuration files"],
  ["listen_addresses", "nodes must reach each other; `publishAddress` is the host's address for clients"],
  ["port", "it is 5432 on every node; the key `port` of the stack config is the one for clients"],
  [/^unix_socket_(?:directories|group|permissions)$/, "the node is administered through this socket"],
  [
    /^log(?:_destination|ging_collector|_directory|_filename|_file_mode|_rotation_.*|_truncate_on_rotation)$/,
    "the server writes to the container's log, which the command `logs` shows",
  ],
  ["ssl", "all network connections require TLS"],
  [/^ssl_(?!min_protocol_version$)/, "the cluster issues and installs its own certificates"],
  ["password_encryption", "passwords are stored as SCRAM-SHA-256 only"],
  [/^(?:krb_|gss_)/, "Kerberos authentication is not supported"],

  ["cluster_name", "Patroni sets it"],
  ["hot_standby", "standbys serve reads"],
  ["wal_level", "it is `logical` from the start, so that no mode needs a restart"],
  [/^primary_(?:conninfo|slot_name)$/, "Patroni sets it on each standby"],
  ["synchronous_standby_names", "Patroni sets it according to `mode` and `synchronous`"],
  ["recovery_min_apply_delay", "a delayed standby can't take over in a failover"],
  [/^(?:recovery_(?:target.*|end_command)|restore_command)$/, `\`${commandName("restore")}\` sets it during a restore`],
  [/^archive_(?!timeout$)/, "`backups` decides what is archived, and where"],
  ["restart_after_crash", "a server must restart automatically after a crash"],
  ["default_transaction_read_only", "the primary would refuse every application's writes"],

  [/^(?:fsync|full_page_writes|data_sync_retry)$/, "the wrong value loses or corrupts data after a crash"],
  [/^(?:zero_damaged_pages|ignore_.*)$/, "it hides data corruption; to rescue data, set it manually in one session"],
  [/^transaction_(?:deferrable|isolation|read_only)$/, "it applies to a single transaction"],
];

/**
 * Parameters that Patroni passes on the server's command line and reads only from the dynamic configuration, each with
 * its minimum in the parameter's unit. Patroni silently replaces a lower value with its own default (4.0.7,
 * ConfigHandler.CMDLINE_OPTIONS).
 */
const clusterWideMinimums: Readonly<Record<string, number>> = {
  max_connections: 25,
  max_locks_per_transaction: 32,
  max_prepared_transactions: 0,
  max_replication_slots: 4,
  max_wal_senders: 3,
  max_worker_processes: 2,
  track_commit_timestamp: 0,
  wal_keep_size: 16,
  wal_log_hints: 0,
};

/** A standby does not start if one of these is lower than its primary's (PostgreSQL manual, 26.4.3 Hot Standby). */
export const standbyLimits: readonly string[] = [
  "max_connections",
  "max_locks_per_transaction",
  "max_prepared_transactions",
  "max_wal_senders",
  "max_worker_processes",
];

type ParametersSection = Pick<Section, "at" | "faults" | "get" | "refuse">;

export interface ParametersContext {
  /** The major version of PostgreSQL; `defaultVersion` if omitted. */
  readonly postgres?: number;
  readonly mode: Mode;
  /** Whether the parameters are one node's overrides, as opposed to the cluster's. */
  readonly isNodeOverride: boolean;
}

/**
 * Reads a section's `parameters`, with names in PostgreSQL's spelling, and checks each value's type and range. Anything
 * else that PostgreSQL would reject is found by starting a temporary server before the cluster is changed.
 */
export function readParameters(section: ParametersSection, context: ParametersContext): Parameters {
  const raw = section.get("parameters") ?? {};
  if (!isMapping(raw)) {
    section.refuse("parameters", "is not a mapping", "PostgreSQL's parameters with their values");
    return {};
  }
  const onPublisherStandby = context.mode === "logical" && includesPublisherStandby(section, context.isNodeOverride);
  const parameters: Record<string, string> = {};
  for (const [name, value] of Object.entries(raw)) {
    const canonicalName = findParameter(context, name)?.name ?? name.toLowerCase();
    const result = Object.hasOwn(parameters, canonicalName)
      ? { problem: "is set twice", allowed: "each parameter once", remedy: "remove one of the two" }
      : readParameter(name, value, { ...context, onPublisherStandby });
    if (typeof result === "string") parameters[canonicalName] = result;
    else section.faults.add({ path: section.at(`parameters.${name}`), value, ...result });
  }
  return parameters;
}

/** Mode logical: whether the section is a standby of the publisher, or a cluster that has such a standby. */
function includesPublisherStandby(section: ParametersSection, isNodeOverride: boolean): boolean {
  const nodes = section.get("nodes");
  if (isNodeOverride) return section.get("follows") !== undefined;
  return Array.isArray(nodes) && nodes.some((node) => isMapping(node) && node.follows !== undefined);
}

type Refusal = Omit<Fault, "path" | "value">;

interface ValidationContext extends ParametersContext {
  /** Mode logical: whether the parameters apply to a standby that subscribers depend on after a failover. */
  readonly onPublisherStandby: boolean;
}

function readParameter(name: string, value: unknown, context: ValidationContext): string | Refusal {
  const lower = name.toLowerCase();
  const reason = fixed.find(([pattern]) =>
    typeof pattern === "string" ? pattern === lower : pattern.test(lower),
  )?.[1];
  if (reason !== undefined) return { problem: `is fixed: ${reason}`, allowed: "no value", remedy: "remove it" };
  const text = typeof value === "boolean" ? (value ? "on" : "off") : typeof value === "number" ? String(value) : value;
  if (typeof text !== "string") {
    return { problem: "is not a single value", allowed: "one text, number or boolean; a list is one text with commas" };
  }
  // Patroni would write these characters unescaped, and PostgreSQL could not parse its config file.
  if (/[\0\n\r]/.test(text)) return { problem: "has more than one line", allowed: "one line of text" };
  if (name.includes(".")) {
    if (/^[a-z_][\w$]*(?:\.[a-z_][\w$]*)+$/i.test(name)) return text;
    return { problem: "is not a valid parameter name", allowed: "a name such as auto_explain.log_min_duration" };
  }
  const parameter = findParameter(context, name);
  if (parameter === undefined) {
    const names = knownParameters(context).map((each) => each.name);
    const remedy = suggest(name, names) ?? "remove it; the name of an extension's parameter contains a dot";
    const settings = `PostgreSQL ${versionOf(context)}`;
    return { problem: `is not a setting of ${settings}`, allowed: `the settings of ${settings}`, remedy };
  }
  if (context.isNodeOverride && parameter.name in clusterWideMinimums) {
    const problem = "must be the same on every node, since any of them may become the primary";
    return { problem, allowed: "a value in the cluster's `parameters`", remedy: "move it there" };
  }
  const result = readValue(parameter, text);
  return typeof result === "string" ? (checkGuarantees(parameter, result, context) ?? result) : result;
}

/** Refuses values that PostgreSQL accepts, but that would break the cluster's guarantees. */
function checkGuarantees(
  { name, unit }: Parameter,
  value: string,
  { mode, onPublisherStandby }: ValidationContext,
): Refusal | undefined {
  if (name === "synchronous_commit" && mode === "quorum" && !["on", "remote_apply"].includes(value)) {
    const problem =
      "in mode quorum a commit is acknowledged once standbys have flushed it; this acknowledges it earlier";
    return { problem, allowed: "on, remote_apply", remedy: "a session may lower it for its own transactions" };
  }
  if (name === "hot_standby_feedback" && value !== "on" && onPublisherStandby) {
    const problem =
      "keeps PostgreSQL from synchronizing the subscribers' slots to standbys: subscriptions would stall after a failover";
    return { problem, allowed: "on, which is the default", remedy: "remove it" };
  }
  if (name === "ssl_min_protocol_version" && !/^TLSv1\.[23]$/.test(value)) {
    return { problem: "allows broken cryptography", allowed: "TLSv1.2, TLSv1.3" };
  }
  const minimum = name === "max_slot_wal_keep_size" ? 64 : clusterWideMinimums[name];
  if (minimum === undefined || minimum === 0 || parseNumber(value, unit)! >= minimum) return undefined;
  const problem =
    name === "max_slot_wal_keep_size"
      ? "would let a dead standby fill the primary's disk (-1), or invalidate a standby's slot almost immediately"
      : "is less than Patroni accepts: it would silently use another value";
  return { problem, allowed: `${minimum}${unit ?? ""} or more` };
}

/** Checks a value. Booleans and enums get PostgreSQL's spelling; numbers stay as written, so diffs show the edit. */
function readValue(parameter: Parameter, given: string): string | Refusal {
  const { vartype, enumvals = [], unit, min = "", max = "" } = parameter;
  if (vartype === "string") return given;
  const text = given.trim();
  const boolean = /^(?:on|true|yes|1)$/i.test(text) ? "on" : /^(?:off|false|no|0)$/i.test(text) ? "off" : undefined;
  if (vartype === "bool") return boolean ?? { problem: "is not a boolean", allowed: "on, off" };
  if (vartype === "enum") {
    const word =
      enumvals.find((each) => each === (boolean ?? text.toLowerCase())) ?? enumvals.find((each) => each === text);
    return word ?? { problem: "is not one of the values", allowed: enumvals.join(", ") };
  }
  const units = unit ? ` (units ${Object.keys(sizesLike(unit)).join(", ")}; ${unit} if none is given)` : "";
  const [minimum, maximum] = [min, max].map((limit) => (unit ? formatNumber(Number(limit), unit) : limit));
  const allowed = `${vartype === "integer" ? "an integer" : "a number"} from ${minimum} to ${maximum}${units}`;
  const number = parseNumber(text, unit);
  if (number === undefined) return { problem: `is not a number${unit ? " with one of the units" : ""}`, allowed };
  return number < Number(min) || number > Number(max) ? { problem: "is out of range", allowed } : text;
}

const bytes: Readonly<Record<string, number>> = { B: 1, kB: 1024, MB: 1024 ** 2, GB: 1024 ** 3, TB: 1024 ** 4 };
const microseconds: Readonly<Record<string, number>> = {
  us: 1,
  ms: 1000,
  s: 1_000_000,
  min: 60_000_000,
  h: 3_600_000_000,
  d: 86_400_000_000,
};

/** The units that measure the same as `unit`, with their sizes. */
const sizesLike = (unit: Unit) => (unit.endsWith("B") ? bytes : microseconds);
const sizeOf = (unit: Unit) => (unit === "8kB" ? 8192 : sizesLike(unit)[unit]!);

/** Converts a value such as `8MB` to a number in `unit`. A bare number is already in `unit`. Undefined if invalid. */
export function parseNumber(text: string, unit?: Unit): number | undefined {
  const [, digits, given = ""] = /^([-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?) *([a-zA-Z]*)$/.exec(text) ?? [];
  if (digits === undefined) return undefined;
  if (given === "") return Number(digits);
  if (unit === undefined) return undefined;
  const size = lookUp(sizesLike(unit), given);
  return size === undefined ? undefined : (Number(digits) * size) / sizeOf(unit);
}

/** Formats a number of `unit` in the largest unit that divides it evenly: 2048 kB becomes `2MB`. */
export function formatNumber(number: number, unit: Unit): string {
  const total = number * sizeOf(unit);
  const [name, size] = Object.entries(sizesLike(unit)).findLast(([, size]) => total % size === 0) ?? [];
  return number > 0 && name ? `${total / size!}${name}` : String(number);
}
