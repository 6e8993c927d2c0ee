import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readJsonFile } from "../util/jsonFile.ts";
import { UserError } from "../util/userError.ts";
import { readDockerConfig } from "./dockerConfig.ts";

/** The Docker Engine that the user has chosen. */
export interface DockerHost {
  readonly host: string;
  /** `default` if the user chose nothing; only then may an Engine be installed or started. */
  readonly chosenBy: "DOCKER_HOST" | "docker context" | "default";
  /** Where the choice comes from, for messages. */
  readonly source: string;
  /** A folder with ca.pem, cert.pem and key.pem, for a context that uses TLS. */
  readonly certPath?: string;
}

/**
 * The Engine that the docker command would use: DOCKER_HOST, else the context set by DOCKER_CONTEXT or `docker context
 * use`, else the default socket. Reads that command's own files, so it need not be installed.
 */
export function findDockerHost(env: NodeJS.ProcessEnv): DockerHost {
  if (env.DOCKER_HOST) return { host: env.DOCKER_HOST, chosenBy: "DOCKER_HOST", source: "DOCKER_HOST" };
  const { folder, file: configFile, config } = readDockerConfig(env);
  const name = env.DOCKER_CONTEXT || config.currentContext;
  if (!name || name === "default") {
    return { host: "unix:///var/run/docker.sock", chosenBy: "default", source: "the default socket" };
  }
  const id = createHash("sha256").update(name).digest("hex");
  const context = readJsonFile<{ Endpoints?: { docker?: { Host?: string } } }>(
    join(folder, "contexts", "meta", id, "meta.json"),
    `remove the file, and create the Docker context "${name}" again`,
  );
  const host = context?.Endpoints?.docker?.Host;
  const selectedBy = env.DOCKER_CONTEXT ? "DOCKER_CONTEXT" : configFile;
  if (!host) {
    throw new UserError(
      `${selectedBy} chooses the Docker context "${name}", but ${folder}/contexts has no context of that name. ` +
        "See `docker context ls`; choose one with `docker context use NAME`.",
    );
  }
  const certPath = join(folder, "contexts", "tls", id, "docker");
  const source = `the Docker context "${name}" (${selectedBy})`;
  return { host, chosenBy: "docker context", source, ...(existsSync(join(certPath, "key.pem")) && { certPath }) };
}

/** The variables that point this project's Docker clients and the Pulumi plugin at a Docker context's Engine; else empty. */
export function dockerEnv({ host, chosenBy, certPath }: DockerHost): Record<string, string> {
  if (chosenBy !== "docker context") return {};
  return { DOCKER_HOST: host, ...(certPath && { DOCKER_CERT_PATH: certPath, DOCKER_TLS_VERIFY: "1" }) };
}

/** No Docker Engine responds, or the one that does is not the cluster's, so the cluster's state is unknown. */
export class EngineUnreachable extends UserError {}
