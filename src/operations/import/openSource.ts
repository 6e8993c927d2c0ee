import { readTlsFiles } from "../../replication/clientTools.ts";
import { type Conninfo, formatUrl } from "../../replication/conninfo.ts";
import { serveDump } from "./serveDump.ts";
import type { ImportContext } from "./target.ts";
import { parseVolumeSource, serveVolume } from "./volumeServer.ts";

/** The source that `--from` names, as a running server which the client tools reach as `service=source`. */
export interface OpenSource extends AsyncDisposable {
  readonly conninfo: Conninfo;
  /** The contents of the TLS files that the URL names, by libpq parameter. */
  readonly files: Readonly<Record<string, string>>;
  /** For messages; has no password. */
  readonly name: string;
}

/** Connects to the source; for a dump or a volume, starts a temporary server first. `address`: `from` parsed, if it is a URL. */
export async function openSource(
  context: ImportContext,
  from: string,
  address: Conninfo | undefined,
): Promise<OpenSource> {
  const { tools, target, progress } = context;
  const volume = parseVolumeSource(from);
  if (volume) {
    const server = await progress.step(`Starting a temporary server on volume ${volume.volume}`, () =>
      serveVolume(tools, target, volume.volume, volume.database),
    );
    await tools.define("source", server.conninfo);
    return { ...server, files: {}, name: from };
  }
  const conninfo =
    address ?? (await progress.step(`Loading ${from} into a temporary server`, () => serveDump(context, from)));
  const files = address ? readTlsFiles(address) : {};
  await tools.define("source", conninfo, files);
  // Nothing to dispose of: a dump's temporary server ends with the client tools container.
  return { conninfo, files, name: address ? formatUrl(address) : from, [Symbol.asyncDispose]: async () => {} };
}
