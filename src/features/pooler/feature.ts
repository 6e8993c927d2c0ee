import { authUser } from "../../cluster/config/patroni.ts";
import { allHosts, isMultiHost, publishAddressesOf } from "../../model/addresses.ts";
import { type Change, change, difference, markAccessLoss } from "../../model/change.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { clientBindAddress, planOnEachHost } from "../../model/containers.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { booleanSchema, choice, port, textList, wholeNumber } from "../../model/keys/schemas.ts";
import type { Section, Values } from "../../model/keys/section.ts";
import { internalHostName, proxyHostName } from "../../model/paths.ts";
import { describeShortage, poolerRoles, poolPort, renderPgbouncer, renderPoolProxy } from "./pgbouncer.ts";
import { poolersOf } from "./poolers.ts";

const keys = {
  pooling: {
    text: "Connection pooling with PgBouncer, on a separate port. During a switchover or a restart, its clients wait instead of being disconnected. See [connection-pooling.md](../how-to/connection-pooling.md).",
    keys: {
      port: { text: "Port on the host at which clients connect to the pooler.", schema: port, required: true },
      readOnlyPort: { text: "Port on the host for pooled connections to the standbys.", schema: port },
      mode: {
        text: "How long a client has a server connection: for one `transaction`, or for its whole `session`. Session mode supports `LISTEN`, advisory locks and `SET`, but a switchover disconnects its clients.",
        schema: choice(["transaction", "session"], "pool mode"),
        otherwise: "`transaction`",
      },
      sessionRoles: {
        text: "The roles that use session mode, whatever `mode` is.",
        schema: textList("a list of declared roles and database owners"),
      },
      resetSession: {
        text: "`true` runs `DISCARD ALL` after every transaction, so that one client's `SET` never reaches another. It costs throughput.",
        schema: booleanSchema,
        otherwise: "`false`",
      },
      size: {
        text: "Maximum number of connections to the primary per role and database. Further clients wait for a free connection.",
        schema: wholeNumber(1, 10_000),
        default: 20,
      },
    },
  },
} satisfies Keys;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    /** Undefined if connection pooling is off. */
    readonly pooling?: Values<typeof keys.pooling.keys>;
  }
}

/** PgBouncer, with its own HAProxy that routes to the primary. */
export const pooling: Feature = {
  keys,
  read(root: Section<typeof keys>, spec) {
    if (root.get("pooling") === undefined) return {};
    const section = root.section("pooling");
    const pooling = section.values();
    const unknown = pooling.sessionRoles?.find((name) => !poolerRoles(spec).includes(name));
    if (unknown !== undefined)
      section.refuse("sessionRoles", "names a role that is not declared", `a list of ${poolerRoles(spec).join(", ")}`);
    const hasStandbys = spec.logical ? spec.nodes.some(({ follows }) => follows) : spec.nodes.length > 1;
    if (pooling.readOnlyPort && !hasStandbys)
      section.refuse("readOnlyPort", "needs a standby", "no value", "remove it, or add a standby");
    return { pooling };
  },
  notes(root: Section<typeof keys>, spec) {
    const shortage = root.section("pooling").get("size") !== undefined && describeShortage(spec);
    return shortage ? [shortage] : [];
  },
  containers: (spec) =>
    poolersOf(spec).flatMap(({ name: role, key, port }) =>
      planOnEachHost(
        spec,
        role,
        (name, host) => ({
          command: role === "pool" ? ["pool"] : ["pool", role],
          aliases: [
            ...new Set([internalHostName(name), internalHostName(role), proxyHostName(`${spec.stack}-${role}`)]),
          ],
          ports: [{ key, internal: poolPort, external: port, address: clientBindAddress(spec, host) }],
          reload: { HUP: ["tls/", `${role}/pgbouncer.ini`, "allow.list"], USR2: [`${role}/haproxy.cfg`] },
          staysConnected: true,
          metrics: { port: 8012 },
        }),
        allHosts(spec),
      ),
    ),
  endpoints: (spec) =>
    poolersOf(spec).map(({ name, output, port }) => ({
      name: output,
      port,
      inside: `${proxyHostName(`${spec.stack}-${name}`)}:${poolPort}`,
    })),
  logins: ({ pooling }) => (pooling ? [authUser] : []),
  files(plan, at) {
    const files = poolersOf(plan).flatMap(({ name, routesTo }) => [
      [`${name}/pgbouncer.ini`, renderPgbouncer(plan)],
      [`${name}/haproxy.cfg`, renderPoolProxy(plan, isMultiHost(plan) ? at : undefined, routesTo)],
    ]);
    // A primary that stops does not wait for the sessions of these roles.
    const sessionRoles = plan.pooling?.mode === "session" ? "*" : plan.pooling?.sessionRoles?.join("\n");
    return { ...Object.fromEntries(files), ...(sessionRoles && { "pool/session-roles": `${sessionRoles}\n` }) };
  },
  edits({ spec: before }, { spec: after }): readonly Change[] {
    const [old, current] = [before.pooling, after.pooling];
    const edited = (key: keyof typeof keys.pooling.keys) => difference(`pooling.${key}`, old?.[key], current?.[key]);
    const [port, readOnlyPort] = [edited("port"), edited("readOnlyPort")];
    if (!old) return change("inPlace", [...port, ...readOnlyPort]);
    if (!current)
      return markAccessLoss(
        change("pool", port, [], "the pooler is removed: its clients must switch to the unpooled connection string"),
      );
    const address = difference("publishAddress", ...publishAddressesOf(before, after));
    return [
      ...markAccessLoss(change("pool", [...port, ...(old.readOnlyPort ? readOnlyPort : []), ...address])),
      ...change("inPlace", old.readOnlyPort ? [] : readOnlyPort),
      ...change("reload", [...edited("size"), ...edited("resetSession")]),
      ...change("reload", [...edited("mode"), ...edited("sessionRoles")], [], describeModeRisks(before, after)),
    ];
  },
};

function describeModeRisks(before: ClusterSpec, after: ClusterSpec): string {
  const inSessionMode = ({ pooling }: ClusterSpec) =>
    pooling!.mode === "session" ? poolerRoles(after) : (pooling!.sessionRoles ?? []);
  const [old, current] = [inSessionMode(before), inSessionMode(after)];
  const entering = current.filter((role) => !old.includes(role)).join(", ");
  const leaving = old.filter((role) => !current.includes(role)).join(", ");
  const risks = [
    entering &&
      `${entering}: only ${after.pooling!.size} clients (\`pooling.size\`) are served at a time, and a switchover disconnects them`,
    leaving && `${leaving}: connected clients lose their session state, such as advisory locks, without an error`,
  ];
  return risks.filter(Boolean).join("; ");
}
