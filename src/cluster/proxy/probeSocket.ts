import { BlockList, Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { sharedTunnel } from "../../docker/ssh.ts";
import type { HostSpec } from "../../model/clusterSpec.ts";

/** Whether `address` is in a private network to which this machine is not attached, such as that of a cloud provider. */
function isInOtherPrivateNetwork(address: string): boolean {
  const attached = new BlockList();
  for (const each of Object.values(networkInterfaces()).flat())
    if (each?.family === "IPv4" && each.cidr) attached.addSubnet(each.address, Number(each.cidr.split("/")[1]));
  return /^(10|172\.(1[6-9]|2\d|3[01])|192\.168)\./.test(address) && !attached.check(address);
}

/** A socket for node-postgres, which reaches a host's address in such a network through that host's ssh login. */
export function probeSocket(hosts: readonly HostSpec[]): Socket {
  const socket = new Socket();
  const connectDirectly = socket.connect.bind(socket);
  const connect = (port: number, address: string) => {
    const docker = hosts.find((each) => each.address === address)?.docker;
    if (!docker?.startsWith("ssh://") || !isInOtherPrivateNetwork(address)) return connectDirectly(port, address);
    sharedTunnel(docker, `${address}:${port}`).then(
      (path) => socket.destroyed || connectDirectly(path),
      (error) => socket.destroy(error),
    );
    return socket;
  };
  return Object.assign(socket, { connect });
}
