import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { isSpread } from "../core/addresses.ts";
import type { Change } from "../core/changes/change.ts";
import { type Changes, compare, type Declared } from "../core/changes/compare.ts";
import { renderChanges } from "../core/changes/review.ts";
import { runUp } from "../core/command.ts";
import type { ClusterPlan } from "../core/plan.ts";
import { UserError } from "../core/userError.ts";
import { withoutNewLibraries } from "../databases/libraries.ts";
import { whyNoNewPasswords } from "../entrance/newPasswords.ts";
import { examine } from "../health/checks.ts";
import type { Finding } from "../health/finding.ts";
import { gather } from "../health/gather.ts";
import { live } from "../live.ts";
import { trySettings } from "../nodes/trySettings.ts";
import { containerOf } from "../place/cluster.ts";
import { prepareFolder } from "../place/folder.ts";
import { imageNameOf } from "../place/images.ts";
import { warnOfOtherNetworks } from "../place/network.ts";
import { Connections } from "../place/sql.ts";
import { lossesOfLeaders } from "./losses.ts";
import { withPresentSettings } from "./present.ts";
import { type ClusterRecord, recordOf } from "./record.ts";
import { whyLost, whyNotNow } from "./refusals.ts";

/** What is known before an `up` changes anything. */
export interface Foreseen {
  /** What an edit does to the cluster that is there; undefined if there is none, or none that says how it was made. */
  readonly changes?: Changes;
  /** Why `up` does not do it. */
  readonly refusal?: string;
  /** What only the present leader has, and is lost with its container. */
  readonly losses: readonly Change[];
  /** What is not as it was proven, and `up` brings back. */
  readonly differs: readonly string[];
  /** Declared objects that are gone, and that `up` creates again only when data loss is allowed. */
  readonly lost?: readonly Finding[];
  /** The same for the hooks, which run again when it changes: nothing does if the cluster is as its last `up` has left it. */
  readonly found: string;
}

/** For people. */
export const sayDifferences = ({ differs, lost = [] }: Foreseen): readonly string[] => [
  ...differs.map((each) => `${each}: \`up\` mends it`),
  ...lost.map(({ detail, remedy }) => `${detail}, so \`up\` will fail; ${remedy}`),
];

/** Before anything is looked at. Throws a UserError where `up` can't go on. */
export async function refuseUnready(stack: string): Promise<void> {
  for (const { ready } of live) await ready?.(stack);
}

/** What makes these changes riskier than they have to be. */
export async function warningsOf(plan: ClusterPlan, changes: Changes): Promise<readonly string[]> {
  const warnings = live.map(async ({ warn }) => (await warn?.(plan, changes)) ?? []);
  return (await Promise.all([...warnings, warnOfOtherNetworks(plan)])).flat();
}

const nothing: Foreseen = { losses: [], differs: [], found: "" };

/** A variable by which a command tells Pulumi's program that it has looked, and what it has found. */
export const lookedAt = "POSTGRES_CLUSTER_FOUND";
/** Its value where Pulumi makes the image alone: there need be no cluster, or one that can't be mended. */
export const onlyImage = "only the image is made";

interface How {
  /** As it was applied, for clusters that don't say it themselves. */
  readonly recorded?: Declared | undefined;
  /** Whether `up` may never come, which tries what is declared before it applies that. */
  readonly isPreview: boolean;
}

/** Looks at a cluster, and changes nothing. `image`: what that is called from which its containers are to be made. */
export async function foresee(declared: Declared, image: string, { recorded, isPreview }: How): Promise<Foreseen> {
  const former = (await recordOf(declared)) ?? (recorded && { ...recorded, found: "" });
  // On another Engine, there is nothing of it either: that is for others to find out.
  if (former === undefined) return nothing;
  const refusal = await whyLost(former.plan, declared.plan);
  if (refusal) return { ...nothing, refusal };
  const before = await withPresentSettings(former);
  const changes = compare(before, declared);
  const [refused, losses, faults] = await Promise.all([
    whyRefused(before, declared, changes, isPreview).then(
      (why) => why ?? (isPreview ? whyInvalid(former, declared) : undefined),
    ),
    lossesOf(before, declared, changes, image),
    faultsOf(former),
  ]);
  const isMended = ({ remedy }: Finding) => remedy?.startsWith(runUp(former.plan));
  const differs = faults.filter(isMended).map(({ node, detail }) => (node ? `${node}: ${detail}` : detail));
  const { passwords } = former.spec.rotation;
  const lasting = declared.spec.rotation.passwords > passwords ? faults.filter((each) => !isMended(each)) : [];
  const why = refused || whyNoNewPasswords(lasting, passwords);
  const lost = faults.filter(({ check }) => check === "lost");
  const found = [...differs, ...lost.map(({ detail }) => detail)].join("; ") || former.found;
  return { changes, ...(why && { refusal: why }), losses, differs, lost, found };
}

async function faultsOf({ plan }: ClusterRecord): Promise<readonly Finding[]> {
  await using connections = new Connections();
  return examine(await gather(plan, connections).evidence).filter(({ ok }) => !ok);
}

async function whyRefused(
  before: Declared,
  declared: Declared,
  changes: Changes,
  isPreview: boolean,
): Promise<string | undefined> {
  const refused = changes.list.filter(({ cost }) => cost === "refused");
  if (refused.length === 0) return whyNotNow(before, declared, changes);
  const ways = await Promise.all(live.map(({ instead }) => instead?.(before, declared, isPreview)));
  return [renderChanges({ list: refused }).trimEnd(), ...ways].filter(Boolean).join("\n");
}

/** In PostgreSQL's own words about edited parameters, or whose a folder is. */
async function whyInvalid(former: Declared, { spec, plan }: Declared): Promise<string | undefined> {
  const { stack, nodes } = spec;
  const [old, now] = [former.plan, plan].map(({ scopes }) => parse(scopes[0]!.settings));
  const foldersOf = ({ containers }: ClusterPlan) => containers.flatMap(({ folder = [] }) => folder);
  const known = new Set(foldersOf(former.plan).map(({ host }) => host));
  // On another host, `up` checks the folder.
  const folders = isSpread(plan) ? [] : foldersOf(plan).filter(({ host }) => !known.has(host) && existsSync(host));
  const container = containerOf(former.plan, former.plan.nodes[0]!.name);
  const image = (await container.inspect())?.Image;
  if (image === undefined) return undefined;
  try {
    if (!isDeepStrictEqual(old, now)) {
      const parameters = withoutNewLibraries(now.postgresql.parameters, former.spec);
      await trySettings(parameters, { stack, image, resources: nodes[0]!.resources, engine: container.engine });
    }
    for (const folder of folders) await prepareFolder(folder, stack, image, true);
    return undefined;
  } catch (error) {
    if (error instanceof UserError) return error.message;
    throw error;
  }
}

async function lossesOf(before: Declared, declared: Declared, changes: Changes, image: string) {
  const losses = await lossesOfLeaders(declared.plan, before.plan);
  const ended = await Promise.all(losses.map(({ nodes }) => isEnded(nodes[0]!, declared, changes, image)));
  return losses.filter((_, index) => ended[index]);
}

/** Whether a node's container is replaced or removed. */
async function isEnded(node: string, { plan }: Declared, { list }: Changes, image: string): Promise<boolean> {
  const ending = ["network", "replace", "clone", "remove"];
  if (list.some(({ cost, nodes }) => ending.includes(cost) && (nodes.length === 0 || nodes.includes(node))))
    return true;
  const present = await imageNameOf(containerOf(plan, node));
  return present !== undefined && present !== image;
}
