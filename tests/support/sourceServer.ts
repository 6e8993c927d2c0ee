import { readFileSync } from "node:fs";
import { join } from "node:path";
import Docker from "dockerode";
import pg from "pg";
import { buildImage } from "../../src/docker/buildImage.ts";
import { Container } from "../../src/docker/container.ts";
import { imageId } from "../../src/docker/images.ts";
import { freePorts, type TestCluster } from "./cluster.ts";
import { until } from "./until.ts";

const folder = join(import.meta.dirname, "sourcePostgres");
export const sourcePassword = "p@ss:/%w d";

/** A user's existing server, the source of an import: `postgres:15` in a container, with the database and the superuser `shop`. */
export interface SourceServer {
  readonly container: Container;
  readonly image: string;
  readonly volume: string;
  /** The connection string, as a user types it. */
  readonly address: string;
  readonly connect: () => Promise<pg.Client>;
}

/** The server is removed with the cluster. */
export async function startSourceServer(cluster: TestCluster, ...options: readonly string[]): Promise<SourceServer> {
  const engine = new Docker();
  const image = await provideImage(engine);
  const port = await freePorts();
  const name = `${cluster.name}-source-${port}`;
  const handle = await engine.createContainer({
    name,
    Image: image,
    Cmd: ["postgres", ...options],
    Env: ["POSTGRES_USER=shop", `POSTGRES_PASSWORD=${sourcePassword}`],
    HostConfig: {
      PortBindings: { "5432/tcp": [{ HostIp: "127.0.0.1", HostPort: `${port}` }] },
      Binds: [`${name}:/var/lib/postgresql/data`],
    },
    ExposedPorts: { "5432/tcp": {} },
  });
  await handle.start();
  const address = `postgres://shop:${encodeURIComponent(sourcePassword)}@127.0.0.1:${port}/shop`;
  const connect = async () => {
    const client = new pg.Client({ connectionString: address });
    client.on("error", () => {}); // the cleanup disconnects the client
    await client.connect();
    return client;
  };
  const client = await until(() => connect().catch(() => undefined), {
    timeout: 60_000,
    onTimeout: () => new Error("the source server did not start"),
  });
  await client.query(readFileSync(join(folder, "shop.sql"), "utf8"));
  await client.end();
  return { container: new Container(name), image, volume: name, address, connect };
}

/** The official image if the Engine has it, as in the workflows. Otherwise an imitation, under a name that no user would run. */
async function provideImage(engine: Docker): Promise<string> {
  const [official, imitation] = ["postgres:15", "postgres-cluster-source"];
  if (await imageId(engine, official)) return official;
  await buildImage(engine, { name: imitation, build: { context: folder } }, () => {});
  return imitation;
}
