import type { Container } from "../docker/container.ts";
import { type LogEntry, parseServerLog } from "../postgres/serverLog.ts";

/** An error of an apply worker or a table synchronization worker, parsed from the subscriber's log. */
export interface WorkerError {
  readonly message: string;
  /** `Key (id)=(1) already exists.` */
  readonly detail?: string;
  /** Unquoted, as in the log: `schema.table`, or only `table` in an error of COPY. */
  readonly table?: string;
  /** The table of a failed `attach partition`, as written in the statement. Set only if the name is schema-qualified. */
  readonly attachedPartition?: string;
}

/** A sentence with the most recent error of a logical replication worker; empty if the log has none. */
export async function describeLastWorkerError(container: Container): Promise<string> {
  const error = parseWorkerErrors(await container.logTail(200)).at(-1);
  return error ? `Last replication error: ${describeWorkerError(error)}` : "";
}

export const describeWorkerError = ({ message, detail }: WorkerError): string =>
  [message, detail].filter(Boolean).join(": ");

/** Extracts the errors of logical replication workers from a server log, oldest first. */
export function parseWorkerErrors(log: string): WorkerError[] {
  const entries = parseServerLog(log).filter(isFromWorker);
  return entries.map(({ severity, message, hint, detail, context = "" }) => {
    if (severity === "WARNING") return { message, ...(hint && { detail: hint }) };
    const table =
      /for replication target relation "([^"]+)"/.exec(context)?.[1] ??
      /target relation "([^"]+)"/.exec(message)?.[1] ??
      /copy for table "([^"]+)"/.exec(message)?.[1] ??
      /^COPY (.+?), line \d+/m.exec(context)?.[1];
    const attachedPartition = /\battach\s+partition\s+((?:"[^"]+"|\w+)\.(?:"[^"]+"|\w+))\s/i.exec(context)?.[1];
    return {
      message: message.split("\n")[0]!,
      ...(detail && { detail }),
      ...(table && { table }),
      ...(attachedPartition && { attachedPartition }),
    };
  });
}

/** A worker that cannot start logs no error, only this warning. */
export const outOfWorkerSlots = /^out of (background|logical replication) worker slots/;

/** The subscriber has no way to look up the row of a replicated update or delete. */
export const rowLookupFailed =
  /^could not identify an equality operator|^publisher did not send replica identity column|has neither REPLICA IDENTITY index nor PRIMARY KEY/;

/** Whether a log entry comes from a replication worker. The errors of client sessions have a STATEMENT field; those of workers do not. */
function isFromWorker({ isFromClient, severity, message, context = "", statement }: LogEntry): boolean {
  if (isFromClient) return false;
  if (severity === "WARNING") return outOfWorkerSlots.test(message);
  if (severity !== "ERROR" || statement !== undefined) return false;
  return (
    context.includes("processing remote data for replication origin") ||
    /^COPY .*, line \d+/m.test(context) ||
    /^logical replication target relation |^could not (receive data from WAL stream|start WAL streaming|start initial contents copy|fetch table|connect to the publisher|create replication slot)|^subscription ".*" could not /.test(
      message,
    )
  );
}
