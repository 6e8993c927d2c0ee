import { runUp } from "../core/command.ts";
import type { ScopePlan } from "../core/plan.ts";
import { live } from "../live.ts";
import { examineArbiter, examineSuccession } from "../nodes/arbiter.ts";
import { examineCluster } from "../nodes/checkCluster.ts";
import { examineServer } from "../nodes/checkServer.ts";
import { examineCrashes } from "../nodes/crashes.ts";
import { examineContainers, examineFiles, examineHosts, examinePackages } from "./containers.ts";
import { examineFilling } from "./disks.ts";
import { type Evidence, serverOf } from "./evidence.ts";
import { type Finding, fail, note } from "./finding.ts";
import { examineLoad, examineUntold } from "./measures.ts";

/** What can be said about a cluster without trying it out. Pure. Causes come before their consequences. */
export function examine(evidence: Evidence): Finding[] {
  const { scopes, nodes } = evidence.plan;
  const found = [
    ...examineHosts(evidence),
    ...examineContainers(evidence),
    ...examineFiles(evidence),
    ...examineCrashes(evidence),
    ...examineArbiter(evidence),
    ...examineSuccession(evidence),
    ...examinePackages(evidence),
    ...examineFilling(evidence),
    ...scopes.flatMap((scope) => [...examineCluster(evidence, scope), ...examineLacking(evidence, scope)]),
    ...live.flatMap((each) => each.examine?.(evidence) ?? []),
    ...nodes.flatMap(({ name }) => {
      const server = serverOf(evidence, name);
      return server ? examineServer(evidence, name, server) : [];
    }),
  ];
  // What has been explained needs no second line.
  const said = new Set(found.flatMap(({ check, remedy }) => (remedy === undefined ? [] : [check])));
  return [...found, ...examineLoad(evidence).filter(({ check }) => !said.has(check)), ...examineUntold(evidence)];
}

/** What `up` would mend on the leader. */
function examineLacking({ plan, lacking = {} }: Evidence, { name }: ScopePlan): Finding[] {
  const found = lacking[name] ?? [];
  const where = plan.scopes.length > 1 ? name : undefined;
  if ("noAnswer" in found) {
    const what = `the primary's databases, roles and slots could not be compared with the stack file: ${found.noAnswer}`;
    return [note("declared", what, "see what else was found, and look again", where)];
  }
  const repairs = found.filter((each) => typeof each === "string");
  const drift = `differs from the stack file; pending changes: ${repairs.join("; ")}`;
  return [
    ...found.filter((each) => typeof each !== "string"),
    ...(repairs.length === 0 ? [] : [fail("declared", drift, runUp(plan), where)]),
  ];
}
