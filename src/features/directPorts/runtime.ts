import { directEndpoints } from "../../cluster/proxy/connectionString.ts";
import { probeHost } from "../../cluster/proxy/endpointProbe.ts";
import type { LoginFailure } from "../../cluster/proxy/loginProbe.ts";
import type { RuntimeFeature } from "../../cluster/runtimeFeature.ts";
import { hostAndPort } from "../../model/addresses.ts";
import { fail, needing, pass, reaching } from "../../model/finding.ts";
import { serverOf } from "../../observe/evidence.ts";

declare module "../../observe/evidence.ts" {
  interface Evidence {
    /** For each node with a `directPort`: why a client cannot connect there, if it cannot. */
    readonly directPorts?: readonly {
      readonly node: string;
      readonly address: string;
      readonly error?: LoginFailure;
    }[];
  }
}

export const directPorts: RuntimeFeature = {
  async observe(plan) {
    const probes = directEndpoints(plan).map(async ({ node, ...at }) => {
      const state = await probeHost(plan, at.port, at.host);
      return { node, address: hostAndPort(at), ...("noAnswer" in state && { error: state }) };
    });
    return { directPorts: await Promise.all(probes) };
  },
  examine: (evidence) =>
    (evidence.directPorts ?? [])
      .filter(({ node }) => serverOf(evidence, node)) // other checks report a server that is down
      .map(({ node, address, error }) =>
        error === undefined
          ? pass("clients", `clients can connect at ${address}, without the proxy`, node)
          : needing(
              fail(
                "clients",
                `clients cannot connect to ${address}: ${error.noAnswer}`,
                error.remedy ?? "if `directPort` is new, run `up`; otherwise check the firewalls",
                node,
              ),
              ...reaching(node),
              "writes",
            ),
      ),
};
