import { Container, ignoreNotFound } from "../../docker/container.ts";
import { engineAt } from "../../docker/engine.ts";
import { isMultiHost } from "../../model/addresses.ts";
import { labels } from "../../model/labels.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import type { Conninfo } from "../../replication/conninfo.ts";
import { UserError, userMessage } from "../../util/userError.ts";
import type { Target } from "./target.ts";

/** Below Linux's ephemeral port range, so that the relay's port is still free after a restart. */
const firstRelayPort = 25_432;

const relayName = (stack: string, database: string) => `${stack}-import-${database}`;

/**
 * Starts a TCP relay in the host's network: the nodes may not reach a source that the host does, such as one on 127.0.0.1. It
 * runs until `stopRelay`. A cluster on several hosts gets none; its primary connects directly. Returns the connection parameters
 * for the nodes, where `host` stays the source's name for TLS. `tools` must be in the network `host`.
 */
export async function startRelay(tools: ClientTools, target: Target, source: Conninfo): Promise<Conninfo> {
  const { plan, image } = target;
  if (isMultiHost(plan)) return source;
  const engine = engineAt();
  await stopRelay(target);
  const { IPAM } = await engine.getNetwork(plan.network).inspect();
  const { Gateway: gateway = "", Subnet: subnet = "" } = IPAM?.Config?.find(({ Gateway }) => Gateway) ?? {};
  const port = await findFreePort(tools, gateway);
  const host = source.hostaddr ?? source.host!;
  const handle = await engine.createContainer({
    name: relayName(plan.stack, target.database),
    Image: image,
    Cmd: [
      "socat",
      `TCP-LISTEN:${port},bind=${gateway},range=${subnet},fork,reuseaddr,keepalive`,
      `TCP:${host.includes(":") ? `[${host}]` : host}:${source.port},keepalive`,
    ],
    Labels: { [labels.stack]: plan.stack, [labels.temporary]: "true" },
    HostConfig: {
      NetworkMode: "host",
      RestartPolicy: { Name: "unless-stopped" },
      CapDrop: ["ALL"],
      SecurityOpt: ["no-new-privileges:true"],
      ReadonlyRootfs: true,
      LogConfig: { Type: "json-file", Config: { "max-size": "1m" } },
    },
  });
  await handle.start();
  await requireReachableRelay(target, gateway, port, subnet);
  return { ...source, hostaddr: gateway, port: `${port}` };
}

export async function stopRelay({ plan, database }: Target): Promise<void> {
  if (isMultiHost(plan)) return;
  const { handle } = new Container(relayName(plan.stack, database));
  await handle.remove({ force: true }).catch(ignoreNotFound);
}

/** Probes the relay from the primary's container, where the subscription will run. */
async function requireReachableRelay({ container, plan }: Target, gateway: string, port: number, subnet: string) {
  const attempt = `for _ in $(seq 50); do (exec 3<>/dev/tcp/${gateway}/${port}) && exit; sleep 0.1; done; exit 1`;
  const { exitCode } = await container.exec(["timeout", "10", "bash", "-c", attempt]);
  if (exitCode === 0) return;
  throw new UserError(`The containers of ${plan.stack} cannot reach the relay to the source at ${gateway}:${port} on this machine. A firewall may be blocking it. With ufw:
  ufw allow proto tcp from ${subnet} to ${gateway} port ${port}`);
}

const findPortScript = `import errno, socket, sys
for port in range(int(sys.argv[2]), 65536):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((sys.argv[1], port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                continue
            sys.exit(error.strerror)
    print(port)
    break`;

/** Searches in the relay's own network: with Docker Desktop, Colima or rootless Docker, this process is in a different one. */
async function findFreePort(tools: ClientTools, address: string): Promise<number> {
  const output = await tools.run('python3 -c "$@"', findPortScript, address, `${firstRelayPort}`).catch((error) => {
    throw new UserError(
      `--follow needs a relay on ${address}, the gateway of the cluster's network, but this Docker Engine does not let a container listen on that address: ${userMessage(error)}\nStop your application, and import without --follow.`,
    );
  });
  return Number(output);
}

/** The databases of a stack that have a relay, and so an online migration in progress. */
export async function listRelayedDatabases(stack: string): Promise<string[]> {
  const filters = { label: [`${labels.stack}=${stack}`, labels.temporary] };
  const containers = await engineAt().listContainers({ all: true, filters });
  const prefix = `/${relayName(stack, "")}`;
  return containers.flatMap(({ Names: [name = ""] }) => (name.startsWith(prefix) ? [name.slice(prefix.length)] : []));
}
