import { upRepairsText } from "../util/commandLine.ts";

/** The result of one health check, on one node or on the whole cluster. Made by `pass`, `note`, `fail` or `unknown`. */
export interface Finding {
  /** The check's id. It appears in `--json` and must stay stable. */
  readonly check: string;
  readonly node?: string;
  /** True only if `result` is `good`. */
  readonly ok: boolean;
  /** `unknown`: the check could not get its evidence. */
  readonly result: "good" | "bad" | "unknown";
  /** What was observed, with the figures. */
  readonly detail: string;
  /** What the operator should do. Set on every failure, and on a note. */
  readonly remedy?: string;
  /** Set if a plain `up` repairs the fault. Preflight then has Pulumi run the post-deploy hook, even if nothing was edited. */
  readonly repairedByUp?: true;
  /** Distinguishes kinds of fault within one check, where other code depends on the kind. */
  readonly code?: "stalled";
  /** What does not work because of this fault. */
  readonly breaks?: readonly Dependency[];
  /** What has to work for this check to pass. Another fault that breaks one of these explains this one. */
  readonly needs?: readonly Dependency[];
  /** Set by `diagnose` on a consequence: its root cause. */
  readonly causedBy?: Pick<Finding, "check" | "node">;
}

/** A part of the cluster on which checks depend. `writes`: clients' commits succeed on a primary. */
export type Dependency = "writes" | "etcd" | `container ${string}`;

/** What an operator should do about a finding: plain text, or the result of `upRepairs`. */
export type Remedy = string | Required<Pick<Finding, "remedy" | "repairedByUp">>;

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

export const fail = (check: string, detail: string, remedy: Remedy, node?: string): Finding => ({
  ...note(check, detail, remedy, node),
  ok: false,
  result: "bad",
});

/** A check that could not get its evidence. The remedy says how to get it, and must not destroy data. */
export const unknown = (check: string, detail: string, remedy: Remedy, node?: string): Finding => ({
  ...fail(check, detail, remedy, node),
  result: "unknown",
});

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
