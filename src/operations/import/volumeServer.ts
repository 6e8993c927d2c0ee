import type Docker from "dockerode";
import { Container, ignoreNotFound } from "../../docker/container.ts";
import { engineAt } from "../../docker/engine.ts";
import { imageId } from "../../docker/images.ts";
import { JobContainer } from "../../docker/job.ts";
import { labels } from "../../model/labels.ts";
import type { ClientTools } from "../../replication/clientTools.ts";
import type { Conninfo } from "../../replication/conninfo.ts";
import { until } from "../../util/until.ts";
import { UserError } from "../../util/userError.ts";
import { clientToolsVersion, NewerSourceError } from "./checks.ts";
import { listNonEmptyDatabases } from "./nonEmptyDatabases.ts";
import type { Target } from "./target.ts";

/** Parses `volume:shop_db-data`, or with a database, `volume:shop_db-data/shop`. Undefined for other kinds of source. */
export function parseVolumeSource(from: string): { readonly volume: string; readonly database?: string } | undefined {
  const [, volume, database] = /^volume:([^/]+)(?:\/(.+))?$/.exec(from) ?? [];
  return volume === undefined ? undefined : { volume, ...(database !== undefined && { database }) };
}

/**
 * Starts a read-only server on the volume, with the binaries of its own major version, reachable only by the client tools.
 * Disposing of it shuts it down cleanly, so that the volume can be used as before.
 */
export async function serveVolume(
  tools: ClientTools,
  target: Target,
  volume: string,
  database?: string,
): Promise<AsyncDisposable & { readonly conninfo: Conninfo }> {
  const engine = engineAt();
  const previous = await findVolumeContainer(engine, volume);
  const { folder, version, owner } = await findDataDirectory(target, volume);
  const newest = await clientToolsVersion(tools);
  if (Number(version) > newest) throw new NewerSourceError(Number(version), newest, { volume, folder });
  const image = await findImage(engine, previous, version);
  const name = `${tools.container.name}-server`;
  const handle = await engine.createContainer({
    name,
    Image: image,
    Entrypoint: ["sh", "-c", serverScript, "server", `/source/${folder}`],
    Cmd: [],
    User: owner,
    Labels: { [labels.stack]: target.plan.stack, [labels.temporary]: "true" },
    OpenStdin: true,
    StdinOnce: true,
    HostConfig: {
      AutoRemove: true,
      // Shares the loopback interface of the client tools container, so nothing else can connect.
      NetworkMode: `container:${tools.container.name}`,
      Binds: [`${volume}:/source`],
      CapDrop: ["ALL"],
      SecurityOpt: ["no-new-privileges:true"],
      ShmSize: 256 * 2 ** 20,
    },
  });
  // The server shuts down when its stdin closes, which also happens if this process is killed.
  const stdin = await handle.attach({ stream: true, stdin: true, hijack: true });
  stdin.on("error", () => {});
  const container = new Container(name);
  // PostgreSQL looks up its user's name, and an image has an entry only for its own UID.
  await container.putFiles("/etc", [{ path: "passwd", text: `postgres:x:${owner}::/tmp:/bin/sh\n`, mode: 0o644 }]);
  await handle.start();
  const stop = async () => {
    const removed = handle.wait({ condition: "removed" }).catch(() => {});
    stdin.end();
    await removed;
  };
  try {
    const startupError = async () =>
      new UserError(`PostgreSQL does not start on volume ${volume}: ${(await container.logTail(10)).trimEnd()}
Start the server in your usual way, and import from its address: --from postgres://…`);
    let log = "";
    const user = await until(
      async () => {
        log = await container.logTail(50);
        if (log.includes(exitMarker)) throw await startupError();
        return /user=(.*)\n[\s\S]*ready to accept connections/.exec(log)?.[1];
      },
      // Since PostgreSQL 15, crash recovery logs its position every ten seconds.
      { timeout: 120_000, progress: () => log.match(/current (LSN|path): .*/g)?.at(-1), onTimeout: startupError },
    );
    const source = { host: "127.0.0.1", port: "5432", user };
    return {
      conninfo: { ...source, dbname: database ?? (await findOnlyDatabase(tools, source, volume)) },
      [Symbol.asyncDispose]: stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

const exitMarker = "The server has ended.";

/**
 * Finds the superuser's name, which the official image lets users choose, in single-user mode, which needs no login. Keeps the
 * volume's configuration, except for settings with outside effects. Bitnami's image stores postgresql.conf elsewhere, and the
 * `wal_level` that existing slots need may have been set in a compose file.
 */
const serverScript = `data=$1; echo 'host all all 127.0.0.1/32 trust' > /tmp/hba
own='-c archive_mode=off -c ssl=off -c logging_collector=off -c log_destination=stderr -c hba_file=/tmp/hba -c unix_socket_directories=/tmp -c wal_level=logical'
[ -e "$data/postgresql.conf" ] || own="$own -c config_file=/dev/null"
user=$(echo 'select rolname from pg_roles where oid = 10' | postgres --single -D "$data" $own template1 | sed -n 's/.*rolname = "\\(.*\\)"[^"]*/\\1/p')
echo "user=$user" >&2
postgres -D "$data" $own -c listen_addresses=127.0.0.1 -c port=5432 -c autovacuum=off -c default_transaction_read_only=on -c lc_messages=C < /dev/null &
server=$!; exec 3<&0
{ cat <&3 > /dev/null; kill -INT $server; } &
wait $server; echo '${exitMarker}' >&2; wait`;

/** A stopped container that mounts the volume, if any. Throws a UserError if the volume is missing or in use. */
async function findVolumeContainer(engine: Docker, volume: string): Promise<Docker.ContainerInfo | undefined> {
  const inspected = await engine.getVolume(volume).inspect().catch(ignoreNotFound);
  if (inspected === undefined) throw new UserError(`There is no volume ${volume}. To list them: docker volume ls`);
  const containers = await engine.listContainers({ all: true, filters: { volume: [volume] } });
  const running = containers.find(({ State }) => State === "running" || State === "paused");
  if (running === undefined) return containers[0];
  const name = running.Names[0]!.slice(1);
  throw new UserError(
    `Volume ${volume} is in use by ${name}. Import from the running server, with --from postgres://…; or stop it first: docker stop ${name}`,
  );
}

/** Finds the data directory in the volume, with its major version and owner. Newer images keep it in a subdirectory. */
async function findDataDirectory({ plan, image }: Target, volume: string) {
  const spec = { stack: plan.stack, purpose: "volume", image, chown: true, volumes: { "/source": `${volume}:ro` } };
  await using job = await JobContainer.start(spec);
  const find = `cd /source; for each in $(find . -maxdepth 4 -name pg_control -path '*/global/*'); do
    folder=$(dirname "$(dirname "$each")"); echo "$folder $(cat "$folder/PG_VERSION") $(stat -c %u:%g "$folder")"; done`;
  const directories = (await job.container.run(["bash", "-c", find])).trimEnd().split("\n").filter(Boolean);
  if (directories.length !== 1)
    throw new UserError(
      `Volume ${volume} has ${directories.length === 0 ? "no PostgreSQL data directory" : "several PostgreSQL data directories"}.`,
    );
  const [folder, version, owner] = directories[0]!.split(" ");
  return { folder: folder!, version: version!, owner: owner! };
}

async function findImage(engine: Docker, previous: Docker.ContainerInfo | undefined, version: string): Promise<string> {
  const official = `postgres:${version}`;
  const image = (previous && (await imageId(engine, previous.ImageID))) ?? (await imageId(engine, official));
  if (image !== undefined) return image;
  throw new UserError(
    `The volume holds data of PostgreSQL ${version}, and reading it needs an image of that version: docker pull ${official}`,
  );
}

async function findOnlyDatabase(tools: ClientTools, source: Conninfo, volume: string): Promise<string> {
  const databases = await listNonEmptyDatabases(tools, source);
  if (databases.length > 1)
    throw new UserError(
      `Volume ${volume} has several databases: ${databases.join(", ")}. Name one: --from volume:${volume}/${databases[0]}`,
    );
  return databases[0] ?? "postgres";
}
