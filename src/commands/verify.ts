import { recordOf } from "../apply/first.ts";
import { run } from "../core/command.ts";
import { UserError } from "../core/userError.ts";
import { renderReport } from "../health/finding.ts";
import { verify as verifyCluster } from "../health/verify.ts";
import { Connections } from "../place/sql.ts";
import { appliedCluster, prepareApplied } from "./applied.ts";
import { lookAtPackages } from "./packages.ts";

export interface VerifyOptions {
  readonly stack: string;
  readonly json?: boolean;
}

/** The verification of `up`, alone. Changes nothing but one row of its own. Exit code: 0 proven, 1 not. */
export async function verify({ stack, json }: VerifyOptions): Promise<number> {
  const { spec, plan, secrets } = await appliedCluster(await prepareApplied(stack), stack);
  // Pulumi records nothing of an `up` whose proof has failed. Nobody would look at the nodes that it has added, and one may lead.
  const { nodes = [] } = (await recordOf({ spec, plan }))?.plan ?? {};
  const added = nodes.filter(({ name }) => plan.nodes.every((each) => each.name !== name)).map(({ name }) => name);
  if (added.length > 0) {
    throw new UserError(
      `The \`up\` that added ${added.join(", ")} has not come to its end: \`${run("up")} --stack ${stack}\` verifies all nodes.`,
    );
  }
  const packages = await lookAtPackages(plan, { ask: true });
  await using connections = new Connections();
  const report = await verifyCluster(plan, secrets, connections, { load: true, packages });
  process.stdout.write(`${json ? JSON.stringify(report, null, 2) : renderReport(report)}\n`);
  return report.ok ? 0 : 1;
}
