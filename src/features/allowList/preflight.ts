import { type Guards, pass, refuse, type TargetContext, type Verdict } from "../../cluster/guard.ts";
import { findPingError } from "../../docker/clusterContainers.ts";
import { engineAt } from "../../docker/engine.ts";

export const allowListGuards: Guards = {
  target: [{ subject: "whether `allow` can be enforced", check: checkClientAddresses }],
};

/** Refuses `allow` on an Engine that forwards every client from the network's gateway, which is always allowed. */
async function checkClientAddresses({ spec: { allow, hosts } }: TargetContext): Promise<Verdict> {
  if (!allow) return pass();
  for (const { name, docker } of hosts) {
    const engine = engineAt(docker);
    if ((await findPingError(engine)) !== undefined) continue; // nothing is deployed to an unreachable host
    const { OperatingSystem = "", SecurityOptions } = await engine.info();
    const kind = SecurityOptions?.includes("name=rootless")
      ? "rootless Docker"
      : /Docker Desktop|OrbStack/.exec(OperatingSystem)?.[0];
    if (kind === undefined) continue;
    return refuse(
      `\`allow\` cannot be enforced${name ? ` on host ${name}` : ""}: ${kind} hides the addresses of clients. Nothing was changed.
Remove \`allow\`, and use the host's firewall, which does apply to the ports of ${kind}.`,
    );
  }
  return pass();
}
