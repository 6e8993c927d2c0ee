import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestCluster } from "./cluster.ts";

/** Replaces the checkout's program with one that declares `hosts`. The one host is this machine, at the address of Docker's bridge. */
export function writeProgram({ directory, spec: { port } }: TestCluster, kind: "plain values" | "outputs"): void {
  const input = (value: string) => (kind === "outputs" ? `pulumi.output("${value}")` : `"${value}"`);
  const program = `import * as pulumi from "@pulumi/pulumi";
import { PostgresCluster } from "./components/postgresCluster.ts";
new PostgresCluster("db", {
  mode: "quorum",
  port: ${port},
  hosts: [{ name: "a", site: "one", address: ${input("172.17.0.1")}, docker: ${input("unix:///var/run/docker.sock")} }],
  nodes: [{ name: "pg-1", host: "a" }, { name: "pg-2", host: "a" }],
});`;
  writeFileSync(join(directory, "index.ts"), program);
}
