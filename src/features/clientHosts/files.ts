import type { ClusterPlan } from "../../model/clusterPlan.ts";
import { paths } from "../../model/paths.ts";

const isForClientHost = (path: string): boolean => /(^|\/)(haproxy\.cfg|pgbouncer\.ini|allow\.list)$/.test(path);

/** The config files of a client host. Its pooler has one certificate as a server, and another as a client. */
export function clientHostFiles({ files }: ClusterPlan): ClusterPlan["files"] {
  const entries = Object.entries(files).filter(([path]) => isForClientHost(path));
  const withOwnLogin = (text: string) => text.replaceAll(/(?<=^server_tls_(cert|key)_file = ).*/gm, paths.poolerLogin);
  return Object.fromEntries(entries.map(([path, text]) => [path, withOwnLogin(text)]));
}
