import { required } from "../apply/environment.ts";
import { run } from "../core/command.ts";
import { paths } from "../core/paths.ts";
import type { ContainerPlan, NodePlan } from "../core/plan.ts";
import { stackConfigPath } from "../core/spec.ts";
import { UserError } from "../core/userError.ts";
import { sayLost } from "../nodes/volumes.ts";
import { Shell } from "../place/shell.ts";
import type { ThrowAwayContainer } from "../place/throwAway.ts";
import { recordedData } from "../toolchain/dataRecord.ts";

/**
 * Who has lost a machine, and runs `up` on a new one, would get an empty database beside the backups of the former; and an empty one
 * in its place who has lost its volumes.
 */
export async function refuseFormer(errand: ThrowAwayContainer, stack: string, hasRepository: boolean): Promise<void> {
  if (hasRepository && (await hasBackups(errand, stack))) {
    throw new UserError(
      `There is no data of ${stack}, but the repository has backups of it. To get it back: ${run("restore")} --stack ${stack} --in-place
For an empty database: choose another folder or path in \`backups\`, or remove them: ${run("destroy")} --stack ${stack} --delete-data removes those in a volume.`,
    );
  }
  if (recordedData(stack) === undefined) return;
  const containers: readonly (ContainerPlan | NodePlan)[] = JSON.parse(required("CONTAINERS"));
  const nodes = containers.filter((each) => "scope" in each);
  throw new UserError(sayLost(stack, nodes, "no backups"));
}

/** A repository that can't be read may have some. */
async function hasBackups({ container }: ThrowAwayContainer, stack: string): Promise<boolean> {
  const script = `PGBACKREST_CONFIG_PATH=${paths.config}/backup timeout 60 backup count`;
  const { exitCode, stdout, stderr } = await Shell.in(container).run(script);
  if (exitCode === 0) return Number(stdout) > 0;
  throw new UserError(
    `No database was made, since the repository may have backups of ${stack}: ${stderr.trim() || "it does not answer"}
What to do: mend that, or \`backups\` and its secrets in ${stackConfigPath(stack)}, and run this again.`,
  );
}
