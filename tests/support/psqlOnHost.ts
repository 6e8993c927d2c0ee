import { dirname } from "node:path";
import { imageOf } from "../../src/docker/buildImage.ts";
import { shellQuote } from "../../src/util/commandLine.ts";
import type { ClusterOnHosts } from "./clusterOnHosts.ts";

/** Runs a query with libpq in the network of a simulated host. Throws if psql fails. */
export async function psqlOnHost(
  { hosts, cluster }: ClusterOnHosts,
  host: number,
  url: string,
  sql: string,
): Promise<string> {
  const folder = dirname(decodeURIComponent(/sslrootcert=([^&]+)/.exec(url)![1]!));
  const run = ["docker", "--host", hosts.docker(host), "run", "--rm", "--network=host", "--user=root"];
  const psql = [`--volume=${folder}:${folder}:ro`, "--entrypoint=psql", imageOf(cluster.spec).name, url, "-XAtqc", sql];
  return (await cluster.paste([...run, ...psql].map(shellQuote).join(" "))).trim();
}
