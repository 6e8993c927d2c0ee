import { JobContainer } from "../../src/docker/job.ts";
import { poolPort, renderPgbouncer } from "../../src/features/pooler/pgbouncer.ts";
import { internalHostName, paths } from "../../src/model/paths.ts";
import { freePorts, startCluster } from "../../tests/support/cluster.ts";
import type { Run } from "./run.ts";

const clients = 500;

/** A hand-configured PgBouncer: one role, with its password in an auth file. */
const manualScript = `cd /run/postgresql; cat > users.txt
sed -e 's|^\\* = .*|* = host=${internalHostName("proxy")} port=5432|' -e '/^auth_/d' > pgbouncer.ini <<'END'
${renderPgbouncer({ parameters: { max_connections: `${clients + 100}` }, pooling: { port: 0, size: 20 }, database: "app", databases: [], roles: [], hosts: [{ address: "" }] })}END
printf '%s\\n' 'auth_type = scram-sha-256' 'auth_file = /run/postgresql/users.txt' 'logfile = /tmp/pgbouncer.log' \\
  'pidfile = /tmp/pgbouncer.pid' >> pgbouncer.ini
pgbouncer -d pgbouncer.ini`;

/** Measures the average latency of a pgbench transaction, in milliseconds, with many concurrent clients. */
export async function poolContestants(resources: AsyncDisposableStack): Promise<readonly Run[]> {
  const cluster = resources.use(
    await startCluster("async", {
      nodes: [{ name: "pg-1" }, { name: "pg-2" }],
      parameters: { max_connections: clients + 100 },
      resources: { memory: "4GB" },
      pooling: { port: await freePorts() },
    }),
  );
  const { Image: image } = (await cluster.container("proxy").inspect())!;
  const { username, password } = new URL(await cluster.connectionString());
  const startJob = async (purpose: string) => {
    const volumes = { [paths.config]: `${cluster.plan.configVolume}:ro` };
    return resources.use(
      await JobContainer.start({ stack: cluster.name, purpose, image, volumes, network: cluster.name }),
    );
  };
  const { container: manualPooler } = await startJob("hand");
  await manualPooler.run(["bash", "-ec", manualScript], `"${username}" "${password}"\n`);
  const { container } = await startJob("clients");
  const pgbench = (host: string, port: number, ...options: readonly string[]) =>
    container.run(
      [
        ...["env", `PGHOST=${host}`, `PGPORT=${port}`, `PGUSER=${username}`, "PGSSLMODE=require"],
        ...["bash", "-ec", 'read -r PGPASSWORD; export PGPASSWORD; exec pgbench "$@" app', "pgbench", ...options],
      ],
      `${password}\n`,
    );
  await pgbench(internalHostName("proxy"), 5432, "--initialize", "--quiet", "--scale=10");
  const address = (await manualPooler.inspect())!.NetworkSettings.Networks[cluster.name]!.IPAddress;
  const endpoints = {
    "the pool": [internalHostName("pool"), poolPort],
    "PgBouncer by hand": [address, poolPort],
    "the direct port": [internalHostName("proxy"), 5432],
  } as const;
  return Object.entries(endpoints).map(([name, [host, port]]) => async () => {
    const latency = async (script: string) => {
      const output = await pgbench(host, port, script, `--client=${clients}`, "--jobs=2", "--time=30", "--no-vacuum");
      const [, milliseconds] = /latency average = ([\d.]+) ms/.exec(output) ?? [];
      if (milliseconds === undefined) throw new Error(`${name}: pgbench reported no latency:\n${output}`);
      return Number(milliseconds);
    };
    return {
      [`${name}, reads`]: await latency("--select-only"),
      [`${name}, writes`]: await latency("--skip-some-updates"),
    };
  });
}
