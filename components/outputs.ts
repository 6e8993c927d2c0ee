import * as pulumi from "@pulumi/pulumi";
import { caFileOf } from "../src/cluster/pki/caFile.ts";
import {
  connectionString,
  containerConnectionString,
  directConnectionString,
  directEndpoints,
  publicConnectionString,
} from "../src/cluster/proxy/connectionString.ts";
import { loginsOf } from "../src/model/clusterPlan.ts";
import { type ClusterSpec, stableNameOf } from "../src/model/clusterSpec.ts";
import { features } from "../src/plan/features.ts";
import { planCluster } from "../src/plan/planCluster.ts";
import type { ClusterContext } from "./context.ts";
import type { Credentials } from "./credentials.ts";

/** The outputs of a `PostgresCluster`. */
export interface Outputs {
  /** Always routes to the primary. For clients on this machine. */
  readonly connectionString: pulumi.Output<string>;
  /** Routes to any healthy standby. */
  readonly readOnlyConnectionString: pulumi.Output<string>;
  /** By role name: for declared roles, and for the owners of additional databases. */
  readonly connectionStrings: pulumi.Output<Record<string, string>>;
  /** To the primary through the pooler: for this machine, and for a container in `network`. Undefined without `pooling`. */
  readonly pooledConnectionString?: pulumi.Output<string>;
  readonly pooledContainerConnectionString?: pulumi.Output<string>;
  /** The same for the standbys. Undefined without `pooling.readOnlyPort`. */
  readonly pooledReadOnlyConnectionString?: pulumi.Output<string>;
  readonly pooledReadOnlyContainerConnectionString?: pulumi.Output<string>;
  /** Lists the nodes, for drivers that find the primary without the proxy. Undefined without `nodes[].directPort`. */
  readonly directConnectionString?: pulumi.Output<string>;
  /** To the primary, for clients without the cluster's CA. Undefined without `serverCertificate`. */
  readonly publicConnectionString?: pulumi.Output<string>;
  /** In mode logical: one for each subscriber, by name. */
  readonly subscriberConnectionStrings: pulumi.Output<Record<string, string>>;
  /** For a container in `network` that has `caCertificate` in /etc/postgres-cluster/ca.crt. */
  readonly containerConnectionString: pulumi.Output<string>;
  /** For tools that read PostgreSQL's statistics. */
  readonly monitoringConnectionString: pulumi.Output<string>;
  /** The name of the cluster's Docker network. */
  readonly network: pulumi.Output<string>;
  readonly caCertificate: pulumi.Output<string>;
  /** The result of the last verification, in one line. */
  readonly verification: pulumi.Output<string>;
  /** In a preview: what `up` would repair, and the impact of the edit. An output, because Pulumi's `--diff` prints no log messages. */
  readonly changes: pulumi.Output<readonly string[]>;
}

/** @internal */
export function buildOutputs(
  { plan, spec, previewLines }: Pick<ClusterContext, "plan" | "spec" | "previewLines">,
  { passwords, roles, caCertificate }: Pick<Credentials, "passwords" | "roles" | "caCertificate">,
  network: pulumi.Output<string>,
  verification: pulumi.Output<string>,
): Outputs {
  const { owner, monitor } = passwords;
  const caFile = caFileOf(plan.stack);
  const secret = (password: pulumi.Output<string>, render: (password: string) => string) =>
    pulumi.secret(password.apply(render));
  const ownerUrl = (port: number) => secret(owner, (password) => connectionString(plan, port, password, caFile));
  const roleUrl = (name: string, database: string, password: pulumi.Output<string>) =>
    secret(password, (value) => connectionString({ ...plan, owner: name, database }, plan.port, value, caFile));
  const logins = loginsOf(spec).map(({ name, database }) => [name, roleUrl(name, database, roles[name]!)] as const);
  const subscribers = spec.nodes.flatMap((node) =>
    node.port ? [[stableNameOf(node), ownerUrl(node.port)] as const] : [],
  );
  const endpoints = features.flatMap((each) => each.endpoints?.(spec) ?? []);
  const featureOutputs = endpoints.flatMap(({ name, port, inside }) => [
    [`${name}ConnectionString`, ownerUrl(port)],
    [`${name}ContainerConnectionString`, secret(owner, (value) => containerConnectionString(plan, value, inside))],
  ]);
  return {
    connectionString: ownerUrl(plan.port),
    readOnlyConnectionString: ownerUrl(plan.readOnlyPort),
    connectionStrings: secretMap(logins),
    // Omitted rather than undefined, about which Pulumi would warn.
    ...Object.fromEntries(featureOutputs),
    ...(directEndpoints(plan).length > 0 && {
      directConnectionString: secret(owner, (value) => directConnectionString(plan, value, caFile)),
    }),
    ...(plan.serverCertificate && {
      publicConnectionString: secret(owner, (value) => publicConnectionString(plan, plan.port, value)),
    }),
    subscriberConnectionStrings: secretMap(subscribers),
    containerConnectionString: secret(owner, (value) => containerConnectionString(plan, value)),
    monitoringConnectionString: roleUrl("monitor", "postgres", monitor),
    network,
    caCertificate,
    verification,
    changes: previewLines,
  };
}

/** @internal The outputs of a cluster whose resources are not declared yet. Which of them exist does not depend on inputs. */
export function lateOutputs(spec: ClusterSpec, read: (name: keyof Outputs) => Promise<unknown>): Outputs {
  const any = pulumi.output("");
  const roles = Object.fromEntries(loginsOf(spec).map(({ name }) => [name, any]));
  const cluster = { spec, plan: planCluster(spec), previewLines: pulumi.output<readonly string[]>([]) };
  const outline = buildOutputs(
    cluster,
    { passwords: { owner: any, monitor: any }, roles, caCertificate: any },
    any,
    any,
  );
  const names = Object.keys(outline) as (keyof Outputs)[];
  return { ...outline, ...Object.fromEntries(names.map((name) => [name, pulumi.output(read(name))])) };
}

/** An empty map is not marked as secret, so that the output is shown as empty. */
function secretMap(strings: readonly (readonly [string, pulumi.Output<string>])[]) {
  const none = pulumi.output<Record<string, string>>({});
  return strings.length === 0 ? none : pulumi.secret(pulumi.all(Object.fromEntries(strings)));
}
