import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { containerOf } from "../../docker/clusterContainers.ts";
import { ignoreNotRunning } from "../../docker/container.ts";
import { type ClusterPlan, type ContainerPlan, dockerCommand } from "../../model/clusterPlan.ts";
import { fail, note, pass, unknown } from "../../model/finding.ts";
import { noAnswer, restartRemedy } from "../../observe/evidence.ts";
import type { Probe } from "../../observe/probe.ts";
import { pluralize } from "../../util/units.ts";
import { covers } from "./feature.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** The client address of each recently refused connection. */
    readonly refusedClients?: readonly string[];
  }
}

/** Inside a container, this address is neither the host's nor in the cluster's network, so it stands in for a foreign client. */
const probeAddress = "127.0.0.1";
const lookbackMinutes = 10;

/** How HAProxy, PgBouncer and PostgreSQL log a refusal. */
const refusals = [
  /^\S+ client ([\d.]+):\d+ refused/gm,
  /@([\d.]+):\d+ pooler error: login rejected$/gm,
  /FATAL: {2}no pg_hba\.conf entry for host "([\d.]+)"/g,
];

const acceptsClients = ({ role }: ContainerPlan) => role === "proxy" || role.startsWith("pool");

async function readRefusedClients(plan: ClusterPlan): Promise<string[]> {
  const since = Math.floor(Date.now() / 1000) - 60 * lookbackMinutes;
  const logs = [...plan.containers.filter(acceptsClients), ...plan.nodes].map(({ name }) =>
    containerOf(plan, name).logSince(since, 5000).catch(ignoreNotRunning),
  );
  const log = (await Promise.all(logs)).join("\n");
  const addresses = refusals.flatMap((pattern) => [...log.matchAll(pattern)].map(([, address]) => address!));
  return addresses.filter((address) => address !== probeAddress);
}

/** Connects to each proxy and pooler from an address that is not allowed, and returns psql's errors. */
const refusalProbe: Probe<readonly { readonly name: string; readonly error: string }[]> = {
  async gather({ plan }) {
    if (!plan.allow || covers(plan.allow, `${probeAddress}/32`)) return [];
    const attempts = plan.containers.filter(acceptsClients).map(async ({ name, ports }) => {
      const target = `host=${probeAddress} port=${ports[0]!.internal} user=${plan.owner} sslmode=require connect_timeout=20`;
      const result = await containerOf(plan, name).exec(["psql", "-Xw", target, "-c", ""]).catch(noAnswer);
      return { name, error: "noAnswer" in result ? result.noAnswer : result.stderr.trim() };
    });
    return Promise.all(attempts);
  },
  judge: (attempts, { plan, containers }) =>
    attempts
      .filter(({ name }) => containers[name]?.state === "running")
      .map(({ name, error }) => {
        if (/login rejected|server closed the connection/.test(error))
          return pass("allow", "refuses an address that is not allowed", name);
        if (error.includes("no password supplied"))
          return fail("allow", "admits an address that is not allowed", dockerCommand(plan, "restart", name), name);
        return unknown("allow", `could not be tested: ${error}`, restartRemedy(plan, name), name);
      }),
};

export const allowList: RuntimeFeature = {
  observe: async (plan) => (plan.allow ? { refusedClients: await readRefusedClients(plan) } : {}),
  examine({ refusedClients = [] }) {
    if (refusedClients.length === 0) return [];
    const byAddress = [...Map.groupBy(refusedClients, String)].sort(([, a], [, b]) => b.length - a.length);
    const most = byAddress.slice(0, 5).map(([address, { length }]) => `${length} from ${address}`);
    const detail = `${pluralize(refusedClients.length, "connection")} refused in the last ${lookbackMinutes} min: ${most.join(", ")}`;
    return [note("allow", detail, "if one of these clients is yours, add its address to `allow`, and run `up`")];
  },
  probe: refusalProbe as RuntimeFeature["probe"] & {},
};
