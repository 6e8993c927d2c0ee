import type { Settings } from "../model/feature.ts";
import { isMapping } from "../model/keys/faults.ts";
import { untilOrTimeout } from "../util/until.ts";
import { UserError } from "../util/userError.ts";
import type { Patroni } from "./patroni.ts";

async function readConfiguration(patroni: Patroni) {
  // A site that is added with its old data streams before its new etcd has the configuration. Until then, Patroni answers 502.
  const response = await untilOrTimeout(() => patroni.requestAny("GET", "/config"), { timeout: 30_000, interval: 500 });
  if (response === undefined)
    throw new UserError(`Patroni is not responding on any of ${patroni.scope.nodes.join(", ")}.`);
  const { site, standby_cluster: _, ...settings } = JSON.parse(response.body);
  return { settings: settings as Settings, hasSiteState: site !== undefined };
}

/** One site's dynamic configuration, without the keys in which the nodes record that site's role. */
export const readSettings = async (patroni: Patroni): Promise<Settings> => (await readConfiguration(patroni)).settings;

/** Replaces one site's dynamic configuration. Never writes the site's role, which a switchover may be changing. */
export async function writeSettings(patroni: Patroni, wanted: Settings): Promise<void> {
  const { settings, hasSiteState } = await readConfiguration(patroni);
  const written = await (hasSiteState
    ? patroni.requestAny("PATCH", "/config", asPatch(settings, wanted))
    : patroni.requestAny("PUT", "/config", wanted));
  if (written?.status !== 200) throw new UserError(`Patroni rejected the settings: ${written?.body ?? "no response"}`);
}

/** In a patch, null removes a key. */
function asPatch(current: unknown, wanted: unknown): unknown {
  if (!isMapping(current) || !isMapping(wanted)) return wanted ?? null;
  return Object.fromEntries(
    Object.keys({ ...current, ...wanted }).map((key) => [key, asPatch(current[key], wanted[key])]),
  );
}
