import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { setTimeout as delay } from "node:timers/promises";
import type { Container } from "../../docker/container.ts";
import { imageId } from "../../docker/images.ts";
import { removeContainer } from "../../docker/job.ts";
import { connectionStringOf, type OpenCopy } from "../../features/copies/copies.ts";
import { createConfined, type NewCopy } from "../../features/copies/createCopy.ts";
import type { PlanWithCopies } from "../../features/copies/feature.ts";
import { paths } from "../../model/paths.ts";
import { callerDir } from "../../util/project.ts";
import { UserError } from "../../util/userError.ts";

/** `timeout`: in seconds. With `image`, the command runs in a container, whose working directory has the tar file `archive`. */
export interface CommandOptions {
  readonly command: string;
  readonly timeout: number;
  readonly image?: string | undefined;
  readonly archive?: string | undefined;
}

/** Runs the command until it ends or `signal` aborts. Returns its exit code. */
export type Runner = (onLine: (line: string) => void, signal: AbortSignal) => Promise<number>;

/** Where the archive is unpacked, as the copy's server sees it. It counts towards the copy's disk space, and is deleted with it. */
export const archiveFolder = `${paths.dataVolume}/work`;

const variablesFor = (copy: OpenCopy) => ({
  DATABASE_URL: connectionStringOf(copy),
  PGHOST: copy.host,
  PGPORT: `${copy.port}`,
  PGDATABASE: copy.database,
  PGUSER: copy.database,
  PGPASSWORD: copy.password,
  PGSSLMODE: "verify-full",
  PGSSLROOTCERT: copy.caFile,
  NODE_EXTRA_CA_CERTS: copy.caFile, // node-postgres takes PGSSLMODE, but not PGSSLROOTCERT
});

const readLines = (streams: readonly Readable[], onLine: (line: string) => void) =>
  Promise.all(streams.map((input) => once(createInterface({ input }).on("line", onLine), "close")));

/** For the user's own command, in the user's folder. Variables such as PGSERVICE are removed, because they may name production. */
export function onThisMachine(copy: OpenCopy, { command }: CommandOptions): Runner {
  const inherited = Object.entries(process.env).filter(([name]) => !/^(PG[A-Z]+$|PULUMI_)/.test(name));
  const options = { cwd: callerDir("copy"), env: { ...Object.fromEntries(inherited), ...variablesFor(copy) } };
  // The command's whole process group is killed when this shell's input ends, also if this process is killed.
  const script = 'exec 3<&0; (read -r _ <&3; kill -KILL 0) & sh -c "$0" < /dev/null 3<&-';
  return async (onLine, signal) => {
    const child = spawn("sh", ["-c", script, command], { ...options, detached: true });
    const stop = () => child.stdin.destroy();
    signal.addEventListener("abort", stop);
    const lines = readLines([child.stdout, child.stderr], onLine);
    const [exitCode] = await once(child, "exit").finally(stop);
    // A daemon that has left the process group may keep the output open for ever.
    await Promise.race([lines, delay(2000, undefined, { ref: false })]);
    for (const stream of [child.stdout, child.stderr]) stream.destroy();
    return exitCode ?? 137;
  };
}

/** For code that is not trusted. Its container shares the network of the copy's server, which has none, and can write only to memory. */
export async function inContainer(plan: PlanWithCopies, copy: NewCopy, options: CommandOptions): Promise<Runner> {
  const { server, hostPath } = copy;
  const { command, timeout, image = "", archive } = options;
  await provideImage(server, image);
  if (archive) await unpack(server, archive);
  const variables = {
    HOME: "/tmp",
    ...variablesFor({ ...copy, host: "127.0.0.1", port: 5432, caFile: paths.clientCa }),
  };
  const mounts = [`${hostPath}/server.crt:${paths.clientCa}:ro`, ...(archive ? [`${hostPath}/work:/work:ro`] : [])];
  return async (onLine, signal) => {
    const container = await createConfined(plan, copy.name, ".command", {
      Image: image,
      // Also ends the command if this process is killed. Some versions of `timeout` do not work as process 1.
      Entrypoint: ["sh", "-c", `timeout -s KILL ${timeout + 10} sh -c "$0"; exit $?`, command],
      Env: Object.entries(variables).map(([name, value]) => `${name}=${value}`),
      ...(archive && { User: "999:999", WorkingDir: "/work" }),
      HostConfig: { NetworkMode: `container:${server.name}`, Binds: mounts, AutoRemove: false },
    });
    await using _removal = { [Symbol.asyncDispose]: () => removeContainer(container.handle) };
    const { output, errors } = await container.attach();
    await container.handle.start();
    const aborted = signal.aborted ? Promise.resolve() : once(signal, "abort");
    const ended = Promise.all([container.handle.wait(), readLines([output, errors], onLine)]);
    return await Promise.race([ended.then(([{ StatusCode }]) => StatusCode), aborted.then(() => 137)]);
  };
}

async function provideImage({ engine }: Container, image: string): Promise<void> {
  if (await imageId(engine, image)) return;
  const log = await engine.pull(/[:@][^/]*$/.test(image) ? image : `${image}:latest`).then(text, String);
  if (await imageId(engine, image)) return;
  throw new UserError(`${image} cannot be pulled on the host of the copies: ${log.trim().split("\n").at(-1)}`);
}

async function unpack(server: Container, archive: string): Promise<void> {
  const script = `mkdir $0 && cd $0 && cat > ../archive && tar -xf ../archive && chmod -R u+rwX . && rm ../archive`;
  const { input, errors, exitCode } = await server.session(["sh", "-c", script, archiveFolder], {});
  const [code, log] = await Promise.all([exitCode, text(errors), pipeline(createReadStream(archive), input)]);
  if (code !== 0) throw new UserError(`${archive} cannot be unpacked: ${log.trim().slice(-500)}`);
}
