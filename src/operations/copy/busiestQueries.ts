import { type Container, ContainerNotRunning } from "../../docker/container.ts";
import { Shell } from "../../docker/shell.ts";
import type { PlanWithCopies } from "../../features/copies/feature.ts";
import { codeIn, type NameCondition, readConditionNames } from "../../features/copies/safeErrors.ts";
import { Side } from "../../features/upgrade/sides.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { ServerUnavailable } from "../../postgres/connections.ts";
import { UserError } from "../../util/userError.ts";
import { describeRegression, type Plan, readBusiestStatements, type Statement } from "../upgrade/plans.ts";
import { type Finding, finding } from "./findings.ts";

/** Plans production's busiest statements on a copy. The returned function plans them again, and reports those that got worse. */
export async function planBusiestQueries(plan: PlanWithCopies, copy: Container): Promise<() => Promise<Finding[]>> {
  const statements = await readFromProduction(plan);
  if (typeof statements === "string")
    return async () => [finding("not-checked", `production's busiest statements were not checked: ${statements}`)];
  const nameCondition = await readConditionNames(copy);
  const planAll = () => Promise.all(statements.map((each) => explain(copy, each, nameCondition)));
  const before = await planAll();
  const unplanned = before.filter((each) => typeof each === "string").length;
  const note = `${unplanned} of production's ${statements.length} busiest statements were not checked: they cannot be planned without their parameters, or need a newer base`;
  return async () => {
    const findings = (await planAll()).flatMap((after, index) => {
      const regression = describeRegression(before[index]!, after);
      const text = `a statement that production runs ${regression}\n${withoutLiterals(statements[index]!.query)}`;
      return regression ? finding(typeof after === "string" ? "broken-query" : "slower-query", text) : [];
    });
    return unplanned > 0 ? [...findings, finding("not-checked", note)] : findings;
  };
}

/** A string is the reason why there are none. */
async function readFromProduction(plan: PlanWithCopies): Promise<readonly Statement[] | string> {
  try {
    await using primary = await Side.find(plan, clientScope(plan));
    const own = (await readBusiestStatements(primary))?.filter(({ database }) => database === plan.copies.database);
    if (own === undefined) return "pg_stat_statements is not installed. `tuning: auto` installs it";
    return own.length > 0 ? own : "pg_stat_statements has recorded none yet";
  } catch (error) {
    if (![ContainerNotRunning, ServerUnavailable, UserError].some((kind) => error instanceof kind)) throw error;
    return "the primary does not answer";
  }
}

/**
 * Returns the plan or the name of the error. Planning runs immutable functions, which the migration may have written. So no superuser
 * does it, and no message is printed, which could quote production's statement.
 */
async function explain(
  copy: Container,
  { database, role, query }: Statement,
  nameCondition: NameCondition,
): Promise<Plan | string> {
  const script = `timeout 60 psql -XAtq -v VERBOSITY=sqlstate -d "$1" -U "$2" -c "explain (generic_plan, format json) $3"`;
  const { exitCode, stdout, stderr } = await Shell.in(copy).run(script, database, role, query);
  if (exitCode === 0) return JSON.parse(stdout)[0].Plan;
  return exitCode === 124 ? "no plan within 60 s" : nameCondition(codeIn(stderr));
}

/** Quoted names, strings and comments. */
const tokens = /"[^"]*"|\b[eE]'(?:[^'\\]|\\.|'')*'|'(?:[^']|'')*'|(\$(?:[a-zA-Z_]\w*)?\$).*?\1|\/\*.*?\*\/|--[^\n]*/gs;

/** pg_stat_statements keeps comments, and in rare cases a literal. Either may have personal data. */
export function withoutLiterals(query: string): string {
  const bare = query.replaceAll(tokens, (token) => (token[0] === '"' ? token : /^[/-]/.test(token) ? " " : "'…'"));
  return bare.replaceAll(/\s+/g, " ").trim().slice(0, 300);
}
