import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { ClusterOnHosts } from "../../tests/support/clusterOnHosts.ts";

const files = {
  "package.json": "{}",
  "schema.prisma": `generator client {\nprovider = "prisma-client-js"\n}\ndatasource db {\nprovider = "postgresql"\n}\nmodel item {\nid Int @id\n}\n`,
  "write.mjs": `import { setTimeout as delay } from "node:timers/promises";
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient } from "@prisma/client";
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: process.argv[2] }) });
await prisma.$executeRawUnsafe("drop table if exists item; create table item (id int primary key)");
console.log("writing");
let [id, errors] = [0, 0];
for (process.stdin.resume(); !process.stdin.readableEnded; await delay(50))
  await prisma.item.create({ data: { id: ++id } }).catch((error) => console.error(++errors, error));
console.log(JSON.stringify({ errors, lost: Math.max(0, id - errors - (await prisma.item.count())) }));
await prisma.$disconnect();`,
};

/** Installs Prisma. The returned function starts a writer on the client host, and returns the function that ends it. */
export function installPrisma({ cluster, hosts }: ClusterOnHosts) {
  const cwd = join(cluster.directory, "prisma");
  mkdirSync(cwd);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  const packages = ["prisma", "@prisma/client", "@prisma/adapter-pg"].map((name) => `${name}@7.0.1`);
  execFileSync("npm", ["install", "--ignore-scripts", "--no-audit", ...packages], { cwd });
  // Only migrations need that engine, which is not in the package.
  execFileSync("npx", ["prisma", "generate"], {
    cwd,
    env: { ...process.env, PRISMA_SCHEMA_ENGINE_BINARY: "/bin/true", CHECKPOINT_DISABLE: "1" },
  });
  return async (url: string) => {
    const [command, ...args] = [...hosts.from(4), process.execPath, "write.mjs", url];
    const child = spawn(command!, args, { cwd, stdio: ["pipe", "pipe", "inherit"] });
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    await lines.next();
    return async (): Promise<{ errors: number; lost: number }> => {
      child.stdin.end();
      return JSON.parse((await lines.next()).value!);
    };
  };
}
