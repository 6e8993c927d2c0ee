import { rmSync } from "node:fs";
import { join } from "node:path";
import type Docker from "dockerode";
import { deleteDataVolume } from "../../cluster/nodes/dataFolder.ts";
import { formatUri } from "../../cluster/proxy/connectionString.ts";
import { engineOf } from "../../docker/clusterContainers.ts";
import { Container, hasStatusCode, ignoreNotFound, ignoreNotRunning } from "../../docker/container.ts";
import { removeContainer } from "../../docker/job.ts";
import { labels } from "../../model/labels.ts";
import { paths } from "../../model/paths.ts";
import { privateDir, projectDir } from "../../util/project.ts";
import { replaceFile } from "../../util/replaceFile.ts";
import { UserError } from "../../util/userError.ts";
import { describeTightening } from "./appliedRules.ts";
import type { PlanWithCopies } from "./feature.ts";
import { type Base, type BaseSummary, removeLeftovers, storeVolume } from "./store.ts";

/** A running copy, as the label of its proxy describes it. Times are in milliseconds since the epoch. */
export interface Copy {
  readonly name: string;
  readonly database: string;
  readonly dataTime: number;
  readonly expiresAt: number;
  readonly host: string;
  readonly port: number;
}

/** A copy with what a client on this machine needs. */
export type OpenCopy = Copy & { readonly server: Container; readonly password: string; readonly caFile: string };

export const connectionStringOf = ({ database, host, port, password, caFile }: OpenCopy): string =>
  formatUri({ database, owner: database }, [{ host, port }], password, caFile);

export const serverOf = (plan: PlanWithCopies, name: string): Container =>
  new Container(`${plan.stack}-copy-${name}`, engineOf(plan, plan.backups!.host));

const caFileOf = (stack: string, name: string) => join(privateDir(projectDir), stack, "copies", `${name}.crt`);

function listContainers(engine: Docker, stack: string, name?: string) {
  const label = [`${labels.stack}=${stack}`, name === undefined ? labels.copy : `${labels.copy}=${name}`];
  return engine.listContainers({ all: true, filters: { label } });
}

/** The copies whose server and proxy both run. */
export async function listCopies(plan: PlanWithCopies): Promise<Copy[]> {
  const all = await listContainers(engineOf(plan, plan.backups!.host), plan.stack);
  const running = all.filter(({ State }) => State === "running").sort((a, b) => a.Created - b.Created);
  return running.flatMap(({ Labels, Ports }) => {
    const port = Ports.find(({ PublicPort }) => PublicPort)?.PublicPort;
    const hasServer = running.some(({ Names }) => Names.includes(`/${serverOf(plan, Labels[labels.copy]!).name}`));
    return port && hasServer ? { ...JSON.parse(Labels[labels.copyDetails]!), port } : [];
  });
}

/** Names the copies whose rules masked less than the rules file does. A copy with unknown rules counts once the base has known ones. */
export async function findOutdatedCopies(plan: PlanWithCopies, copies: readonly Copy[], base: BaseSummary) {
  const outdated = [];
  for (const { name } of copies) {
    const file = await serverOf(plan, name)
      .exec(["cat", `${paths.dataVolume}/base.json`])
      .catch(ignoreNotRunning);
    const { rules }: Partial<Base> = file?.exitCode === 0 ? JSON.parse(file.stdout) : {};
    if (file && (rules ? describeTightening(plan, rules) : base.rules)) outdated.push(name);
  }
  return outdated;
}

/** Saves the copy's certificate on this machine. Undefined if there is no such copy. */
export async function openCopy(plan: PlanWithCopies, name: string): Promise<OpenCopy | undefined> {
  const copy = (await listCopies(plan)).find((each) => each.name === name);
  if (!copy) return undefined;
  const [server, caFile] = [serverOf(plan, name), caFileOf(plan.stack, name)];
  const files = await server.run(["env", "-C", paths.dataVolume, "cat", "password", "server.crt"]);
  const [password = "", ...certificate] = files.split("\n");
  replaceFile(caFile, certificate.join("\n"));
  return { ...copy, server, password, caFile };
}

/** Removes the containers of one copy, or of all, but not their files. Returns whether there were any. */
export async function removeContainers(engine: Docker, stack: string, name?: string): Promise<boolean> {
  const containers = await listContainers(engine, stack, name);
  await Promise.all(containers.map(({ Id }) => removeContainer(engine.getContainer(Id))));
  return containers.length > 0;
}

/** Returns whether the copy existed. */
export async function deleteCopy(plan: PlanWithCopies, name: string): Promise<boolean> {
  const existed = await removeContainers(engineOf(plan, plan.backups!.host), plan.stack, name);
  await removeLeftovers(plan);
  rmSync(caFileOf(plan.stack, name), { force: true });
  return existed;
}

/** Deletes all copies on an Engine, and their base. Returns whether there was anything. */
export async function deleteAllCopies(engine: Docker, stack: string): Promise<boolean> {
  const volume = engine.getVolume(storeVolume(stack));
  const hadCopies = await removeContainers(engine, stack);
  if (!(await volume.inspect().catch(ignoreNotFound))?.Labels?.[labels.copies]) return hadCopies;
  await deleteDataVolume(engine, stack, volume).catch((error) => {
    throw hasStatusCode(error, 409) ? new UserError("The base is in use: wait for the other `copy` to end.") : error;
  });
  return true;
}
