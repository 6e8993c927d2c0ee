import { homedir } from "node:os";
import { join } from "node:path";
import { readJsonFile } from "../util/jsonFile.ts";

/** What this project reads of the docker command's config.json. */
interface DockerConfig {
  readonly currentContext?: string;
  /** Keyed by an Engine's address, or by `default`. */
  readonly proxies?: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

/** The docker command's configuration, which is empty if its file does not exist. */
export function readDockerConfig(env: NodeJS.ProcessEnv = process.env) {
  const folder = env.DOCKER_CONFIG || join(homedir(), ".docker");
  const file = join(folder, "config.json");
  const config = readJsonFile<DockerConfig>(file, "correct the file; `docker info` shows the syntax error", {}) ?? {};
  return { folder, file, config };
}

/**
 * The proxy variables that `docker build` and `docker run` would set on the Engine at `host`, from `proxies` in
 * config.json. Like Docker, this ignores the caller's HTTPS_PROXY: it often names 127.0.0.1, which in a container is
 * the container itself.
 */
export function proxyVariables(host = "unix:///var/run/docker.sock"): Readonly<Record<string, string>> {
  const { proxies } = readDockerConfig().config;
  const chosen = proxies?.[host] ?? proxies?.default;
  const variables = ["http", "https", "ftp", "all", "no"].flatMap((kind) => {
    const value = chosen?.[`${kind}Proxy`];
    return value ? [`${kind}_proxy`, `${kind.toUpperCase()}_PROXY`].map((name) => [name, value]) : [];
  });
  return Object.fromEntries(variables);
}
