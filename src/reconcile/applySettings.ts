import { isDeepStrictEqual } from "node:util";
import { parse } from "yaml";
import { derivedParameters } from "../cluster/config/settings.ts";
import {
  readSettingValues,
  type ValidationTarget,
  validateIntermediateSettings,
  validateSettings,
} from "../cluster/nodes/validateSettings.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { standbyLimits } from "../model/keys/parameters.ts";
import { parseOnce } from "../observe/evidence.ts";
import { keepSettings } from "../plan/settings.ts";
import type { Connections } from "../postgres/connections.ts";
import { readSettings, writeSettings } from "../postgres/dynamicConfiguration.ts";
import { isRunningPrimary, isServing, type Patroni } from "../postgres/patroni.ts";
import { requirePrimary } from "../postgres/readings.ts";
import { say } from "../util/progress.ts";
import { until } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import { listPendingRestarts, restartPending } from "./rollingRestart.ts";

/** How long a node may take to reload its settings. */
const timeoutMs = 120_000;

/** Where Patroni's default differs from PostgreSQL's, and this project sets none. */
const patroniDefaults = { wal_keep_size: "128MB", wal_log_hints: "on" };

/**
 * Applies the declared settings to a Patroni cluster: validates them on a temporary server, writes them, waits until every node
 * has reloaded them, and restarts one by one the nodes that need it. A value that PostgreSQL rejects never reaches the cluster.
 */
export async function applySettings(
  patroni: Patroni,
  connections: Connections,
  plan: Pick<ClusterPlan, "files" | "databases">,
  trial: ValidationTarget,
): Promise<void> {
  const sites = await Promise.all(patroni.sites().map(async (site) => ({ site, current: await readSettings(site) })));
  const { current } = sites[0]!;
  const declared = keepSettings(parse(patroni.scope.settings), current, plan);
  // An interrupted `up` may have written the settings and left restarts pending.
  if (
    sites.every((each) => isDeepStrictEqual(each.current, declared)) &&
    (await listPendingRestarts(patroni)).length === 0
  )
    return;
  const { parameters } = declared.postgresql;
  // A parameter that is no longer declared returns to its default, which may need a restart, too.
  const names = Object.keys({ ...current.postgresql?.parameters, ...parameters }).filter(
    (name) => name in parameters || !derivedParameters.includes(name),
  );
  const expected = await validateSettings({ ...patroniDefaults, ...parameters }, trial, [...names, ...standbyLimits]);
  await refuseFewerThanPrepared(patroni, connections, expected);
  for (const limits of await planLimitSteps(patroni, connections, expected, parameters, trial)) {
    const settings = { ...declared, postgresql: { ...declared.postgresql, parameters: { ...parameters, ...limits } } };
    for (const each of sites.filter((each) => !isDeepStrictEqual(each.current, settings))) {
      await writeSettings(each.site, settings);
      say(`${patroni.scope.name}: settings written`);
      each.current = settings;
    }
    await awaitReloaded(patroni, connections, plan.files, new Map([...expected, ...Object.entries(limits)]));
    await restartPending(patroni, connections);
  }
}

/** Applies `max_slot_wal_keep_size` before all nodes stream: a standby may be unable to catch up within the previous limit. */
export async function applySlotLimit(patroni: Patroni): Promise<void> {
  const members = (await patroni.members()) ?? [];
  if (!members.some(isRunningPrimary) || members.filter(isServing).length >= patroni.scope.nodes.length) return;
  const { max_slot_wal_keep_size = null } = parse(patroni.scope.settings).postgresql.parameters;
  // Patroni writes nothing if the value is the same. If this request fails, `applySettings` writes the value.
  for (const site of patroni.sites())
    await site.requestAny("PATCH", "/config", { postgresql: { parameters: { max_slot_wal_keep_size } } });
}

const noPrimaryRemedy = "run `up` again; new settings are only written after they were checked on the primary";

/**
 * The steps towards the declared parameters, each as its overrides of them. The last step has none, and is usually the only one.
 * Throws a UserError if a node's resources do not suffice for the intermediate limits.
 */
async function planLimitSteps(
  patroni: Patroni,
  connections: Connections,
  expected: ReadonlyMap<string, string>,
  parameters: Readonly<Record<string, string>>,
  trial: ValidationTarget,
): Promise<readonly Readonly<Record<string, string>>[]> {
  if (patroni.scope.nodes.length === 1) return [{}];
  const primary = await requirePrimary(patroni, connections, noPrimaryRemedy);
  const running = await connections.use(primary, (client) => readSettingValues(client, standbyLimits));
  const limits = (values: ReadonlyMap<string, string>) =>
    Object.fromEntries(standbyLimits.map((name) => [name, Number(values.get(name))]));
  const declared = limits(expected);
  const [highest] = limitSteps(limits(running), declared).slice(0, -1);
  if (highest === undefined) return [{}];
  const changed = Object.entries(highest).filter(([name, value]) => value !== declared[name]);
  const intermediate = Object.fromEntries(changed.map(([name, value]) => [name, `${value}`]));
  await validateIntermediateSettings({ ...parameters, ...intermediate }, trial, Object.keys(intermediate));
  return [intermediate, {}];
}

/** No node could start with `max_prepared_transactions` below the number of transactions that are prepared. */
async function refuseFewerThanPrepared(
  patroni: Patroni,
  connections: Connections,
  expected: ReadonlyMap<string, string>,
): Promise<void> {
  const limit = Number(expected.get("max_prepared_transactions") ?? 0);
  const query = "select format('%L in database %I', gid, database) as name from pg_prepared_xacts order by prepared";
  const primary = await requirePrimary(patroni, connections, noPrimaryRemedy);
  const open = await connections.use(primary, (client) => client.query(query));
  if (open.rows.length <= limit) return;
  throw new UserError(
    `max_prepared_transactions can't be ${limit}: PostgreSQL would not start, because the number of prepared transactions is ${open.rows.length}.
Nothing was changed. End them first (commit prepared …, rollback prepared …): ${open.rows.map(({ name }) => name).join(", ")}.`,
  );
}

const alteredSettings = `select json_object_agg(name, setting) as altered from pg_file_settings
  where sourcefile like '%/postgresql.auto.conf' and name is not null`;

/** Waits until, on every node, each parameter has its expected value, is pending a restart, or is overridden (`verify` reports ALTER SYSTEM). */
async function awaitReloaded(
  patroni: Patroni,
  connections: Connections,
  files: ClusterPlan["files"],
  expected: ReadonlyMap<string, string>,
): Promise<void> {
  let mismatches: string[] = [];
  await until(
    async () => {
      const members = (await patroni.members()) ?? [];
      const perNode = await Promise.all(
        patroni.scope.nodes.map(async (node) => {
          const pending = members.find(({ name }) => name === node)?.pending_restart_reason ?? {};
          const observed = await connections.useIfUp(patroni.container(node), async (client) => ({
            running: await readSettingValues(client, [...expected.keys()]),
            altered: (await client.query(alteredSettings)).rows[0].altered,
          }));
          if (observed === undefined) return [`${node}: PostgreSQL is not responding`];
          const { running, altered } = observed;
          const overrides = { ...parseOnce(files[`${node}/node.yml`]!).postgresql.parameters, ...altered };
          // A library's parameters exist only once the library is loaded.
          const awaitsLibrary = (name: string) => "shared_preload_libraries" in pending && !running.has(name);
          return [...expected]
            .filter(([name]) => !awaitsLibrary(name))
            .filter(([name, value]) => !(name in pending) && !(name in overrides) && running.get(name) !== value)
            .map(([name, value]) => `${node}: ${name} is ${running.get(name)}, not ${value}`);
        }),
      );
      mismatches = perNode.flat();
      return mismatches.length === 0 || undefined;
    },
    {
      timeout: timeoutMs,
      progress: () => mismatches.length,
      onTimeout: () =>
        new UserError(`Timed out waiting for the nodes to reload their settings:\n${mismatches.join("\n")}`),
    },
  );
}

/** Values of `standbyLimits` parameters, such as max_connections, by name and in PostgreSQL's own units. */
export type Limits = Readonly<Record<string, number>>;

/**
 * The steps from the limits that the primary runs with to the declared ones. A standby must never run with a lower limit than its
 * primary: PostgreSQL would pause replay and then shut down (manual, 26.4.3). So limits are raised on the standbys first and
 * lowered on the primary first, and no step may do both.
 */
export function limitSteps(running: Limits, declared: Limits): readonly Limits[] {
  const names = Object.keys(declared);
  const highest = Object.fromEntries(names.map((name) => [name, Math.max(declared[name]!, running[name] ?? 0)]));
  const goesUp = names.some((name) => name in running && declared[name]! > running[name]!);
  const goesDown = names.some((name) => declared[name]! < highest[name]!);
  return goesUp && goesDown ? [highest, declared] : [declared];
}
