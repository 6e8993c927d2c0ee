import { isIP } from "node:net";
import { isAbsolute } from "node:path";
import { allHosts } from "../model/addresses.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";

// A spec that was read from a database host has not passed the validation of a stack file, and that host may be compromised.

/** The first value that would reach a path, a URL or a command line on this machine, and that no stack file can declare. */
export function findInvalidValue(spec: ClusterSpec, stack: string): string | undefined {
  const hosts = allHosts(spec);
  const names = [spec.database, ...[...spec.nodes, ...hosts].flatMap(({ name }) => name ?? [])];
  const invalid = [
    ...(spec.stack === stack ? [] : [spec.stack]),
    ...names.filter((name) => !/^\w[\w-]*$/.test(name)),
    ...hosts.flatMap(({ name, address }) => (name === undefined || isIP(address) ? [] : [address])),
    ...hosts.flatMap(({ docker }) => (docker === undefined || isEngineAddress(docker) ? [] : [docker])),
  ];
  return invalid.length > 0 ? JSON.stringify(invalid[0] ?? null) : undefined;
}

/** Before 9.6, OpenSSH passes the user and the host to the shell of a configured ProxyCommand. */
export function isEngineAddress(address: string): boolean {
  if (!address.startsWith("ssh://")) return /^(tcp|unix):\/\/\S+$/.test(address);
  const login = /^ssh:\/\/([^/#]*)(\/[\w./-]*)?(#[\w@.:+/=-]+)?$/.exec(address)?.[1];
  return login !== undefined && /^[\w[][\w.@:[\]-]*$/.test(login.replaceAll(/%(40|5c)/gi, ""));
}

/** Whether an Engine runs on this machine. `undefined`: the default socket. */
export const isLocalEngine = (address: string | undefined): boolean =>
  !address || /^unix:|^\w+:\/\/([^/]*@)?(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])([:/#]|$)/.test(address);

/** What commands would use on this machine: its own Docker Engines, and files outside configs/. */
export function listLocalTargets({ logical, copies, ...spec }: ClusterSpec): string[] {
  const files = [...(logical?.schema ?? []), ...(copies ? [copies.rules] : [])];
  return [
    ...allHosts(spec).flatMap(({ docker }) => (docker && isLocalEngine(docker) ? "a Docker Engine" : [])),
    ...files.filter((file) => isAbsolute(file) || file.split("/").includes("..")),
  ];
}

/** `source`: the subject of the sentence. */
export const describeTampering = (source: string, content: string): string =>
  `${source} has content that this release would not write: ${content}
Unless a newer release has written it, treat that host as compromised: stop its Docker Engine, and see SECURITY.md. The other hosts have their own copies.`;
