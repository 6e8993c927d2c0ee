import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join, relative } from "node:path";
import type Docker from "dockerode";
import { buildArgsOf, type ImageSpec } from "../model/buildArgs.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import { versionOf } from "../model/postgres/versions.ts";
import { sourcePath } from "../util/project.ts";
import { proxyVariables } from "./dockerConfig.ts";
import { engineAddressOf } from "./engine.ts";

/** The environment variable that overrides the Debian base image. With a suffix (`…_18`), for that PostgreSQL version only. */
export const baseImageVariable = "POSTGRES_CLUSTER_BASE_IMAGE";

export const baseImageFor = (version: number): string | undefined =>
  process.env[`${baseImageVariable}_${version}`] ?? process.env[baseImageVariable];

/** The spec's build arguments, plus the base image if it is overridden. */
export function allBuildArgsOf(spec: ImageSpec): Readonly<Record<string, string>> {
  const base = baseImageFor(versionOf(spec));
  return { ...(base && { BASE_IMAGE: base }), ...buildArgsOf(spec) };
}

/**
 * The name and build settings of a cluster's image, which is built from src/image and tagged with a hash of its
 * sources. Each stack has its own tag: with a shared one, a rebuild for one stack would give the others different
 * packages.
 */
export function imageOf(spec: ImageSpec & Pick<ClusterSpec, "stack">) {
  const context = sourcePath("image");
  const buildArgs = allBuildArgsOf(spec);
  const values = Object.values(buildArgs).flatMap((value) => value.replaceAll(/[^\w. -]/g, "_").split(" "));
  const build = { context, dockerfile: "Dockerfile", ...(values.length > 0 && { buildArgs }) };
  return { name: [imageNamePrefix(), ...values, spec.stack].join("-"), build };
}

/** The prefix of every image name that the current sources produce. */
export const imageNamePrefix = () => `postgres-cluster:${hashImage(sourcePath("image"))}`;

/** A deterministic hash of the file names and contents in `folder`. */
export function hashImage(folder: string): string {
  const hash = createHash("sha256");
  const files = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.parentPath.endsWith("__pycache__"))
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)));
  for (const file of files.sort()) hash.update(`${file}\0`).update(readFileSync(join(folder, file)));
  return hash.digest("hex").slice(0, 12);
}

/** An image build, in the shape that Pulumi's docker provider uses. */
export interface ImageBuild {
  readonly name: string;
  readonly build: {
    readonly context: string;
    readonly dockerfile?: string;
    readonly buildArgs?: Readonly<Record<string, string>>;
  };
}

const errorTailLines = 30;
const progressIntervalMs = 1000;

/**
 * Builds and tags an image with BuildKit, through the proxies that `docker build` would use; they are not part of the
 * image or its cache key. `say` receives the start of each step, and at most one line of output per second. A failed
 * build throws an error with the last lines of output.
 */
export async function buildImage(
  engine: Docker,
  { name, build: { context, dockerfile, buildArgs } }: ImageBuild,
  say: (line: string) => void,
  signal?: AbortSignal,
): Promise<void> {
  const output: string[] = [];
  let [failed, lastShownAt] = [false, 0];
  const onProgress = ({ stream = "", error }: { stream?: string; error?: string }) => {
    failed ||= error !== undefined;
    const text = error ?? stream.split("\n").map(decodeBuildLine).join("\n");
    // dpkg ends its lines with a carriage return.
    for (const line of text.split(/[\r\n]/).filter((each) => each.trim() !== "")) {
      output.push(line);
      if (!isStep(line) && Date.now() - lastShownAt < progressIntervalMs) continue;
      lastShownAt = Date.now();
      say(line);
    }
  };
  const response = await engine.buildImage(
    { context, src: await readdir(context) },
    {
      t: name,
      dockerfile: dockerfile ?? "Dockerfile",
      buildargs: { ...proxyVariables(engineAddressOf(engine)), ...buildArgs },
      version: "2",
      ...(signal && { abortSignal: signal }),
    },
  );
  // Missing from the typings. Unlike `modem.followProgress`, this one decodes BuildKit's messages.
  const { followProgress } = engine as unknown as { followProgress: Docker["modem"]["followProgress"] };
  await new Promise<void>((resolve, reject) => {
    followProgress(response, (error) => (error ? reject(error) : resolve()), onProgress);
  });
  signal?.throwIfAborted();
  if (failed) throw new Error([`unable to build image ${name}`, ...output.slice(-errorTailLines)].join("\n"));
  await engine.getImage(name).inspect(); // throws if the Engine stopped during the build
}

const isStep = (line: string): boolean => /^\[\d+\/\d+\] /.test(line);

/** Decodes a step's output, which arrives in base64, and strips the digest from a step's title. */
function decodeBuildLine(line: string): string {
  if (/^(?:[A-Za-z0-9+/]{4})*[A-Za-z0-9+/]{2}(?:==|[A-Za-z0-9+/](?:=|[A-Za-z0-9+/]))$/.test(line.trim()))
    return Buffer.from(line, "base64").toString();
  return line.replace(/^\[sha256:\w+\] /, "");
}
