import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { caFileOf } from "../cluster/pki/caFile.ts";
import { directConnectionString } from "../cluster/proxy/connectionString.ts";
import { lockCluster } from "../lock/lockCluster.ts";
import { type DrillOptions, runDrill } from "../operations/drill/drill.ts";
import { renderDrill } from "../operations/drill/report.ts";
import { drillPage } from "../operations/drill/reportPage.ts";
import { appliedCluster, prepareApplied } from "../reconcile/appliedCluster.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr, writeStdout } from "../util/output.ts";
import { interruptibly } from "../util/signals.ts";
import { UserError } from "../util/userError.ts";

export interface DrillCommandOptions extends DrillOptions {
  readonly stack: string;
  readonly direct?: boolean;
  readonly json?: boolean;
}

/**
 * Injects a fault into the live cluster while clients write. Exit code 0 if no acknowledged row was lost, there was one
 * primary at a time, and the cluster has recovered; 1 if not; 130 after Ctrl-C, which undoes the fault.
 */
export async function drill({ stack, json, direct, ...options }: DrillCommandOptions): Promise<number> {
  const prepared = await prepareApplied(stack);
  const applied = await appliedCluster(prepared, stack);
  const { plan } = applied;
  // The scenario `upgrade` runs commands that take the lock themselves, and give it up while they copy.
  await using _lock = options.scenario === "upgrade" ? undefined : await lockCluster(plan, "drill");
  const connectionString = options.pooled ? applied.connectionStrings.pooled : applied.connectionString;
  if (connectionString === undefined) {
    throw new UserError(
      `${stack} has no pool: declare \`pooling\`, and run \`${commandLine("up")} --stack ${stack}\`.`,
    );
  }
  const writersConnectionString = direct
    ? directConnectionString(plan, applied.secrets.owner, caFileOf(stack, prepared.project))
    : undefined;
  const logEvent = ({ at, what }: { at: number; what: string }) =>
    writeStderr(`${(at / 1000).toFixed(1).padStart(5)} s  ${what}\n`);
  return await interruptibly(async (interrupted) => {
    try {
      const result = await runDrill(
        plan,
        connectionString,
        { ...options, writersConnectionString },
        logEvent,
        interrupted,
      );
      const folder = join(prepared.project, "reports");
      const page = join(folder, `drill-${stack}-${options.scenario}.html`);
      await mkdir(folder, { recursive: true });
      await writeFile(page, drillPage(result));
      writeStdout(`${json ? JSON.stringify(result, null, 2) : renderDrill(result)}\n`);
      writeStderr(`Report with a chart: ${page}\n`);
      return result.ok ? 0 : 1;
    } catch (error) {
      if (!interrupted.aborted || (error !== interrupted.reason && (error as Error).name !== "AbortError")) throw error;
      writeStderr("Interrupted: the fault is undone, and the drill's rows are removed.\n");
      return interrupted.reason;
    }
  });
}
