import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import Docker from "dockerode";
import { removeContainer } from "../../src/docker/job.ts";
import { until } from "../../src/util/until.ts";

/**
 * Removes everything of a test's cluster when the test is done with it, or has died: its standard input is a pipe that
 * ends with the test's process, and reports which process groups have started (`+PID`) and ended (`-PID`).
 */
const [, , stack, directory] = process.argv;
if (stack === undefined || directory === undefined) throw new Error("usage: reaper STACK DIRECTORY");

const running = new Set<number>();
for await (const line of createInterface({ input: process.stdin })) {
  const group = Number(line.slice(1));
  if (line.startsWith("+")) running.add(group);
  else running.delete(group);
}
for (const group of running) {
  try {
    process.kill(-group, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

const docker = new Docker();
const own = (name: string) => name === stack || name.startsWith(`${stack}-`);
const containers = (await docker.listContainers({ all: true })).filter(({ Names }) =>
  Names.some((name) => own(name.slice(1))),
);
await Promise.all(containers.map(({ Id }) => removeContainer(docker.getContainer(Id))));
const { Volumes: volumes } = await docker.listVolumes();
await Promise.all((volumes ?? []).filter(({ Name }) => own(Name)).map(({ Name }) => docker.getVolume(Name).remove()));
const networks = (await docker.listNetworks()).filter(({ Name }) => own(Name));
await Promise.all(networks.map(removeNetwork));
// The Engine fails to list images while another test removes one.
const listed = () =>
  docker.listImages().catch((error) => (error.statusCode === 500 ? undefined : Promise.reject(error)));
const images = await until(listed, { timeout: 30_000, onTimeout: () => new Error("the Engine does not list images") });
const tags = images.flatMap(({ RepoTags }) => RepoTags ?? []);
// The documents' stacks have ordinary names, such as `tutorial`, which the developer's own images may contain too.
const ownTag = new RegExp(`^(postgres-cluster.*-|miniflux:|shop-web:)${stack}(-|$)`);
// One after the other: two may be names of one image.
for (const tag of tags.filter((each) => ownTag.test(each))) await docker.getImage(tag).remove();
rmSync(directory, { recursive: true, force: true });

/**
 * In rare cases Docker's count of a network's endpoints stays above zero after the last container is gone
 * (moby/moby#42119). Only a restart of the Engine corrects the count, so such a network is reported and left.
 */
async function removeNetwork({ Id, Name }: Docker.NetworkInspectInfo): Promise<void> {
  const network = docker.getNetwork(Id);
  try {
    await network.remove();
  } catch (error) {
    if (!(error as Error).message.includes("has active endpoints")) throw error;
    if (Object.keys((await network.inspect()).Containers ?? {}).length > 0) throw error;
    process.stderr.write(`Docker refuses to remove the empty network ${Name}. Restart Docker, then remove it.\n`);
  }
}
