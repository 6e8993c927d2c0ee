import { readFileSync } from "node:fs";
import { join } from "node:path";
import { refuseHostsWithOldFiles } from "../features/clientHosts/lockout.ts";
import { refuseDrainedHosts } from "../features/drain/preflight.ts";
import { verify } from "../health/verify.ts";
import { lockCluster } from "../lock/lockCluster.ts";
import type { ClusterPlan } from "../model/clusterPlan.ts";
import { type RotationSpec, stackConfigPath } from "../model/clusterSpec.ts";
import { planCluster } from "../plan/planCluster.ts";
import { editStackConfig } from "../plan/stackFile/edit.ts";
import { loadSpecFromFile } from "../plan/stackFile/fromFile.ts";
import { Connections } from "../postgres/connections.ts";
import { type AppliedCluster, appliedCluster } from "../reconcile/appliedCluster.ts";
import { hasStackFile, loadProgramSpec } from "../reconcile/loadPlan.ts";
import { checkPasswordRotation, outputsNeedVerification } from "../reconcile/passwordRotation.ts";
import { askForArgument } from "../reconcile/programSpec.ts";
import { prepare } from "../toolchain/prepare.ts";
import { commandLine } from "../util/commandLine.ts";
import { writeStderr } from "../util/output.ts";
import { replaceFile } from "../util/replaceFile.ts";
import { Refusal, UserError } from "../util/userError.ts";
import { up } from "./up/up.ts";

interface RotateOptions {
  readonly stack: string;
  readonly passwords?: boolean;
  readonly certificates?: boolean;
  readonly ca?: boolean;
  /** With `ca`: stop trusting the previous CA. */
  readonly finish?: boolean;
  /** With `finish`: proceed although a host is unreachable. */
  readonly allowLockout?: boolean;
}

/**
 * Increments generations under `rotation` in the stack file and runs `up`, which creates the new secrets and rolls them out. A
 * generation that is declared but not yet applied is not incremented again, so an interrupted rotation resumes.
 */
export async function rotate(options: RotateOptions): Promise<number> {
  const { stack } = options;
  if (!hasStackFile(stack)) {
    const spec = await loadProgramSpec(stack);
    const { rotation } = spec;
    const entries = Object.entries({ ...rotation, ...nextRotation(options, rotation, rotation) });
    await refuseLockout(options, planCluster(spec));
    throw askForArgument(stack, `rotation: { ${entries.map((entry) => entry.join(": ")).join(", ")} }`);
  }
  const prepared = await prepare({ pulumi: true, docker: "answers", stack });
  const { rotation: declared, hosts } = await loadSpecFromFile(prepared.project, stack);
  await using _lock = await lockCluster({ stack, hosts }, "rotate");
  const applied = await appliedCluster(prepared, stack);
  const next = nextRotation(options, declared, applied.spec.rotation);
  if (options.ca) await refuseDrainedHosts(applied.plan);
  await refuseLockout(options, applied.plan);
  if (next.passwords) await refuseIfChecksFail(applied);
  const file = join(prepared.project, stackConfigPath(stack));
  replaceFile(file, editStackConfig(stack, readFileSync(file, "utf8"), "rotation", next));
  const entries = Object.entries(next).map(([key, number]) => `set rotation.${key} to ${number}`);
  writeStderr(`${stackConfigPath(stack)}: ${entries.join(", ") || "already declares this rotation; resuming"}\n`);
  const code = await up({ stack, yes: true });
  if (code === 0) writeStderr(clientInstructions(options));
  else if (options.passwords) writeStderr(`The new passwords may already be in effect. ${outputsNeedVerification}\n`);
  return code;
}

async function refuseLockout({ finish, allowLockout }: RotateOptions, plan: ClusterPlan): Promise<void> {
  if (finish && !allowLockout) await refuseHostsWithOldFiles(plan, "the new CA and its certificates");
}

/** Verifies the cluster before the stack file is edited. */
async function refuseIfChecksFail({ plan, spec, secrets }: AppliedCluster): Promise<void> {
  await using connections = new Connections();
  const faults = (await verify(plan, secrets, connections)).findings.filter(({ ok }) => !ok);
  const reason = checkPasswordRotation(faults, spec.rotation.passwords);
  if (reason) throw new Refusal(reason);
}

/** Returns the generations to declare. Pure. Throws a UserError for an invalid request. */
function nextRotation(
  { stack, passwords, certificates, ca, finish }: RotateOptions,
  declared: RotationSpec,
  applied: RotationSpec,
): Partial<RotationSpec> {
  if (!passwords && !certificates && !ca) {
    throw new UserError("Nothing to rotate. Give --passwords, --certificates, --ca, or several of them.");
  }
  if (finish && !ca) throw new UserError("--finish ends a CA rotation: give --ca as well.");
  const inProgress = declared.ca - declared.retiredCa > 1;
  const refusal = (reason: string, command: string) =>
    new UserError(`${reason} Nothing was changed.\n  ${commandLine("rotate")} --stack ${stack} ${command}`);
  const next: { -readonly [Key in keyof RotationSpec]?: number } = {};
  if (passwords && declared.passwords === applied.passwords) next.passwords = declared.passwords + 1;
  if (certificates && declared.certificates === applied.certificates) next.certificates = declared.certificates + 1;
  if (ca && finish) {
    if (declared.ca > applied.ca) throw refusal("No `up` with the new CA has completed. First:", "--ca");
    if (inProgress) next.retiredCa = declared.ca - 1;
    else if (declared.retiredCa === applied.retiredCa)
      throw refusal("No CA rotation is in progress. To begin one:", "--ca");
  } else if (ca && declared.ca === applied.ca) {
    if (inProgress) {
      throw refusal("A CA rotation is in progress. When all clients have the new ca.crt, finish it:", "--ca --finish");
    }
    next.ca = declared.ca + 1;
  }
  return next;
}

function clientInstructions({ stack, passwords, ca, finish }: RotateOptions): string {
  const lines = [
    passwords &&
      "The passwords of all owners, of declared roles and of monitor have changed. Give their clients the new connection strings (pulumi stack output): direct sessions stay open, pooled sessions may end within a minute.",
    ca &&
      !finish &&
      `Clients may trust the old CA or the new one. .postgres-cluster/${stack}/ca.crt has both now, also in containers that have it mounted.
Distribute it to clients that have a copy, and restart applications that read it only when they start. Then:
  ${commandLine("rotate")} --stack ${stack} --ca --finish`,
    ca && finish && "The old CA is no longer trusted.",
  ];
  return lines.map((line) => (line ? `${line}\n` : "")).join("");
}
