import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { imageOf } from "../../../../src/docker/buildImage.ts";
import { distributeImage } from "../../../../src/docker/distributeImage.ts";
import { engineAt } from "../../../../src/docker/engine.ts";
import { Hosts } from "../../../support/hosts.ts";
import { SshServers } from "../../../support/sshServers.ts";

/** The API behind hcloud.ts. Like a real one, it reports a server before that has booted, and reuses free addresses. */
export async function startCloud(resources: AsyncDisposableStack, socket: string) {
  const hosts = resources.use(await Hosts.start(1));
  const ssh = resources.use(new SshServers(hosts));
  await distributeImage(engineAt(hosts.docker(1)), imageOf({ stack: "any" }), [], () => {});
  await ssh.loadImage(1);
  const free = [6, 5, 4, 3, 2]; // host 1 has the disk image of all servers
  /** By number: the end of its boot. */
  const servers = new Map<number, Promise<void>>();
  /** For each server that Pulumi has deleted: the containers that it still had. */
  const leftovers: string[][] = [];

  const create = (userData: string) => {
    const number = free.pop()!;
    const hostKey = JSON.parse(userData.replace("#cloud-config", "")).ssh_keys.ecdsa_private;
    hosts.copyImages(1, number);
    servers.set(
      number,
      hosts.boot(number).then(() => ssh.start(number, hostKey)),
    );
    return `${number}`;
  };
  const lose = (number: number) => {
    hosts.kill(number);
    hosts.replaceDisk(number);
    servers.delete(number);
    free.push(number);
  };
  const remove = async (number: number) => {
    if (!servers.has(number)) return;
    const containers = await engineAt(hosts.docker(number)).listContainers({ all: true });
    leftovers.push(containers.flatMap(({ Names }) => Names).filter((name) => name !== "/sshd"));
    lose(number);
  };
  const api = createServer(async (request, response) => {
    response.end(request.method === "POST" ? create(await text(request)) : await remove(Number(request.url!.slice(1))));
  });
  resources.use(api.listen(socket));
  return { hosts, servers, leftovers, lose };
}
