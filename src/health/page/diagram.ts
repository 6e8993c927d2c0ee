import { clientScope } from "../../model/clusterPlan.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";
import { formatSpan } from "../../util/units.ts";
import type { MemberStatus } from "../status.ts";
import { colourAt } from "./chart.ts";
import { type Html, html } from "./html.ts";
import { leads } from "./links.ts";
import type { Snapshot } from "./snapshot.ts";

/** Sites, their hosts, and the containers on each. browser/clusterDiagram.js adds the arrows. */
export function renderDiagram(snapshot: Snapshot): Html {
  const primaries = snapshot.status.members.filter((each) => isPrimary(snapshot, each));
  const sites = [...Map.groupBy(snapshot.plan.hosts, ({ site }) => site)].map(([site, hosts]) => {
    const hasPrimary = hosts.some(({ name }) => primaries.some(({ host }) => host === name));
    const role = primaries.length > 0 && html`<small>${hasPrimary ? "primary" : "standby"} site</small>`;
    const heading = site && html`<h3>Site ${site} ${role}</h3>`;
    return html`<div class="site card">${heading}${hosts.map((each) => renderHost(snapshot, each))}</div>`;
  });
  const warning = primaries.length === 0 && html`<p class="state bad">No primary was found</p>`;
  return html`${warning}<cluster-diagram>${sites}<svg aria-hidden="true"></svg></cluster-diagram>`;
}

/** Whether clients write to this node. */
const isPrimary = ({ plan }: Snapshot, member: MemberStatus): boolean =>
  leads(member) && clientScope(plan).nodes.includes(member.name);

/** A container can run, and yet be the subject of a failed check. */
function toneOf({ status }: Snapshot, { name, state }: MemberStatus): string {
  if (state === "unknown") return "unknown";
  if (state !== "running" && state !== "streaming") return "bad";
  const hasFault = status.faults.some(({ ok, node, causedBy }) => !ok && !causedBy && node?.split(", ").includes(name));
  return hasFault ? "warn" : "good";
}

function renderHost(snapshot: Snapshot, { name, address }: HostSpec): Html {
  const members = snapshot.status.members.filter(({ host }) => host === name);
  const nodes = members.filter((member) => snapshot.plan.nodes.some((node) => node.name === member.name));
  const services = members.filter((each) => !nodes.includes(each));
  const primaries = nodes.filter((each) => isPrimary(snapshot, each));
  const replicas = nodes.filter((each) => !primaries.includes(each));
  const isUnreachable = members.every(({ state }) => state === "unknown");
  return html`<div class="host">
<div class="about"><b>${name ? `Host ${name}` : "Docker host"}</b> <small>${name && address}</small>
${isUnreachable && html`<p class="state bad">unreachable</p>`}
<ul>${services.map((each) => renderService(snapshot, each))}</ul></div>
<div class="primaries">${primaries.map((each) => renderNode(snapshot, each))}</div>
<div class="replicas">${replicas.map((each) => renderReplica(snapshot, each))}</div>
</div>`;
}

function renderService(snapshot: Snapshot, member: MemberStatus): Html {
  const { name, state } = member;
  const text = state === "running" ? name : `${name}: ${state}`;
  return html`<li class="state ${toneOf(snapshot, member)}" title="${state}">${text}</li>`;
}

function renderReplica(snapshot: Snapshot, member: MemberStatus): Html {
  const link = snapshot.links.find(({ to }) => to === member.name);
  const label =
    link &&
    html`<p class="link ${link.result}" data-from="${link.from}" data-to="${link.to}" data-result="${link.result}">
<b>${link.label}</b> <span class="spoken">from ${link.from}</span> <span>${link.lag}</span></p>`;
  return html`<div class="replica">${label}${renderNode(snapshot, member)}</div>`;
}

function renderNode(snapshot: Snapshot, member: MemberStatus): Html {
  const { name, role, state, timeline, since } = member;
  const tone = toneOf(snapshot, member);
  const colour = colourAt(snapshot.plan.nodes.findIndex((each) => each.name === name));
  const age = since && formatSpan(snapshot.at - Date.parse(since));
  const details = [
    timeline && `timeline ${timeline}`,
    age && (state === "exited" ? `${age} ago` : role && `up ${age}`),
  ];
  return html`<div class="node ${tone}${isPrimary(snapshot, member) && " primary"}" id="node-${name}">
<p><i class="swatch colour-${colour}"></i><b>${name}</b> <span class="role">${role}</span></p>
<p><span class="state ${tone}">${state}</span> <small>${details.filter(Boolean).join(" · ")}</small></p></div>`;
}
