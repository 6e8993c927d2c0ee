import { findPingError } from "../../docker/clusterContainers.ts";
import { engineAt } from "../../docker/engine.ts";
import type { ClusterSpec } from "../../model/clusterSpec.ts";
import { UserError } from "../../util/userError.ts";

/** Refuses `allow` on an Engine that forwards every client from the network's gateway, which is always allowed. */
export async function refuseHiddenClientAddresses({
  allow,
  hosts,
}: Pick<ClusterSpec, "allow" | "hosts">): Promise<void> {
  if (!allow) return;
  for (const { name, docker } of hosts) {
    const engine = engineAt(docker);
    if ((await findPingError(engine)) !== undefined) continue; // nothing is deployed to an unreachable host
    const { OperatingSystem = "", SecurityOptions } = await engine.info();
    const kind = SecurityOptions?.includes("name=rootless")
      ? "rootless Docker"
      : /Docker Desktop|OrbStack/.exec(OperatingSystem)?.[0];
    if (kind === undefined) continue;
    throw new UserError(
      `\`allow\` cannot be enforced${name ? ` on host ${name}` : ""}: ${kind} hides the addresses of clients. Nothing was changed.
Remove \`allow\`, and use the host's firewall, which does apply to the ports of ${kind}.`,
    );
  }
}
