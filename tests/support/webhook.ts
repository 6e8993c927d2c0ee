import { spawn } from "node:child_process";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import Docker from "dockerode";
import type { Hosts } from "./hosts.ts";

export interface Message {
  readonly cluster: string;
  readonly health: string;
  readonly reasons: readonly string[];
  readonly text: string;
  readonly clients: string;
  readonly recovery: string;
  readonly causes: readonly { text: string; remedy: string; consequences: readonly string[] }[];
}

/** A webhook receiver at an address that containers can reach. */
export class Webhook implements Disposable {
  readonly heard: Message[] = [];
  accepts = true;
  readonly url: string;
  private readonly server: Server;

  private constructor(server: Server) {
    const { address, port } = server.address() as AddressInfo;
    this.url = `http://${address}:${port}/hook`;
    this.server = server.on("request", (request, response) => {
      let body = "";
      request.on("data", (piece) => (body += piece));
      request.on("end", () => {
        if (this.accepts) this.heard.push(JSON.parse(body));
        response.writeHead(this.accepts ? 200 : 404).end("no_service");
      });
    });
  }

  static async start(): Promise<Webhook> {
    const { IPAM } = await new Docker().getNetwork("bridge").inspect();
    const { Gateway, Subnet } = IPAM!.Config![0]!;
    // An Engine that has started only once does not report the gateway.
    const gateway = Gateway ?? Subnet!.replace(/0\/\d+$/, "1");
    const server = createServer();
    await new Promise<void>((listens) => server.listen(0, gateway, listens));
    return new Webhook(server);
  }

  [Symbol.dispose](): void {
    this.server.close();
  }
}

/** A webhook in the network of simulated hosts. `reasons` returns those of each notification so far. */
export function startWebhookOutside(hosts: Hosts) {
  const serve = `require("http").createServer((request, answer) =>
    request.on("end", () => answer.end(() => console.log())).pipe(process.stdout, { end: false })).listen(8080)`;
  const [command, ...args] = [...hosts.fromOutside, process.execPath, "--eval", serve];
  const server = spawn(command!, args, { stdio: ["ignore", "pipe", "inherit"] });
  let received = "";
  server.stdout.on("data", (text) => (received += text));
  const heard = (): Message[] =>
    received
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  return {
    url: `http://${hosts.address(250)}:8080`,
    heard,
    reasons: () => heard().map(({ reasons }) => reasons),
    [Symbol.dispose]: () => void server.kill(),
  };
}
