import type { Packages } from "../../docker/packages.ts";
import { type Finding, fail, note, pass } from "../../model/finding.ts";
import { limits } from "../../observe/alerts.ts";
import type { Evidence } from "../../observe/evidence.ts";
import { commandLine } from "../../util/commandLine.ts";
import { dayMs } from "../../util/units.ts";

/** Checks for pending security updates. */
export function examinePackages({ plan: { stack }, at, packages }: Evidence): readonly Finding[] {
  if (packages === undefined) return [];
  const { installedAt, postgres, newer } = packages;
  const installed = `PostgreSQL ${postgres}, packages of ${new Date(installedAt).toISOString().slice(0, 10)}`;
  if (newer === undefined) return [pass("packages", `${installed}; could not check for updates`)];
  if (newer.length === 0) return [pass("packages", `${installed}; up to date`)];
  const remedy = `${commandLine("update")} --stack ${stack}`;
  const age = Math.floor((at - Math.min(...newer.map(({ since }) => since))) / dayMs);
  const waiting = `${installed}; updates available for up to ${age} day${age === 1 ? "" : "s"}: ${describePackageUpdates(packages)}`;
  return [(age * dayMs >= limits.packages * 1000 ? fail : note)("packages", waiting, remedy)];
}

/** `PostgreSQL 17.11 → 17.12, libssl3t64, passwd, 3 others`. */
export function describePackageUpdates({ postgres, newer = [] }: Packages): string {
  const server = newer.find(({ name }) => /^postgresql-\d+$/.test(name));
  const others = newer.filter((each) => each !== server).map(({ name }) => name);
  const named = others.length > 3 ? [...others.slice(0, 2), `${others.length - 2} others`] : others;
  return [...(server ? [`PostgreSQL ${postgres} → ${server.version.replace(/-.*/, "")}`] : []), ...named].join(", ");
}
