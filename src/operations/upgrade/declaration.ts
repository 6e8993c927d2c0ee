import { join } from "node:path";
import { inspect, isDeepStrictEqual } from "node:util";
import { type ClusterSpec, stackConfigPath } from "../../model/clusterSpec.ts";
import { otherVersionOf, versionOf } from "../../model/postgres/versions.ts";
import { planCluster } from "../../plan/planCluster.ts";
import { parseStackFile, readStackFile } from "../../plan/stackFile/fromFile.ts";
import { specFromText } from "../../plan/stackFile/versionEdits.ts";
import { readStackState } from "../../pulumi/state.ts";
import { appliedCluster, prepareApplied, readLastApplied } from "../../reconcile/appliedCluster.ts";
import { hasStackFile } from "../../reconcile/loadPlan.ts";
import { readProgramText, writeProgramText } from "../../reconcile/programSpec.ts";
import { say } from "../../util/progress.ts";
import { projectDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";
import { UserError } from "../../util/userError.ts";
import { up } from "../up/up.ts";

// An upgrade edits and applies a stack file. For a cluster in a user's own program, it edits the saved copy of the program's
// arguments instead, and the user applies the edit.

function readText(stack: string): string {
  if (hasStackFile(stack)) return readStackFile(projectDir, stack);
  const text = readProgramText(stack);
  if (text !== undefined) return text;
  throw new UserError(
    `There is no ${stackConfigPath(stack)}. If a program declares ${stack}, run \`pulumi up\` in this folder first.`,
  );
}

/** Parses the stack file, or an edited `text` of it. `current` is the version that serves clients. */
export function readStack(stack: string, text = readText(stack)) {
  const spec = specFromText(stack, text);
  return { text, spec, plan: planCluster(spec), current: versionOf(spec), other: otherVersionOf(spec) };
}

export function writeStack(stack: string, text: string, summary: string): void {
  if (hasStackFile(stack)) {
    replaceFile(join(projectDir, stackConfigPath(stack)), text);
    say(`${stackConfigPath(stack)}: ${summary}`);
  } else writeProgramText(stack, text);
}

/** Undefined if no `up` has completed. */
export async function readAppliedSpec(stack: string): Promise<ClusterSpec | undefined> {
  const prepared = await prepareApplied(stack, { quiet: true });
  if (!hasStackFile(stack)) return (await appliedCluster(prepared, stack)).spec;
  return readLastApplied((await readStackState(prepared, stack)).resources)?.spec;
}

/** Runs `up`, and returns its exit code. For a program, throws a UserError with the edit, until `pulumi up` has applied that edit. */
export async function applyStackFile(stack: string): Promise<number> {
  if (hasStackFile(stack)) return up({ stack, yes: true, rest: [] });
  const { spec, text, current } = readStack(stack);
  const versionsOf = (each: ClusterSpec) => [versionOf(each), each.nodes.map(({ name, postgres }) => [name, postgres])];
  if (isDeepStrictEqual(versionsOf(spec), versionsOf((await readAppliedSpec(stack))!))) return 0;
  const nodes = (parseStackFile(stack, text).config.nodes as object[]).map(
    (node) => `    ${inspect(node, { depth: null, compact: true, breakLength: Number.POSITIVE_INFINITY })},\n`,
  );
  throw new UserError(`To continue, set these arguments of the PostgresCluster that declares ${stack}:
  postgres: ${current},
  nodes: [
${nodes.join("")}  ],
Then run \`pulumi up\`, and repeat this command.`);
}
