import { type Cost, costs } from "../../../src/model/change.ts";
import type { ClusterPlan } from "../../../src/model/clusterPlan.ts";

/** What a reader learns from the impact that a preview prints. Pulumi's own list of resources does not count. */
export class Announcement {
  private readonly entries: { readonly cost: Cost; readonly names: readonly string[] }[] = [];

  constructor(output: string) {
    let heading: { cost: Cost; indent: number } | undefined;
    for (const line of output.split("\n")) {
      const indent = line.search(/\S/);
      const cost = (Object.keys(costs) as Cost[]).find((each) => line.trim() === `${costs[each]}:`);
      if (cost) heading = { cost, indent };
      else if (!heading || indent <= heading.indent) heading = undefined;
      else if (indent === heading.indent + 2) {
        const names = /^ +([a-z0-9-]+(?:, [a-z0-9-]+)*): /.exec(line)?.[1]?.split(", ") ?? [];
        this.entries.push({ cost: heading.cost, names });
      }
    }
  }

  get isEmpty(): boolean {
    return this.entries.length === 0;
  }

  /** Whether a container is replaced or removed. */
  replaces(name: string, role: string): boolean {
    if (this.has(["network"])) return true;
    if (role === "node") return this.has(["replace", "clone", "remove"], name);
    if (role === "proxy") return this.has(["proxy"], name);
    if (role.startsWith("pool")) return this.has(["pool"], name);
    return this.entries.some(({ names }) => names.includes(name));
  }

  restarts(node: string): boolean {
    return this.replaces(node, "node") || this.has(["restart", "primaryFirst", "restartTwice"], node);
  }

  /** Whether a session may end that passes through a container of `role`, and reaches one of `nodes`. */
  disconnects({ containers }: ClusterPlan, role: string, nodes: readonly string[]): boolean {
    const isReplaced = containers.some((each) => each.role === role && this.replaces(each.name, role));
    return isReplaced || nodes.some((node) => this.restarts(node));
  }

  private has(wanted: readonly Cost[], name?: string): boolean {
    return this.entries.some(
      ({ cost, names }) => wanted.includes(cost) && (!name || names.length === 0 || names.includes(name)),
    );
  }
}
