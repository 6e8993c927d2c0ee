import { heal } from "../apply/bringBack.ts";
import { converge } from "../apply/converge.ts";
import { allowDataLoss } from "../apply/environment.ts";
import { foresee, lookedAt, refuseUnready, warningsOf } from "../apply/first.ts";
import { whyLost } from "../apply/refusals.ts";
import { nameOn } from "../core/addresses.ts";
import type { Declared } from "../core/changes/change.ts";
import { renderChanges } from "../core/changes/review.ts";
import type { ClusterPlan } from "../core/plan.ts";
import { planCluster } from "../core/planCluster.ts";
import { loadSpecFromFile } from "../core/read/fromFile.ts";
import { UserError } from "../core/userError.ts";
import { toBeRenewed } from "../entrance/certificates.ts";
import { isFormat0 } from "../former/format0.ts";
import { renderReport } from "../health/finding.ts";
import { forgetArbiters } from "../nodes/arbiter.ts";
import { imageOf } from "../place/buildImage.ts";
import { enginesOf } from "../place/cluster.ts";
import { Connections } from "../place/sql.ts";
import { awayIn, forgetAway, leaveOut } from "../toolchain/awayHosts.ts";
import { refuseRenamed } from "../toolchain/moved.ts";
import { madeByOthers, refuseOlder } from "../toolchain/otherState.ts";
import { prepare } from "../toolchain/prepare.ts";
import { projectDir } from "../toolchain/project.ts";
import { recoverInterrupted, removeForgotten } from "../toolchain/recover.ts";
import { explainFailure } from "../toolchain/stack.ts";
import { type RecordedResource, readStackState } from "../toolchain/state.ts";
import { agreeToLosses, agreeToTakeOver, type Wish } from "./agree.ts";
import { type Applied, appliedBefore, appliedCluster } from "./applied.ts";
import { confirm } from "./destroy.ts";
import { switchover } from "./leader.ts";
import { isInteractive, runPulumi } from "./pulumi.ts";
import { hashOfAll, isSettled, settle } from "./settled.ts";
import { takeOver } from "./takeOver.ts";

export interface UpOptions extends Wish {
  /** Further arguments for Pulumi. */
  readonly rest: readonly string[];
}

/** Sets up what the machine lacks, and runs `pulumi up`. Exit code 0 only if all is verified. */
export async function up({ rest, ...wish }: UpOptions): Promise<number> {
  const { stack } = wish;
  if (wish.allowDataLoss) process.env[allowDataLoss] = "1"; // for the hooks
  const spec = await loadSpecFromFile(projectDir, stack);
  await refuseUnready(stack);
  const plan = planCluster(spec);
  const prepared = await prepare({ pulumi: true, docker: "install", baseImage: true, stack });
  const [state, engines] = await Promise.all([readStackState(prepared, stack), enginesOf(plan)]);
  if (!wish.allowDataLoss) await refuseOlder(state, { spec, plan });
  // They serve clients until nothing is left to refuse.
  const spared = (await madeByOthers(plan, state)).map(({ container }) => container);
  const recovered = await recoverInterrupted(prepared, stack, engines, spared);
  let { resources } = await readStackState(prepared, stack);
  let yes = wish.yes;
  const isTakenOver = isFormat0(resources);
  if (isTakenOver) {
    const answer = await agreeToTakeOver(wish, plan);
    if (answer === "no") return 1;
    yes ||= answer === "all";
    await takeOver(prepared, plan);
    ({ resources } = await readStackState(prepared, stack));
  }
  refuseRenamed(plan, resources);
  // A host that is declared no more is gone for good.
  const { away = [], gone = [] } = Object.groupBy(await awayIn(resources), ({ provider }) =>
    plan.hosts.some((host) => nameOn("host", host) === provider) ? "away" : "gone",
  );
  await forgetAway(prepared, stack, gone);
  const before = lastHook(resources);
  const former = appliedBefore(resources);
  const lost = isTakenOver ? undefined : await whyLost(former?.plan, plan);
  if (lost) throw new UserError(lost);
  const known = new Set(resources.map(({ urn }) => urn.split("::").at(-1)!));
  // Before Pulumi looks: what can't be started is removed, and it makes that anew.
  const healed = heal(plan, known, say);
  if (recovered.length + rest.length === 0 && isSettled(stack, hashOfAll(spec, resources))) {
    const applied = appliedCluster(prepared, stack); // takes Pulumi's CLI most of a second
    const [removed] = await Promise.all([healed, applied]);
    if (removed.length === 0) {
      await forget(plan);
      const unchanged = `${countOf(resources)} unchanged`;
      process.stdout.write(`Nothing was edited since the last \`up\`.\n\nResources:\n    ${unchanged}\n\n`);
      return proveAgain(await applied);
    }
  }
  await healed;
  if (!(await look(wish, { spec, plan }, former))) return 1;
  if (spared.length > 0) {
    const question = `Pulumi has not made ${spared.join(", ")}: clients notice it when they are made anew. Go on?`;
    if (!yes && isInteractive() && !(await confirm(question))) return 1;
    yes = true; // a "no" to Pulumi would leave them removed
    await removeForgotten(stack, engines, await readStackState(prepared, stack));
  }
  const renewed = toBeRenewed(resources).flatMap((urn) => ["--replace", urn]);
  const confirmed = !yes && isInteractive() ? [] : ["--yes", "--skip-preview"];
  const code = await runPulumi(prepared, [
    "up",
    "--stack",
    stack,
    ...confirmed,
    ...recovered,
    ...renewed,
    ...leaveOut(away),
    ...rest,
  ]);
  if (code !== 0) {
    await explainFailure(prepared, stack);
    if (before) say("Outputs that Pulumi lists with a minus are still there: `pulumi stack output`");
    return code;
  }
  await forget(plan);
  const after = (await readStackState(prepared, stack)).resources;
  if (rest.length === 0) settle(stack, hashOfAll(spec, after));
  // Pulumi runs the hook only after an edit, or where something was found wrong.
  if (before === undefined || before.modified !== lastHook(after)?.modified) return 0;
  return proveAgain(await appliedCluster(prepared, stack));
}

/** As Pulumi's program does where Pulumi is called without this, but asks about losses. False if somebody does not agree. */
async function look(wish: Wish, declared: Declared, former: Declared | undefined): Promise<boolean> {
  const { refusal, losses, changes, found } = await foresee(declared, imageOf(declared.spec).name, {
    recorded: former,
    isPreview: false,
  });
  if (refusal) throw new UserError(`${refusal}\nNothing was changed.`);
  if (!(await agreeToLosses(wish, "up", losses))) return false;
  const leaves = losses.some(({ nodes }) => declared.plan.nodes.every(({ name }) => name !== nodes[0]));
  if (leaves) await switchover({ stack: wish.stack, allowDataLoss: true });
  if (changes) {
    process.stderr.write(renderChanges(changes));
    for (const warning of await warningsOf(former?.plan ?? declared.plan, changes)) say(warning);
  }
  process.env[lookedAt] = found;
  return true;
}

const say = (line: string) => void process.stderr.write(`${line}\n`);

/** Only now, a host that is left has no container any more. */
const forget = (plan: ClusterPlan): Promise<void> =>
  forgetArbiters(plan, async (what, work) => {
    await work();
    say(`Made: ${what}`);
  });

/** What the hook does, where Pulumi does not run it. */
async function proveAgain({ plan, secrets, image }: Applied): Promise<number> {
  await using connections = new Connections();
  const report = await converge(plan, secrets, image, connections);
  process.stdout.write(`${renderReport(report)}\n`);
  return report.ok ? 0 : 1;
}

/** As Pulumi counts them. */
const countOf = (resources: readonly RecordedResource[]): number =>
  resources.filter(({ type }) => !type.startsWith("pulumi:providers:")).length;

/** As it last succeeded; undefined if it never did. */
const lastHook = (resources: readonly RecordedResource[]) => resources.find(({ urn }) => urn.endsWith("::convergence"));
