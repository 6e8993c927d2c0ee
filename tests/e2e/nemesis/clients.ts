import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import type { Addresses, Answers } from "./workload.ts";

/** Runs workload.ts on another machine, through the proxy and the pooler of each host. */
export async function startClients({ cluster, hosts }: ClusterOnHosts, poolPort: number) {
  const url = await cluster.connectionString();
  const at = (port: number) => cluster.plan.hosts.map(({ address }) => url.replace(/@[^/]+\//, `@${address}:${port}/`));
  const addresses: Addresses = {
    writers: [...at(cluster.plan.port), ...at(poolPort)],
    readers: at(cluster.plan.readOnlyPort),
  };
  const [command, ...args] = [...hosts.fromOutside, process.execPath, join(import.meta.dirname, "workload.ts")];
  const child = spawn(command!, [...args, JSON.stringify(addresses)], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async request<Question extends keyof Answers>(question: Question): Promise<Answers[Question]> {
      child.stdin.write(`${question}\n`);
      const { value, done } = await lines.next();
      if (done) throw new Error("The clients have ended; their error is above.");
      return JSON.parse(value);
    },
    [Symbol.dispose]: () => void child.kill(),
  };
}
