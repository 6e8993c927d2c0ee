// Builds `dist`, the content of the npm package: the compiled code, and the files that run in the containers. npm calls
// this when packaging (`npm pack`, or an install from git), and also after each install in a clone, where it does
// nothing.
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";

const excluded = /\.ts$|__pycache__/;

if (process.env.npm_lifecycle_event !== "prepare" || process.env.npm_package_resolved) {
  rmSync("dist", { recursive: true, force: true });
  // `npm run check` checks the types. Here that would nearly double the time of the build, in every install from git.
  const tsc = [join("node_modules", "typescript", "bin", "tsc"), "--project", "tsconfig.build.json", "--noCheck"];
  execFileSync(process.execPath, tsc, { stdio: ["ignore", 2, 2] });
  // Users' compilers check every declaration that these files reach, so they refer only to each other and to Pulumi.
  const published = ["postgresCluster", "args", "outputs"].map((name) => join("components", `${name}.d.ts`));
  for (const file of readdirSync("dist", { recursive: true })) {
    if (file.endsWith(".d.ts") && !published.includes(file)) rmSync(join("dist", file));
  }
  for (const path of ["src", "tools/offline-pulumi", "monitoring", "docs"]) {
    cpSync(path, join("dist", path), { recursive: true, filter: (file) => !excluded.test(file) });
  }
}
