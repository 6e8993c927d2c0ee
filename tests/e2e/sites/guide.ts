import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectDir } from "../../../src/util/project.ts";
import type { TestCluster } from "../../support/cluster.ts";

/** The commands in one section of the disaster recovery guide, for this cluster. */
export function commandsUnder(heading: string, { name }: TestCluster): string[] {
  const guide = readFileSync(join(projectDir, "docs/how-to/disaster-recovery.md"), "utf8");
  const section = guide.split(/^## /m).find((each) => each.startsWith(heading))!;
  return [...section.matchAll(/^ *(npm run .*)$/gm)].map(([, line]) => line!.replace("two-sites", name));
}
