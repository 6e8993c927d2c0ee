import type Docker from "dockerode";
import type { Client } from "pg";
import { JobContainer } from "../../docker/job.ts";
import type { ResourcesSpec } from "../../model/clusterSpec.ts";
import { withConnection } from "../../postgres/connections.ts";
import { UserError, userMessage } from "../../util/userError.ts";

export interface ValidationTarget {
  readonly stack: string;
  readonly image: string;
  readonly resources: ResourcesSpec;
  /** Defaults to the current Docker Engine. */
  readonly engine?: Docker;
}

/**
 * Validates parameters by starting a temporary server with a node's memory limit, as a primary and then as a standby,
 * and running a statement on each. Throws a UserError with PostgreSQL's messages if it rejects a value or does not
 * start. Returns that server's values of `names`, in PostgreSQL's base units.
 */
export async function validateSettings(
  parameters: Readonly<Record<string, string>>,
  { stack, image, resources, engine }: ValidationTarget,
  names: readonly string[] = Object.keys(parameters),
): Promise<Map<string, string>> {
  await using job = await JobContainer.start({ stack, purpose: "trial", image, limits: resources }, engine);
  const configuration = Object.entries(parameters).map(
    ([name, value]) => `${name} = '${value.replaceAll(/['\\]/g, "$&$&")}'\n`,
  );
  const { exitCode, stdout, stderr } = await job.container.exec(["sh", "-c", script], configuration.join(""));
  // Awaited here, because the container is removed when this function returns.
  if (exitCode === 0) return await withConnection(job.container, (client) => readSettingValues(client, names));
  const lines = `${stdout}${stderr}`.split("\n").filter((line) => /(FATAL|ERROR|LOG|DETAIL|HINT|WARNING):/.test(line));
  const log = lines.map((line) => line.replace(/^.*?(?=(FATAL|ERROR|LOG|DETAIL|HINT|WARNING):)/, "  ")).join("\n");
  throw new UserError(`PostgreSQL refuses these parameters; the cluster was not changed.\n${log || stderr}`);
}

/**
 * Validates the intermediate parameters of an edit that raises one limit and lowers another. `kept`: the parameters
 * that keep their higher value until the others have been raised.
 */
export async function validateIntermediateSettings(
  parameters: Readonly<Record<string, string>>,
  target: ValidationTarget,
  kept: readonly string[],
): Promise<void> {
  try {
    await validateSettings(parameters, target);
  } catch (error) {
    throw new UserError(
      `Standbys need the raised parameters before ${kept.join(", ")} can be lowered, and a node does not have enough memory for both.\nLower ${kept.join(", ")} first, run \`up\`, and then raise the others.\n${userMessage(error)}`,
    );
  }
}

/** Reads values from pg_settings, in PostgreSQL's base units, so that equal values compare equal as text. */
export async function readSettingValues(client: Client, names: readonly string[]): Promise<Map<string, string>> {
  const { rows } = await client.query("select name, setting from pg_settings where name = any($1)", [names]);
  return new Map(rows.map(({ name, setting }) => [name, setting]));
}

const script = `set -e
cd /tmp
cp -a /usr/local/share/trial .
cat >> trial/postgresql.conf
ln -s /bin/true pgbackrest # this server's WAL must not be archived
export PATH="/tmp:$PATH"
start() {
  pg_ctl start --silent --wait -D trial -l server.log -o "-c listen_addresses= -c unix_socket_directories=/run/postgresql" || { cat server.log; exit 1; }
}
start
psql -Xqc 'create table trial (); drop table trial'
pg_ctl stop --silent --wait -D trial -m fast
touch trial/standby.signal
start
psql -XAtqc 'select from pg_class limit 0'
`;
