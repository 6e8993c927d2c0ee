import { Container, ignoreNotRunning } from "../../../../src/docker/container.ts";
import { engineAt } from "../../../../src/docker/engine.ts";
import type { ClusterPlan } from "../../../../src/model/clusterPlan.ts";
import { labels } from "../../../../src/model/labels.ts";
import { paths } from "../../../../src/model/paths.ts";

/** A running container of the cluster. */
export interface Running {
  readonly name: string;
  readonly role: string;
  readonly id: string;
  /** When its PostgreSQL started; undefined if it runs none. */
  readonly server: string | undefined;
}

/** Asks Docker, because after an interrupted `up` no stack file says what runs. */
export async function listRunning({ stack, hosts }: ClusterPlan): Promise<Running[]> {
  const perHost = hosts.map(async ({ docker }) => {
    const engine = engineAt(docker);
    const containers = await engine.listContainers({ filters: { label: [`${labels.stack}=${stack}`, labels.node] } });
    const described = containers.map(async ({ Id: id, Labels, Mounts }): Promise<Running> => {
      const name = Labels[labels.node]!;
      if (!Mounts.some(({ Name }) => Name === `${stack}-${name}-data`))
        return { name, role: name.replace(/-h\d$/, ""), id, server: undefined };
      const query = ["psql", "-XAth", paths.socketDirectory, "-c", "select pg_postmaster_start_time()"];
      const result = await new Container(id, engine).exec(query).catch(ignoreNotRunning);
      return { name, role: "node", id, server: result?.stdout || undefined };
    });
    return Promise.all(described);
  });
  return (await Promise.all(perHost)).flat().toSorted((a, b) => a.id.localeCompare(b.id));
}
