import { imageHasExtension } from "../../model/buildArgs.ts";
import type { ClusterSpec, Parameters } from "../../model/clusterSpec.ts";
import type { DatabaseSpec } from "../../model/declaredObjects.ts";
import type { Settings } from "../../model/feature.ts";
import { sortedByName } from "../../util/yaml.ts";

/** The extensions that need `shared_preload_libraries`, each with the other parameters that it needs. */
const preloaded: Readonly<Record<string, (database: string) => Parameters>> = {
  pg_cron: (database) => ({
    "cron.database_name": database,
    // Jobs run inside the server: as clients they would need passwords.
    "cron.use_background_workers": "on",
    // Parallel queries use up to eight workers, and a job that finds no free worker is skipped.
    max_worker_processes: "16",
  }),
  pg_stat_statements: () => ({}),
  pgaudit: () => ({}),
  timescaledb: () => ({
    "timescaledb.telemetry_level": "off",
    // Debian's edition runs no jobs. Its schedulers would still take a worker for each database, and keep templates from being copied.
    "timescaledb.max_background_workers": "0",
  }),
};

/** Maps each preloaded extension to the first database that declares it. */
type Libraries = Readonly<Record<string, string>>;

export function librariesOf(databases: readonly DatabaseSpec[]): Libraries {
  const found = Object.keys(preloaded).flatMap((name) => {
    const database = databases.find(({ remove, extensions }) => !remove && extensions.includes(name));
    return database ? [[name, database.name]] : [];
  });
  return Object.fromEntries(found);
}

/** Adds the libraries and their parameters. Also records them under `libraries`, which Patroni ignores, for `keepLibraries`. */
export function withLibraries(settings: Settings, libraries: Libraries): Settings {
  const { parameters } = settings.postgresql;
  const names = Object.keys(libraries);
  const configured = (parameters.shared_preload_libraries ?? "").split(",").map((each) => each.trim());
  const needed = {
    ...Object.assign({}, ...names.map((name) => preloaded[name]?.(libraries[name]!))),
    ...parameters,
    shared_preload_libraries: [...new Set([...configured, ...names])].filter(Boolean).join(","),
  };
  const all = { ...libraries, ...(settings.libraries as Libraries) };
  return { ...settings, libraries: all, postgresql: { ...settings.postgresql, parameters: sortedByName(needed) } };
}

/**
 * The declared settings, plus the libraries of extensions that are no longer declared. Such extensions stay installed, and do not
 * work without their libraries.
 */
export function keepLibraries(
  declared: Settings,
  current: Partial<Settings>,
  databases: readonly DatabaseSpec[],
): Settings {
  const kept = Object.entries((current.libraries ?? {}) as Libraries).filter(
    ([name, database]) => !(name in ((declared.libraries ?? {}) as Libraries)) && !isRemoved(databases, database, name),
  );
  return kept.length === 0 ? declared : withLibraries(declared, Object.fromEntries(kept));
}

/** Whether the stack file marks an extension, or its database, with `remove`. */
export const isRemoved = (databases: readonly DatabaseSpec[], database: string, extension: string): boolean =>
  databases.some(
    ({ name, remove, removedExtensions = [] }) =>
      name === database && (remove || removedExtensions.includes(extension)),
  );

/** The parameters without the libraries that the current image lacks, so that it can validate the rest. */
export function withoutNewLibraries(parameters: Parameters, current: ClusterSpec): Parameters {
  const isAvailable = (name: string) => !Object.hasOwn(preloaded, name) || imageHasExtension(current, name);
  const libraries = (parameters.shared_preload_libraries ?? "").split(",").filter(isAvailable);
  return { ...parameters, shared_preload_libraries: libraries.join(",") };
}
