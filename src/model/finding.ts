import { upRepairsText } from "../util/commandLine.ts";

/** The result of one health check, on one node or on the whole cluster. Made by `pass`, `note`, `fail` or `unknown`. */
export type Finding = FindingDetails & Outcome;

/**
 * Only `good` is ok. `unknown`: the check could not get its evidence. `remedy` is what the operator should do; a good
 * result with a remedy is a note.
 */
type Outcome =
  | { readonly ok: true; readonly result: "good"; readonly remedy?: string }
  | { readonly ok: false; readonly result: "bad" | "unknown"; readonly remedy: string };

interface FindingDetails {
  /** The check's id. It appears in `--json` and must stay stable. */
  readonly check: string;
  readonly node?: string;
  /** What was observed, with the figures. */
  readonly detail: string;
  /** On a consequence: what to do if the remedy of its root cause is not possible, as a sentence. */
  readonly fallback?: string;
  /** Set if a plain `up` repairs the fault. Preflight then has Pulumi run the post-deploy hook, even if nothing was edited. */
  readonly repairedByUp?: true;
  /** Distinguishes kinds of fault within one check, where other code depends on the kind. */
  readonly code?: "stalled" | "gap" | "dropped" | "vanished" | "not begun";
  /** What does not work because of this fault. */
  readonly breaks?: readonly Dependency[];
  /** What has to work for this check to pass. Another fault that breaks one of these explains this one. */
  readonly needs?: readonly Dependency[];
  /** Set by `diagnose` on a consequence: its root cause. */
  readonly causedBy?: { readonly check: string; readonly node?: string };
}

/** Something on which checks depend. */
export type Dependency =
  | "writes" // there is a primary that clients can use
  | "commits" // the primary has the synchronous standbys that it waits for
  | "logins" // at least one proxy accepts clients
  | "etcd"
  | "databases" // the declared databases and roles exist, and are open
  | "locks" // no lock queue
  | "repository"
  | "second repository"
  | "archive"
  | `container ${string}` // runs and responds
  | `network ${string}` // the container has the connectivity, addresses and certificates to reach the others
  | `replication ${string}` // the standby streams
  | `disk ${string}`; // the container's disk has room

/** What has to work to reach a container. */
export const reaching = (name: string): Dependency[] => [`container ${name}`, `network ${name}`];

/** What has to work for a standby to receive WAL. */
export const streamingTo = (node: string): Dependency[] => [...reaching(node), `replication ${node}`];

/** What an operator should do about a finding: plain text, or the result of `upRepairs`. */
export type Remedy = string | { readonly remedy: string; readonly repairedByUp: true };

/** The remedy for a fault that a plain `up` repairs. `more` is appended to the text. */
export const upRepairs = (plan: { readonly stack: string }, more = ""): Remedy => ({
  remedy: upRepairsText(plan) + more,
  repairedByUp: true,
});

export const remedyText = (remedy: Remedy): string => (typeof remedy === "string" ? remedy : remedy.remedy);

export const pass = (check: string, detail: string, node?: string): Finding => ({
  check,
  ...(node !== undefined && { node }),
  ok: true,
  result: "good",
  detail,
});

const notOk =
  (result: "bad" | "unknown") =>
  (check: string, detail: string, remedy: Remedy, node?: string): Finding => ({
    ...note(check, detail, remedy, node),
    ok: false,
    result,
    remedy: remedyText(remedy),
  });

export const fail = notOk("bad");

/** A check that could not get its evidence. The remedy says how to get it, and must not destroy data. */
export const unknown = notOk("unknown");

/** A finding that is not a failure, but needs a decision from the operator. */
export const note = (check: string, detail: string, remedy: Remedy, node?: string): Finding => ({
  ...pass(check, detail, node),
  ...(typeof remedy === "string" ? { remedy } : remedy),
});

export const breaking = (finding: Finding, ...breaks: readonly Dependency[]): Finding => ({
  ...finding,
  breaks: [...(finding.breaks ?? []), ...breaks],
});

export const needing = (finding: Finding, ...needs: readonly Dependency[]): Finding => ({
  ...finding,
  needs: [...(finding.needs ?? []), ...needs],
});

/** A finding in one line, without the log lines that it quotes. */
export const headlineOf = ({ node, detail }: Finding): string => `${node ? `${node}: ` : ""}${detail.split("\n")[0]}`;
