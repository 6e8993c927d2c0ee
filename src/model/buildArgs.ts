import type { ClusterSpec } from "./clusterSpec.ts";
import { defaultVersion, isBundled, versionOf } from "./postgres/versions.ts";

/** The parts of a spec that determine the cluster's image. */
export type ImageSpec = Partial<Pick<ClusterSpec, "updated" | "databases" | "postgres" | "serverCertificate">>;

/** Part of the name of an image whose servers can present a `serverCertificate`. */
export const withSni = "with_SNI";

/**
 * The Docker build arguments of the cluster's image: the PostgreSQL version, the date of the last package update, and
 * the extensions that need additional packages. Defaults are omitted.
 */
export function buildArgsOf(spec: ImageSpec) {
  const { updated, databases = [] } = spec;
  // Extensions marked for removal count too: the image is replaced first, and a server does not start if a library that
  // it preloads is missing.
  const extensions = databases.flatMap((each) => [...each.extensions, ...(each.removedExtensions ?? [])]);
  const packages = [...new Set(extensions.filter((name) => !isBundled(spec, name)).map(packageOf))].sort();
  const version = versionOf(spec);
  return {
    ...(version !== defaultVersion && { POSTGRES_VERSION: String(version) }),
    ...(updated && { UPDATED: updated }),
    ...(packages.length > 0 && { EXTENSIONS: packages.join(" ") }),
    ...(spec.serverCertificate && { SNI: withSni }),
  };
}

/** The package that provides an extension. Debian ships all PostGIS extensions in one package. */
const packageOf = (extension: string) => (/^(postgis_|address_standardizer)/.test(extension) ? "postgis" : extension);

/** Whether the image built for `spec` contains an extension's files. */
export const imageHasExtension = (spec: ImageSpec, extension: string): boolean =>
  isBundled(spec, extension) || (buildArgsOf(spec).EXTENSIONS ?? "").split(" ").includes(packageOf(extension));
