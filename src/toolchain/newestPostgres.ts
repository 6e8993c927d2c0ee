import { formerVersion, newestTried as newest } from "../core/postgres/versions.ts";
import { baseImageFor } from "../place/buildImage.ts";

/** PostgreSQL's own repository of packages: where Debian has no newer version, the image's build takes it from there. */
const packages = "https://apt.postgresql.org/pub/repos/apt/dists/trixie-pgdg/Release";

/** A network that lets nothing through often says nothing, either. In milliseconds. */
const patience = 5000;

/** The newest version whose packages can be had from here. */
export async function newestPostgres(): Promise<number> {
  if (baseImageFor(newest)) return newest;
  const answer = await fetch(packages, { method: "HEAD", signal: AbortSignal.timeout(patience) }).catch(
    () => undefined,
  );
  return answer?.ok ? newest : formerVersion;
}
