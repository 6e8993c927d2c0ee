import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import Docker from "dockerode";
import { expect, test } from "vitest";
import { startCluster } from "../../support/cluster.ts";

test("passwords and keys are nowhere but in files that only postgres may read, and encrypted in Pulumi's state", async () => {
  await using cluster = await startCluster("quorum", { nodes: [{ name: "pg-1" }, { name: "pg-2" }] });
  const key = await cluster.shell("pg-1", "sed -n '/PRIVATE KEY/{n;p;q}' /etc/postgres-cluster/tls/node.pem");
  const password = new URL(await cluster.connectionString()).password;
  const secrets = [password, key.trim()];
  expect(secrets.every((secret) => secret.length >= 32)).toBe(true);

  const sources = new Map<string, string>();
  const docker = new Docker();
  for (const name of ["pg-1", "pg-2", "arbiter", "proxy", "backup"]) {
    const container = cluster.container(name);
    const info = await container.inspect();
    sources.set(`${name}: inspect`, JSON.stringify(info));
    sources.set(`${name}: log`, await container.logs({}));
    sources.set(
      `${name}: processes`,
      await cluster.shell(name, "cat /proc/[0-9]*/{environ,cmdline} 2>/dev/null; true"),
    );
    sources.set(`${name}: files that others may read`, await cluster.shell(name, readableByOthers));
    sources.set("image", JSON.stringify(await docker.getImage(info!.Image).history()));
  }
  const state = join(cluster.directory, ".pulumi-state");
  for (const file of readdirSync(state, { recursive: true, encoding: "utf8" })) {
    if (file.endsWith(".json")) sources.set(file, readFileSync(join(state, file), "utf8"));
  }
  sources.set("status", (await cluster.run("status", "--json")).stdout);
  sources.set("verify", (await cluster.run("verify", "--json")).stdout);
  sources.set("preview", (await cluster.run("preview", "--diff")).stdout);

  // The search finds what is there: the container's name is in every inspection.
  expect(sources.get("pg-1: inspect")).toContain(cluster.name);
  expect(sources.size).toBeGreaterThan(20);
  for (const [source, text] of sources) {
    for (const secret of secrets) expect(text.includes(secret), source).toBe(false);
  }
});

const readableByOthers =
  "find /etc/postgres-cluster /var/lib/postgresql /run /tmp -type f -perm /o=r -size -1M -exec cat {} + 2>/dev/null; true";
