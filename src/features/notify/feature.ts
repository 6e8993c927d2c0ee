import * as v from "valibot";
import { withMetrics } from "../../cluster/config/haproxy.ts";
import { hostAndPort, isMultiHost, serviceAddress } from "../../model/addresses.ts";
import { change, difference } from "../../model/change.ts";
import { type ClusterPlan, type ContainerPlan, clientScope, containersWithRole } from "../../model/clusterPlan.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { planOnEachHost } from "../../model/containers.ts";
import type { AddressResolver, Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { text } from "../../model/keys/schemas.ts";
import type { Section } from "../../model/keys/section.ts";
import { internalHostName } from "../../model/paths.ts";
import { hasTwoSites, onSameSite } from "../../model/sites.ts";
import { type Alert, alerts } from "../../observe/alerts.ts";
import { commandLine, logsCommand, superuserPsql } from "../../util/commandLine.ts";

const urlSchema = v.pipe(
  v.string("is not text"),
  v.check((url) => URL.canParse(url) && /^https?:$/.test(new URL(url).protocol), "is not an HTTP or HTTPS URL"),
  v.description("a webhook: https://hooks.slack.com/services/..."),
);

const keys = {
  notify: {
    text: "Sends a notification to a webhook when the cluster becomes degraded or goes down, and when it is healthy again. See [monitoring.md](../how-to/monitoring.md).",
    keys: {
      url: {
        text: "URL of a Slack, Discord, Teams or custom webhook. To keep the URL secret, set `notifyUrl` instead.",
        schema: urlSchema,
      },
      ca: {
        text: "CA certificate to trust, for a webhook whose certificate is self-signed or from a private CA.",
        schema: text("a CA certificate in PEM format"),
      },
    },
  },
  notifyUrl: { text: "URL of the webhook, stored as a secret. Use it instead of `notify.url`.", secret: true },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** Without `url`, the webhook is the secret `notifyUrl`. */
    readonly notify?: { readonly url?: string; readonly ca?: string };
  }
}

/** One container per host polls the health of the cluster's containers, and sends notifications. */
export const notify: Feature = {
  keys,
  read(root: Section<typeof keys>, _, secure) {
    const { url, ca } = root.section("notify").values();
    const isSecret = secure.includes("notifyUrl");
    if (url && isSecret) root.refuse("notify.url", "is set together with `notifyUrl`", "one of the two");
    return url || isSecret ? { notify: { ...(url && { url }), ...(ca && { ca }) } } : {};
  },
  containers: (spec) =>
    spec.notify
      ? planOnEachHost(spec, "notify", () => ({ command: ["notify"], metrics: { port: 8011 }, cpuShares: 128 }))
      : [],
  files: (plan, at) =>
    plan.notify
      ? {
          ...withMetrics(plan.files),
          "notify/config.json": renderConfig(plan, at),
          "notify/ca.crt": plan.notify.ca ?? "",
        }
      : {},
  secretFiles: ({ notify }, { notifyUrl }) => (notify ? { "notify/url": notify.url ?? notifyUrl ?? "" } : {}),
  edits: (before, after) => [
    ...change("inPlace", difference("notify.url", urlOf(before.spec), urlOf(after.spec))),
    ...change("inPlace", difference("notify.ca", before.spec.notify?.ca, after.spec.notify?.ca)),
  ],
};

const urlOf = ({ notify }: ClusterSpec) => notify && (notify.url ?? "a secret");

/** Renders the config of the notify program. Over several hosts, a container without a published port is polled from its own host. */
function renderConfig(plan: ClusterPlan, at: AddressResolver): string {
  const { stack, hosts } = plan;
  const serviceOf = ({ role }: ContainerPlan) => (({ node: "patroni", arbiter: "etcd" }) as const)[role];
  const isHostLocal = (each: ContainerPlan) => isMultiHost(plan) && !serviceOf(each);
  const metricsUrlOf = (each: ContainerPlan) => {
    const service = isMultiHost(plan) && serviceOf(each);
    const { port, open } = each.metrics!;
    const address = service
      ? hostAndPort(serviceAddress(hosts, each, service))
      : `${internalHostName(each.name)}:${port}`;
    return `${open ? "http" : "https"}://${address}/metrics`;
  };
  const polled = plan.containers.filter(({ metrics, role }) => metrics && role !== "notify");
  const urls = (isSelected: (each: ContainerPlan) => boolean) =>
    Object.fromEntries(polled.filter(isSelected).map((each) => [each.name, metricsUrlOf(each)]));
  const notifiers = containersWithRole(plan, "notify");
  const beside = notifiers.map(({ name, host }) => [name, urls((each) => isHostLocal(each) && each.host === host)]);
  const upgradeNodes = plan.scopes.filter(({ replicatesFrom }) => replicatesFrom).flatMap(({ nodes }) => nodes);
  const arbiters = containersWithRole(plan, "arbiter");
  const etcdUrls = (members: readonly ContainerPlan[]) =>
    members.map(({ name }) => `https://${hostAndPort(at(name, "etcd"))}`);
  const config = {
    cluster: stack,
    more: `What to do: ${commandLine("status")} --stack ${stack}`,
    start: `\`${commandLine("up")} --stack ${stack}\` starts stopped containers, or reports why it cannot`,
    nodes: clientScope(plan).nodes,
    scopes: plan.scopes.map(({ nodes }) => nodes),
    roles: Object.fromEntries(polled.map(({ name, role }) => [name, role])),
    entrances: containersWithRole(plan, "proxy").map(({ name }) => name),
    // An upgrade creates and replaces these containers, and clients do not depend on them.
    ...(upgradeNodes.length > 0 && {
      planned: [...upgradeNodes, ...containersWithRole(plan, "backup").map(({ name }) => name)],
    }),
    containers: urls((each) => !isHostLocal(each)),
    ...(isMultiHost(plan) && { beside: Object.fromEntries(beside), hosts: describeHosts(plan) }),
    etcd: etcdUrls(arbiters),
    // Each site notifies by itself, since the other may be lost.
    ...(hasTwoSites(plan) && {
      etcd_by_notifier: Object.fromEntries(
        notifiers.map((each) => [each.name, etcdUrls(onSameSite(plan, each, arbiters))]),
      ),
    }),
    limits: alerts.flatMap((alert) => thresholdOf(stack, alert)),
  };
  return `${JSON.stringify(config, null, 1)}\n`;
}

/** By host: what runs there, so that a dead host is reported instead of each of its containers. */
function describeHosts({ hosts, containers }: ClusterPlan) {
  const entries = hosts.map(({ name, address, site }) => {
    const onHost = containers.filter(({ host }) => host === name);
    const notifier = onHost.find(({ role }) => role === "notify")?.name;
    return [name!, { address, site, notifier, containers: onHost.map((each) => each.name) }] as const;
  });
  return Object.fromEntries(entries);
}

/** Converts an alert on a single container's metric into a threshold. The notify program has its own rules for the other alerts. */
function thresholdOf(stack: string, alert: Alert) {
  const { check, severity, metric: name, expression = "", above, below, lasts, isLoss, unit, says } = alert;
  const metric = name ? `postgres_cluster_${name}` : /^\w+$/.exec(expression)?.[0];
  if (metric === undefined || severity === "info") return [];
  // Clients can still write while a disk is nearly full.
  const health = severity === "critical" && check !== "disk" ? "down" : "degraded";
  const remedy = alert.remedy
    .replaceAll("{cluster}", stack)
    .replaceAll("{psql}", superuserPsql(stack, "{instance}"))
    .replaceAll("{log}", logsCommand(stack, "{instance}"));
  return [{ name: alert.name, metric, above, below, lasts, isLoss, unit, says, remedy, health }];
}
