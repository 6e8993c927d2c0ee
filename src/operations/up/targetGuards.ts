import {
  editGuard,
  type Guard,
  type Guards,
  pass,
  refuse,
  refuseIf,
  refuseIfThrows,
  type TargetContext,
} from "../../cluster/guard.ts";
import { isFormat0 } from "../../compat/format0.ts";
import { findDockerHost } from "../../docker/dockerHost.ts";
import { checkHosts } from "../../docker/supportedEngine.ts";
import { allHosts, isMultiHost } from "../../model/addresses.ts";
import { withClientHosts } from "../../model/clusterPlan.ts";
import { refuseOtherProject } from "../../pulumi/ownership.ts";
import { describeRenamedCluster, refuseRenamedStack } from "../../pulumi/renamedStack.ts";
import { refuseOtherEngine } from "../../pulumi/sameEngine.ts";
import { changesHostsKey } from "../../pulumi/state.ts";
import { describeLaterAdoption } from "../../pulumi/stateCopy.ts";
import {
  describeUnreachableNewHosts,
  excludeHostArgs,
  findUnreachableProviders,
} from "../../pulumi/unreachableHosts.ts";
import { readLastApplied } from "../../reconcile/appliedCluster.ts";
import { commandToAcceptLoss } from "../../reconcile/losses.ts";
import { checkLostVolumes } from "../../reconcile/refusals.ts";
import { checkStaleState, checkUnknownCluster } from "../../reconcile/stateMismatch.ts";
import { commandLine, shellQuote } from "../../util/commandLine.ts";
import { checkMovedNodes } from "./changeHosts.ts";

const supportedEngines: Guard<TargetContext> = {
  subject: "whether the Docker Engines are supported",
  async check({ spec }) {
    const warnings = checkHosts(allHosts(spec));
    const verdict = await refuseIfThrows(() => warnings);
    return verdict.result === "pass" ? pass(await warnings) : verdict;
  },
};

const sameProject: Guard<TargetContext> = {
  subject: "whether the cluster belongs to this stack",
  async check({ plan, state }) {
    const { resources } = await state;
    return refuseIfThrows(() => refuseOtherProject(plan.stack, { hosts: plan.hosts, resources }));
  },
};

const hostsKey: Guard<TargetContext> = {
  subject: "whether `hosts` is added or removed",
  async check({ spec, state, isPreview, pulumi }) {
    if (!pulumi || isPreview || !changesHostsKey((await state).resources, spec, pulumi.prefix)) return pass();
    const remedy = pulumi.inProgram
      ? "Destroy the cluster first. That keeps its data volumes, but not its passwords and its CA."
      : `Use: ${commandLine("up")} --stack ${spec.stack}`;
    return refuse(`Adding or removing \`hosts\` takes two runs of Pulumi. Nothing was changed. ${remedy}`);
  },
};

const movedNodes = editGuard("whether the nodes stay with their data", async ({ applied, plan, state, pulumi }) =>
  changesHostsKey((await state).resources, plan, pulumi?.prefix) ? checkMovedNodes(applied.plan, plan) : pass(),
);

/** On another Engine, a refresh would record every resource as deleted. */
const sameEngine: Guard<TargetContext> = {
  subject: "whether the cluster is on this Docker Engine",
  async check({ spec, state, pulumi }) {
    if (isMultiHost(spec)) return pass();
    const { resources } = await state;
    const dockerHost = findDockerHost(process.env);
    const name = `${pulumi?.prefix ?? ""}engine`;
    return refuseIfThrows(() => refuseOtherEngine({ dockerHost }, spec.stack, resources, { name }));
  },
};

export const hostGuards: Guards = { target: [supportedEngines, sameProject, hostsKey, sameEngine], edit: [movedNodes] };

const renamedStack: Guard<TargetContext> = {
  subject: "whether the stack was renamed",
  async check({ plan, state, pulumi }) {
    const { resources } = await state;
    const names = pulumi && { own: pulumi.stack, prefix: pulumi.prefix };
    return refuseIfThrows(() => refuseRenamedStack(plan, resources, names));
  },
};

const renamedCluster: Guard<TargetContext> = {
  subject: "whether the cluster was renamed",
  async check(context) {
    const { state, pulumi, allowsDataLoss } = context;
    if (!pulumi?.inProgram || allowsDataLoss) return pass();
    const why = describeRenamedCluster(pulumi.inProgram, (await state).resources);
    return refuseIf(why && `${why}\nTo start with an empty database anyway: ${commandToAcceptLoss(context)}`);
  },
};

const newHosts: Guard<TargetContext> = {
  subject: "whether the new hosts are reachable",
  async check({ plan, state, pulumi }) {
    const { resources } = await state;
    const refusal = await describeUnreachableNewHosts(withClientHosts(plan), resources, pulumi?.prefix);
    // Except over ssh, Docker's provider fails without its Engine, even if nothing is to change there.
    const args = pulumi && !refusal ? excludeHostArgs(await findUnreachableProviders(resources)) : [];
    const advice = `A host is unreachable. To update the others: pulumi up ${args.map(shellQuote).join(" ")}`;
    return args.length > 0 ? pass([advice]) : refuseIf(refusal);
  },
};

export const lostVolumes: Guard<TargetContext> = {
  subject: "whether the data volumes exist",
  async check({ plan, state, record, pulumi }) {
    const [{ resources }, recorded] = await Promise.all([state, record]);
    // In these cases the hook that writes the config files refuses. A program's `restore` needs those files.
    if (isFormat0(resources) || (pulumi?.inProgram && !recorded)) return pass();
    return refuseIf(await checkLostVolumes((recorded ?? readLastApplied(resources))?.plan, plan));
  },
};

export const stateGuards: Guards = {
  target: [
    renamedStack,
    { subject: "whether Pulumi's state knows the cluster", check: checkUnknownCluster },
    {
      subject: "whether another checkout has adopted the cluster",
      check: async ({ plan, state }) => refuseIf(await describeLaterAdoption(plan, (await state).resources)),
    },
    { subject: "whether Pulumi's state is up to date", check: checkStaleState },
    renamedCluster,
    newHosts,
    lostVolumes,
  ],
};
