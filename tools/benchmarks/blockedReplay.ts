import type { Pace } from "../../src/operations/drill/clients.ts";
import { runDrill } from "../../src/operations/drill/drill.ts";
import type { ScenarioName } from "../../src/operations/drill/scenarioNames.ts";
import { startCluster } from "../../tests/support/cluster.ts";
import { blockReplay, unlimitedDelay } from "../../tests/support/recoveryConflict.ts";
import type { Run } from "./run.ts";

/** Runs the drills `kill` and `switchover` while a query on each standby blocks the replay of an `alter table`. */
export async function blockedReplayContestants(resources: AsyncDisposableStack, pace: Pace): Promise<Run[]> {
  const cluster = resources.use(await startCluster("quorum", { parameters: unlimitedDelay }));
  const connectionString = await cluster.connectionString();
  const drill =
    (name: string, scenario: ScenarioName): Run =>
    async () => {
      await blockReplay(cluster, "lock");
      const never = new AbortController().signal;
      const result = await runDrill(cluster.plan, connectionString, { scenario, ...pace }, () => {}, never);
      if (!result.ok) throw new Error(`${name}: ${JSON.stringify(result, null, 2)}`);
      return { [name]: result.account.longestGap.milliseconds / 1000 };
    };
  return [drill("primary killed", "kill"), drill("switchover", "switchover")];
}
