import { derivedParameters } from "../../cluster/config/settings.ts";
import { type Change, type Cost, change, type Declared, markAccessLoss } from "../../model/change.ts";
import { parametersOf } from "../../model/guarantees.ts";
import { formatNumber, parseNumber, standbyLimits } from "../../model/keys/parameters.ts";
import { findParameter } from "../../model/postgres/versions.ts";
import { parameterRisks } from "./parameterRisks.ts";

/** Parameters of preloaded extensions that need a restart: `pg_settings` reports their context as `postmaster`. */
const needRestart = [
  /^cron\.(?:database_name|enable_superuser_jobs|host|log_run|log_statement|max_running_jobs|timezone|use_background_workers)$/,
  /^timescaledb\.(?:bgw_launcher_poll_time|max_background_workers)$/,
  /^pg_stat_statements\.max$/,
];

/** The changes to one node's PostgreSQL parameters, each with the reload or the kind of restart that it needs. */
export function parameterChanges(before: Declared, after: Declared, node: string): readonly Change[] {
  const [old, current] = [parametersOf(before.plan, node), parametersOf(after.plan, node)];
  const [knownRisks, risks] = [parameterRisks(before, node), parameterRisks(after, node)];
  const [raised, lowered]: [string[], string[]] = [[], []];
  const changes = [...new Set([...Object.keys(old), ...Object.keys(current)])].sort().flatMap((name) => {
    if (name === "archive_command") return []; // the backups feature reports this change
    const { unit, boot = "its default", context } = findParameter(after.spec, name) ?? {};
    const numberOf = (value: string) => parseNumber(value, unit);
    const bootValue = unit && boot ? formatNumber(Number(boot), unit) : boot;
    const defaultValue = derivedParameters.includes(name) ? "derived from the disk" : bootValue;
    const [was, is] = [old[name] ?? defaultValue, current[name] ?? defaultValue];
    if (was === is || (numberOf(was) !== undefined && numberOf(was) === numberOf(is))) {
      // Another edit, such as a new slot, can make an old value risky.
      const isNewRisk = name in risks && risks[name] !== knownRisks[name];
      return isNewRisk ? change("inPlace", [`${name} = ${is} (unchanged)`], [node], risks[name]) : [];
    }
    const text = [`${name} = ${is} (was ${was})`];
    if (name === "ssl_min_protocol_version") {
      if (is < was) return change("reload", text, [node], "clients may use an older version of TLS");
      return markAccessLoss(change("reload", text, [node], `clients without ${is} can no longer connect`));
    }
    if (standbyLimits.includes(name)) (numberOf(is)! < numberOf(was)! ? lowered : raised).push(name);
    const restarts = context === "postmaster" || needRestart.some((each) => each.test(name));
    return change(restarts ? "restart" : "reload", text, [node], risks[name]);
  });
  // All parameters share one restart, or two if `standbyLimits` move in both directions (reconcile/applySettings.ts).
  const hasNoStandby = after.plan.scopes.some(({ nodes }) => nodes.length === 1 && nodes[0] === node);
  const cost: Cost =
    lowered.length === 0 ? "restart" : raised.length === 0 || hasNoStandby ? "primaryFirst" : "restartTwice";
  return changes.map((each) => (each.cost === "restart" ? { ...each, cost } : each));
}
