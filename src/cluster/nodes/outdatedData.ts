import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { commandLine } from "../../util/commandLine.ts";

/** A node whose data is older than what etcd or the WAL archive knows, as the image's `outdated_data` reports it. */
export interface OutdatedNode {
  readonly name: string;
  /**
   * Only `position` shows that the node has lost WAL. `promoted`: the archive answered too late to prevent that.
   * `damaged`: after an interrupted clone, its WAL has records that the primary never wrote.
   */
  readonly kind: "position" | "timeline" | "archive" | "unreadable" | "promoted" | "damaged";
  readonly detail: string;
}

/** Takes Patroni's members, or its responses to `GET /patroni`. */
export const findOutdated = (nodes: readonly { readonly name: string; readonly tags?: object }[]): OutdatedNode[] =>
  nodes.flatMap(({ name, tags = {} }) => {
    const { outdated, outdated_detail = "" }: { outdated?: OutdatedNode["kind"]; outdated_detail?: string } = tags;
    return outdated ? [{ name, kind: outdated, detail: outdated_detail }] : [];
  });

export const mayNotLead = ({ kind }: OutdatedNode): boolean => kind !== "promoted";

const isOld = ({ kind }: OutdatedNode): boolean => kind !== "damaged";

export function describeOutdated(nodes: readonly OutdatedNode[]): string {
  const old = nodes.filter(isOld);
  const damaged = nodes
    .filter((node) => !isOld(node))
    .map(({ name, detail }) => `the WAL of ${name} is damaged, so it neither leads nor votes (${detail})`);
  return [...(old.length > 0 ? [describeOld(old)] : []), ...damaged].join("; ");
}

function describeOld(nodes: readonly OutdatedNode[]): string {
  const names = nodes.map(({ name }) => name).join(", ");
  const verb = nodes.some(({ kind }) => kind === "unreadable") ? "may be" : "is";
  const details = nodes.map(({ name, detail }) => `${name}: ${detail}`).join("; ");
  return `the data of ${names} ${verb} older than the cluster's last known state, and is not promoted (${details})`;
}

export function checkMounts(plan: ClusterPlan, names: readonly string[]): string {
  const nodes = plan.nodes.filter(({ name }) => names.includes(name));
  const places = nodes.map(({ dataFolder, host }) => (dataFolder ?? "Docker's volumes") + (host ? ` on ${host}` : ""));
  return `check that the disk with ${[...new Set(places)].join(" and the one with ")} is mounted`;
}

/** The remedies, in the order of how much data they keep. */
export function outdatedRemedy(plan: ClusterPlan, nodes: readonly OutdatedNode[]): string {
  const command = (verb: string) => `${commandLine(verb)} --stack ${plan.stack}`;
  const names = nodes.filter(isOld).map(({ name }) => name);
  if (names.length === 0) {
    const restore = plan.backups ? `. If all others are lost: \`${command("restore")} --in-place\`` : "";
    return `a damaged node is cloned again as soon as another is the primary. \`${command("up")}\` starts stopped nodes${restore}`;
  }
  const restore = plan.backups ? `\`${command("restore")} --in-place\` recovers what was archived, or ` : "";
  const ifLost = `${restore}\`${command("failover")}\` shows which node you can promote without it`;
  return `${checkMounts(plan, names)}, then \`${command("up")}\`. If the newer data is lost, ${ifLost}`;
}
