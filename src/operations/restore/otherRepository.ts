import { readBackups } from "../../features/backups/readBackups.ts";
import { type RepositoryName, repositoriesOf } from "../../features/backups/services.ts";
import { clientScope } from "../../model/clusterPlan.ts";
import { noAnswer } from "../../observe/evidence.ts";
import { loadPlan } from "../../reconcile/loadPlan.ts";
import { parseRecoveryTarget } from "./recoveryTarget.ts";

interface FailedRestore {
  readonly stack: string;
  readonly repository?: RepositoryName;
  readonly to?: string;
  readonly local?: boolean;
}

/** For a restore that could not read its repository, or reach its target: whether to try the other repository. */
export async function suggestOtherRepository({
  stack,
  repository = "first",
  to,
  local,
}: FailedRestore): Promise<string> {
  const plan = await loadPlan(stack);
  const name = repository === "first" ? "second" : "first";
  const other = repositoriesOf(plan)[name === "first" ? 0 : 1];
  if (!other || !plan.backups?.second) return "";
  const advice = `repeat the command with --repository ${name}`;
  const states = local ? [] : await readBackups(plan, other).catch(noAnswer);
  const target = to === undefined ? undefined : parseRecoveryTarget(to);
  const state = "noAnswer" in states ? undefined : states.find(({ scope }) => scope === clientScope(plan).name);
  if (!state || state.fault || state.isScanning || target?.type !== "time")
    return `\nThe ${name} repository may have this recovery target: ${advice}`;
  const at = Date.parse(target.target);
  // The last period goes on beyond the last scan.
  const covers =
    state.periods.some(({ from, to }) => from <= at && at <= to) || at >= (state.restorableSince ?? Number.NaN);
  return covers ? `\nThe ${name} repository has this recovery target: ${advice}` : "";
}
