import { hash } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { hashImage } from "../docker/buildImage.ts";
import type { Declared } from "../model/change.ts";
import { allContainers, type ClusterPlan, type ContainerPlan } from "../model/clusterPlan.ts";
import { compareDeclarations } from "../plan/changes/compare.ts";
import { changedTexts, isRefused, type Review } from "../plan/changes/review.ts";
import { specEnvironment, specFromEnvironment } from "../plan/recordedSpec.ts";
import { listStacks } from "../pulumi/stack.ts";
import { ifFileExists, packageDir } from "../util/project.ts";
import { CommandError, runCommand } from "../util/subprocess.ts";
import { UserError } from "../util/userError.ts";

/** Where revisions keep their image, and the modules that read a stack file, plan it and declare its containers. Newest first. */
const layouts = [
  ...["ts", "js"].flatMap((extension) => [
    layout("src/image", "src/plan/stackFile/fromFile", "src/plan/planCluster", extension),
    layout("src/image", "src/core/read/fromFile", "src/core/planCluster", extension),
  ]),
  layout("image", "model/read/fromFile", "model/plan", "ts"),
];

function layout(image: string, read: string, plan: string, extension: string) {
  return { image, code: [read, plan, "components/containers"].map((module) => `${module}.${extension}`) };
}

const findLayout = (folder: string) => layouts.find(({ code }) => code.every((file) => existsSync(join(folder, file))));

/** The paths that any of those layouts needs. */
const paths = ["package.json", "configs", "components", "src", "model", "image"];

/** Extracts the stack files and code of a git revision into a temporary folder, which disposing removes. Needs no network. */
export async function checkOut(project: string, revision: string): Promise<{ folder: string } & Disposable> {
  const git = (...args: string[]) => runCommand("git", ["-C", project, ...args]);
  let commit: string;
  try {
    commit = (await git("rev-parse", "--verify", "--end-of-options", `${revision}^{commit}`)).trim();
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    throw new UserError(
      `git knows no revision ${revision} here. In a shallow clone, fetch it first: git fetch origin ${revision}`,
    );
  }
  const existing = (await git("ls-tree", "--name-only", commit, ...paths.map((part) => `./${part}`)))
    .trim()
    .split("\n");
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-revision-"));
  const result = { folder, [Symbol.dispose]: () => rmSync(folder, { recursive: true, force: true }) };
  const archive = join(folder, "archive.tar");
  await git("archive", "--format=tar", `--output=${archive}`, commit, ...existing);
  await runCommand("tar", ["-xf", archive, "-C", folder]);
  symlinkSync(join(project, "node_modules"), join(folder, "node_modules"));
  return result;
}

/** Compares the stacks of two checkouts. Without `stack`, returns a review for each stack that changes. */
export async function reviewStacks(base: string, head: string, stack?: string): Promise<readonly Review[]> {
  const all = [...new Set([...listStacks(base), ...listStacks(head)])].sort();
  if (stack !== undefined && !all.includes(stack)) {
    throw new UserError(`There is no stack ${stack} in either revision. Stacks: ${all.join(", ")}.`);
  }
  const reviews: Review[] = [];
  for (const each of stack === undefined ? all : [stack]) reviews.push(await reviewStack(base, head, each));
  if (stack !== undefined) return reviews;
  return reviews.filter((each) => isRefused(each) || each.note || each.changes.list.length + each.texts.length > 0);
}

async function reviewStack(base: string, head: string, stack: string): Promise<Review> {
  const declared = async (folder: string, codeFolder: string) => {
    if (!listStacks(folder).includes(stack)) return undefined;
    return planWithCode(folder, stack, findLayout(codeFolder) ? codeFolder : packageDir).catch((error) => {
      if (error instanceof UserError) return error;
      throw error;
    });
  };
  const before = await declared(base, base);
  const after = await declared(head, head);
  const emptyReview = { stack, nodes: 0, changes: compareDeclarations(undefined, undefined), texts: [] };
  if (after instanceof UserError) return { ...emptyReview, refusal: after.message };
  if (before instanceof UserError) {
    return { ...emptyReview, note: "its stack file was invalid before, so there is nothing to compare with" };
  }
  const baseWithNewCode = await declared(base, head);
  return {
    stack,
    nodes: (after ?? before)?.spec.nodes.length ?? 0,
    changes: compareDeclarations(before, after, baseWithNewCode instanceof UserError ? before : baseWithNewCode),
    texts: before && after && before.spec.mode === after.spec.mode ? changedTexts(before, after) : [],
  };
}

/** In the plans of releases before 1.0.0-rc.1, `volumeMount` is called `keeps`. */
function ownVolumeOf(container: ContainerPlan & { keeps?: ContainerPlan["volumeMount"] }): string {
  return (container.volumeMount ?? container.keeps)?.volume ?? "";
}

/**
 * Plans the stack file in `folder` with the code in `codeFolder`.
 * @throws UserError if that code rejects the stack file.
 */
async function planWithCode(folder: string, stack: string, codeFolder: string): Promise<Declared> {
  const { image, code } = findLayout(codeFolder)!;
  const load = (file: string) => import(pathToFileURL(join(codeFolder, file)).href);
  const [{ loadSpecFromFile }, { planCluster }, { containerArgs }] = await Promise.all(code.map(load));
  const read = await loadSpecFromFile(folder, stack).catch((error: Error) => {
    // Another checkout has its own UserError class, so `instanceof` would fail.
    throw error.name === "UserError" ? new UserError(error.message) : error;
  });
  // Keys that were added after that revision get their defaults.
  const spec = { ...specFromEnvironment(specEnvironment(read)), ...read };
  const plan: ClusterPlan = { ...spec, ...planCluster(read) };
  const named = (name: string) => ({ name });
  const inputs = {
    plan,
    image: hashImage(join(codeFolder, image)),
    network: plan.network,
    volumes: {
      config: named(plan.configVolume),
      alive: named(plan.aliveVolume),
      own: Object.fromEntries(plan.containers.map((each) => [each.name, named(ownVolumeOf(each))])),
    },
  };
  const schema = (spec.logical?.schema ?? []).map((path: string) => {
    const text = ifFileExists(() => readFileSync(join(folder, "configs", path), "utf8"));
    return [path, text && hash("sha256", text.replaceAll("\r\n", "\n"))];
  });
  return {
    spec,
    plan,
    containers: Object.fromEntries(allContainers(plan).map((each) => [each.name, containerArgs(inputs, each)])),
    schema: Object.fromEntries(schema),
  };
}
