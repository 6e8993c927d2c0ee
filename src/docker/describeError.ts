import { shellQuote } from "../util/commandLine.ts";
import { projectDir } from "../util/project.ts";
import { UserError } from "../util/userError.ts";

/**
 * The text that a user sees for an error: the message of a UserError, or that of PostgreSQL or Docker, which can reject
 * any request. Anything else is a bug and keeps its stack trace.
 */
export function describeError(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(describeError).join("\n");
  if (error instanceof UserError) return error.message;
  // Matched by name, so that this module does not have to load the `pg` driver.
  if ((error as Error).name === "ServerUnavailable") return (error as Error).message;
  const { message, stack, severity, detail, hint, statusCode, json, address, code, path } = error as Error & {
    /** Set by `pg`. */
    severity?: string;
    detail?: string;
    hint?: string;
    /** Set by `dockerode`. */
    statusCode?: number;
    json?: { message?: string };
    /** Set by a failed socket connection. */
    address?: string;
    /** Set by a failed file operation. */
    code?: string;
    path?: string;
  };
  if (severity !== undefined) {
    return [`PostgreSQL says: ${message}`, detail && `  Detail: ${detail}`, hint && `  Hint: ${hint}`]
      .filter(Boolean)
      .join("\n");
  }
  // These errors of `pg` have no code.
  if (/^(Connection terminated|Client has encountered a connection error)/.test(message))
    return "The connection to a PostgreSQL server was lost. Run `status` to check the cluster.";
  if (address?.endsWith("docker.sock")) return `The Docker Engine does not answer: ${message}`;
  if ((code === "EACCES" || code === "EPERM") && path?.startsWith(`${projectDir}/`))
    return `${message}\nIf an earlier run with sudo created this file, take ownership again: sudo chown -R "$(id -u):$(id -g)" ${shellQuote(projectDir)}`;
  return statusCode === undefined ? (stack ?? String(error)) : `Docker says: ${json?.message ?? message}`;
}
