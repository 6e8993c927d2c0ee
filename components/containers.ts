import type * as docker from "@pulumi/docker";
import type * as pulumi from "@pulumi/pulumi";
import { stopTimeoutSeconds } from "../src/docker/timeLimits.ts";
import { defaultLogging, describeLogging } from "../src/features/logging/feature.ts";
import {
  backupSecretsVolume,
  bindMountsOf,
  type ClusterPlan,
  type ContainerPlan,
  type NodePlan,
} from "../src/model/clusterPlan.ts";
import { cpuPeriodMicroseconds } from "../src/model/clusterSpec.ts";
import { labels } from "../src/model/labels.ts";
import { internalHostName, paths, secretsFolder } from "../src/model/paths.ts";
import { stackLabels } from "../src/pulumi/ownership.ts";

/** The inputs of `containerArgs`. `preview --against` passes them to other revisions' code, so their names must not change. */
export interface CommonInputs {
  readonly plan: ClusterPlan;
  readonly image: pulumi.Input<string>;
  readonly network: pulumi.Input<string>;
  readonly volumes: {
    readonly config: Volume;
    readonly alive: Volume;
    /** Data volumes, by container name. */
    readonly own: Readonly<Record<string, Volume>>;
  };
}
type Volume = { readonly name: pulumi.Input<string> };

/** The labels are few and constant, because a changed label replaces a container. */
export function dockerLabels(stack: string, node?: string): { label: string; value: string }[] {
  const declared = { ...stackLabels(stack), ...(node && { [labels.node]: node }) };
  return Object.entries(declared).map(([label, value]) => ({ label, value }));
}

/**
 * With `hosts` and `directPort`, a node publishes 5432 twice. Each Engine reports the two in an order of its own, for
 * which the provider would replace the node at every run. So its `ports` are ignored, and this label is compared.
 */
export function portsLabel({ ports }: ContainerPlan): { label: string; value: string }[] {
  if (new Set(ports.map(({ internal }) => internal)).size === ports.length) return [];
  const value = ports.map(({ address, external, internal }) => `${address}:${external}:${internal}`).join(" ");
  return [{ label: labels.ports, value }];
}

/** One PostgreSQL instance, run by Patroni. */
function nodeArgs({ resources }: NodePlan): Partial<docker.ContainerArgs> {
  const memory = megabytes(resources.memory);
  const tests = ["CMD", "pg_isready", "--quiet", `--host=${paths.socketDirectory}`];
  return {
    shmSize: megabytes(resources.shmSize),
    memory,
    // Equal to memory, which means no swap. If omitted, the provider would see a difference at every refresh.
    memorySwap: memory,
    // The provider applies the CPU quota only on creation; the post-deploy hook applies later changes. The provider's
    // `cpus` argument would replace the container.
    cpuPeriod: cpuPeriodMicroseconds,
    ...(resources.cpus !== undefined && { cpuQuota: Math.round(resources.cpus * cpuPeriodMicroseconds) }),
    healthcheck: { tests, interval: "30s", timeout: "5s", retries: 3, startPeriod: "1m0s" },
  };
}

/**
 * For every connection that a node or the backup container opens. With Linux's defaults, a client that waits for a response notices
 * only after two hours that the server's host has lost power. PostgreSQL applies `wal_receiver_timeout` only while a standby streams,
 * not while it logs in or changes timelines, and Patroni's configuration cannot add keepalives to `primary_conninfo`.
 */
const tcpKeepalive = {
  "net.ipv4.tcp_keepalive_time": "10",
  "net.ipv4.tcp_keepalive_intvl": "10",
  "net.ipv4.tcp_keepalive_probes": "3",
};

const megabytes = (bytes: number) => Math.ceil(bytes / 2 ** 20);

/** Pure, so that `preview --against` can compare two revisions without Pulumi or Docker. */
export function containerArgs(inputs: CommonInputs, planned: ContainerPlan): docker.ContainerArgs {
  const { plan, image, network } = inputs;
  const { logging = defaultLogging } = plan;
  const { name, role, container, aliases, ports, cpuShares } = planned;
  return {
    name: container,
    // Docker's DNS publishes the hostname to the whole network, where an application may have a `proxy` of its own.
    // So only containers with a data volume use the short name.
    hostname: planned.volumeMount ? name : internalHostName(name),
    image,
    networksAdvanced: [{ name: network, aliases: [...aliases] }],
    user: "postgres",
    readOnly: true,
    capabilities: { drops: ["ALL"] },
    securityOpts: ["no-new-privileges:true"],
    tmpfs: { "/tmp": "mode=1777", [paths.socketDirectory]: "uid=999,gid=999,mode=0770" },
    labels: [
      ...dockerLabels(plan.stack, name),
      ...portsLabel(planned),
      ...(plan.logging ? [{ label: labels.logging, value: describeLogging(plan) }] : []),
    ],
    restart: plan.restart,
    stopTimeout: stopTimeoutSeconds,
    destroyGraceSeconds: stopTimeoutSeconds,
    logDriver: logging.driver,
    logOpts: logging.options,
    volumes: volumeMounts(inputs, planned),
    command: [...planned.command],
    ...(ports.length > 0 && {
      ports: ports.map(({ address, key: _, ...port }) => ({ ...port, ip: address, protocol: "tcp" })),
    }),
    ...((role === "node" || role === "backup") && { sysctls: tcpKeepalive }),
    ...(cpuShares && { cpuShares }),
    ...(planned.installs && {
      user: "root",
      capabilities: { drops: ["ALL"], adds: ["CAP_CHOWN", "CAP_DAC_OVERRIDE"] },
    }),
    ...("resources" in planned && nodeArgs(planned as NodePlan)),
  };
}

function volumeMounts({ volumes, plan }: CommonInputs, planned: ContainerPlan) {
  const { name, role, volumeMount, installs } = planned;
  const secrets = { volumeName: backupSecretsVolume(plan.stack), containerPath: `${paths.config}/${secretsFolder}` };
  return [
    { volumeName: volumes.config.name, containerPath: paths.config, readOnly: !installs },
    ...(role === "backup" ? [{ ...secrets, readOnly: true }] : []),
    ...(installs ? [{ hostPath: installs.host, containerPath: installs.path, readOnly: true }] : []),
    ...(role === "node" || role === "arbiter" ? [{ volumeName: volumes.alive.name, containerPath: paths.alive }] : []),
    ...(volumeMount ? [{ volumeName: volumes.own[name]!.name, containerPath: volumeMount.path }] : []),
    ...bindMountsOf([planned]).map(({ host, path }) => ({ hostPath: host, containerPath: path })),
  ];
}
