import type * as command from "@pulumi/command";
import * as pulumi from "@pulumi/pulumi";
import { clientHostFiles } from "../src/features/clientHosts/files.ts";
import { allHosts } from "../src/model/addresses.ts";
import type { ContainerPlan } from "../src/model/clusterPlan.ts";
import { features } from "../src/plan/features.ts";
import { environmentName, futureScopesKey } from "../src/plan/recordedSpec.ts";
import { renderSettings } from "../src/plan/settings.ts";
import type { ClusterContext } from "./context.ts";
import type { Credentials } from "./credentials.ts";
import { runHook } from "./hook.ts";
import { type PerHost, perHost, unreachableFlag } from "./hosts.ts";
import type { Images } from "./image.ts";
import type { Volumes } from "./volumes.ts";

/**
 * Writes the rendered config files and certificates to each host's config volume (/etc/postgres-cluster), and again when
 * they change. SETTINGS only bootstraps a Patroni cluster, so an edit of it is ignored here: the post-deploy hook applies
 * that. SETTINGS therefore also has an entry for subscribers that are added later.
 */
export function writeConfigFiles(
  cluster: ClusterContext,
  { volumes, images, credentials }: { volumes: Volumes; images: PerHost<Images>; credentials: Credentials },
): PerHost<command.local.Command> {
  const { spec, plan } = cluster;
  // Each hook also checks the other hosts for data, which needs the image there.
  const imageHooks = [...images.values()].flatMap(({ copyHooks }) => copyHooks);
  return perHost(cluster, (host) => {
    const isClient = host.role === "client";
    const files = isClient ? clientHostFiles(plan) : plan.files;
    const containers = isClient ? plan.clientContainers! : plan.containers;
    const secretFiles = isClient ? credentials.clientHostFiles : renderSecretFiles(cluster, credentials);
    const environment = {
      ...Object.fromEntries(Object.entries(files).map(([path, text]) => [environmentName(path), text])),
      SETTINGS: JSON.stringify({
        ...Object.fromEntries(plan.scopes.map(({ name, settings }) => [name, settings])),
        [futureScopesKey]: renderSettings(spec),
      }),
      FILE_NAMES: Object.keys(files).join(" "),
      STACK: plan.stack,
      CONTAINERS: JSON.stringify(containers.map(withoutUnusedFields)),
      HOSTS: JSON.stringify(allHosts(plan)),
      ...(host.name && { HOST: host.name, AWAY: unreachableFlag(host) }),
      IMAGE: images.get(host)!.main,
      FOUND: cluster.driftSummary,
      SECRETS: pulumi.secret(pulumi.jsonStringify(secretFiles)),
      // Not for the hook: `adopt` finds the secret keys here.
      ...(!isClient && { SECRET_KEYS: pulumi.secret(pulumi.jsonStringify(cluster.secrets)) }),
      ...host.environment,
    };
    const dataVolumes = plan.containers.flatMap((each) => (each.host === host.name && volumes.data[each.name]) || []);
    const dependsOn = [volumes.config.get(host)!, ...volumes.secrets.get(host)!, ...dataVolumes, ...imageHooks];
    const options = { ...cluster.childOptions, dependsOn, ignoreChanges: ["environment.SETTINGS"] };
    return runHook(host.resourceName("files"), { task: "provide-files", environment }, options);
  });
}

function renderSecretFiles({ spec, secrets }: ClusterContext, { databaseHostFiles }: Credentials) {
  return pulumi.all([pulumi.all(databaseHostFiles), pulumi.all(secrets)]).apply(([tls, values]) => {
    // Pulumi.yaml gives each key an empty default, which means "not set".
    const present = Object.fromEntries(Object.entries(values).filter(([, value]) => value !== ""));
    const ofFeatures = features.map((feature) => feature.secretFiles?.(spec, present));
    return { ...tls, ...Object.assign({}, ...ofFeatures) };
  });
}

/** The hook does not read these fields, so an edit of them should not rerun it. Of the ports, it reads those of the subscribers. */
function withoutUnusedFields(container: ContainerPlan) {
  const { command, ports, metrics, cpuShares, aliases, startsServers, ...used } = container;
  const subscriberPorts = container.role === "proxy" ? ports.filter(({ key }) => key.startsWith("nodes[")) : [];
  return { ...used, ...(subscriberPorts.length > 0 && { ports: subscriberPorts }) };
}
