import { breaking, type Finding, fail, needing, note, streamingTo, unknown } from "../../model/finding.ts";
import { type Alert, alerts, type Unit } from "../../observe/alerts.ts";
import { type Evidence, restartRemedy, scopeOf, serverOf } from "../../observe/evidence.ts";
import { exportersOf, type Metric, metricsTimeoutSeconds } from "../../observe/metrics.ts";
import { logsCommand, superuserPsql } from "../../util/commandLine.ts";
import { formatBytes, formatSpan } from "../../util/units.ts";

interface Exceeded {
  readonly node: string;
  readonly alert: Alert;
  readonly metric: Metric;
}

/** Compares the containers' metrics with the alert thresholds. Of several alerts on one metric, the most severe applies. */
export function examineMetrics({ plan, metrics = {} }: Pick<Evidence, "plan" | "metrics">): Finding[] {
  const exceeded = Object.entries(metrics).flatMap(([node, all]) =>
    all.flatMap((metric): Exceeded[] => {
      const alert = alerts.find((each) => each.metric === metric.name && exceeds(each, metric.value));
      return alert ? [{ node, alert, metric }] : [];
    }),
  );
  const findings = exceeded.filter((each) => isFirstOfSession(each, exceeded)).map((each) => toFinding(plan, each));
  // Merge identical findings: every node reports a condition that they all share.
  return [...Map.groupBy(findings, ({ detail }) => detail).values()].map((alike) => ({
    ...alike[0]!,
    node: alike.map(({ node }) => node).join(", "),
  }));
}

/**
 * Reports each running container whose metrics are missing: one that is too busy to report them is the most likely to
 * have a problem. Other checks report a server that does not respond.
 */
export function examineMissingMetrics(
  evidence: Pick<Evidence, "plan" | "metrics" | "servers" | "containers">,
): Finding[] {
  const { plan, metrics, containers } = evidence;
  if (metrics === undefined) return [];
  return exportersOf(plan).flatMap(({ name, role }) => {
    const isUp = role === "node" ? serverOf(evidence, name) : containers[name]?.state === "running";
    if (metrics[name] || !isUp) return [];
    const skipped = role === "node" ? "the disk, lock, transaction and wraparound checks" : "the checks that use them";
    const detail = `did not report its metrics within ${metricsTimeoutSeconds(role)} s; ${skipped} were skipped`;
    const finding = unknown("unknown", detail, restartRemedy(plan, name), name);
    return role === "backup"
      ? needing(finding, name.endsWith("-second") ? "second repository" : "repository")
      : finding;
  });
}

/** Several alerts may name the same session. Only the first in `alerts` is kept: it describes the effect on other sessions. */
function isFirstOfSession({ node, alert, metric }: Exceeded, all: readonly Exceeded[]): boolean {
  const { pid } = metric.labels;
  const earlier = all.filter((each) => alerts.indexOf(each.alert) < alerts.indexOf(alert));
  return pid === undefined || !earlier.some((each) => each.node === node && each.metric.labels.pid === pid);
}

function toFinding(plan: Evidence["plan"], { node, alert, metric }: Exceeded): Finding {
  const { check, severity } = alert;
  const values: Readonly<Record<string, string>> = {
    // Defaults for a node of an earlier release, which exports no `pid` label …
    pid: "PID",
    // … or, for a lock queue, only the holder's.
    object: "an unknown object",
    holder: `session ${metric.labels.pid}`,
    advice: "To terminate the holder",
    statement: `select pg_terminate_backend(${metric.labels.pid})`,
    ...metric.labels,
    instance: node,
    cluster: plan.stack,
    psql: superuserPsql(plan.stack, node),
    log: logsCommand(plan.stack, node),
    value: formatValue(metric.value, alert.unit),
  };
  const insert = (text: string) => text.replaceAll(/\{(\w+)\}/g, (_, name) => values[name] ?? "?");
  // The operator pastes a remedy's psql command into a shell, which must not expand a label.
  const fill = (text: string) =>
    text.replaceAll(/-c "([^"]*)"|\{\w+\}/g, (match, sql?: string) =>
      sql === undefined ? insert(match) : `-c "${insert(sql).replaceAll(/["$`\\]/g, "\\$&")}"`,
    );
  const remedy = alert.remedyFor?.(plan, metric.labels) ?? alert.remedy;
  const finding = (severity === "info" ? note : fail)(check, fill(alert.says), fill(remedy), node);
  if (alert.name === "PostgresWalDropped") return { ...finding, code: "dropped" };
  if (alert.name !== "PostgresCommitsWait") return finding;
  return breaking(needing(finding, ...scopeOf(plan, node).nodes.flatMap(streamingTo)), "commits");
}

const exceeds = ({ above = Number.POSITIVE_INFINITY, below = Number.NEGATIVE_INFINITY }: Alert, value: number) =>
  value > above || value < below;

const formatters: Readonly<Record<Unit, (value: number) => string>> = {
  share: (value) => `${Math.floor(100 * value)} %`,
  bytes: formatBytes,
  seconds: (value) => formatSpan(1000 * value),
};

const formatValue = (value: number, unit?: Unit) => (unit ? formatters[unit](value) : String(value));
