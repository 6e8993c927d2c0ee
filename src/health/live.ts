import type { Client } from "pg";
import type { Changes, Declared } from "../core/changes/change.ts";
import type { ClusterPlan, ScopePlan } from "../core/plan.ts";
import type { ClusterSpec } from "../core/spec.ts";
import type { Container } from "../place/container.ts";
import type { Connections } from "../place/sql.ts";
import type { ThrowAwayContainer } from "../place/throwAway.ts";
import type { Evidence } from "./evidence.ts";
import type { Finding, Proof } from "./finding.ts";

/** What of a capability works on a running cluster. */
export interface Live {
  /** 1. It looks, at the same time as all others, … */
  look?(plan: ClusterPlan, servers: Promise<Evidence["servers"]>): Promise<Partial<Evidence>>;
  /** 2. … and judges what was found. Pure. */
  examine?(evidence: Evidence): readonly Finding[];
  /** 3. What has to be tried out. */
  readonly proof?: Proof<never>;
  /** 4. Before an edit: why `up` can't go on at all, which it throws as a UserError, … */
  ready?(stack: string): Promise<void>;
  /** … and what makes the edit riskier than it has to be. */
  warn?(plan: ClusterPlan, changes: Changes): Promise<readonly string[]>;
  /** For an edit that `up` refuses: the way that there is for it; in a preview, with what that costs. */
  instead?(before: Declared, declared: Declared, isPreview: boolean): Promise<string | undefined>;
  /** Before clients write to other nodes, which got their data `since` (ms since the epoch): waits until they are as safe there. */
  depend?(plan: ClusterPlan, scope: ScopePlan, since: number, tell: (detail: string) => void): Promise<void>;
  /** A container with what these nodes have, where a node has its data, to try something on. */
  lend?(plan: ClusterPlan, scope: ScopePlan, tell: (detail: string) => void): Promise<ThrowAwayContainer>;
  /** 5. `up` brings each leader to what is declared, and `verify` says what of that would be needed: see `Mend`. */
  settle?(leader: Leader, mend: Mend): Promise<void>;
}

/**
 * Applies one repair; in a dry run (`status`, `verify`), records it as drift instead. So nothing is repaired that no check sees.
 * `fault`: what a dry run reports where a plain `up` refuses the repair.
 */
export type Mend = (what: string, work: () => Promise<unknown>, fault?: Finding) => Promise<void>;

/** Of one Patroni cluster. */
export interface Leader {
  readonly plan: ClusterPlan;
  readonly scope: ScopePlan;
  readonly container: Container;
  /** In mode logical, one is the publisher, and the others have what it publishes. */
  readonly isEntrance: boolean;
  /** As superuser, in the database `postgres` or another one. */
  ask<T>(work: (client: Client) => Promise<T>, database?: string): Promise<T>;
  readonly connections: Connections;
  /** What the last `up` declared; undefined before the first one, and after `destroy`. */
  lastApplied(): Promise<ClusterSpec | undefined>;
  /** By role; unknown to who only looks. */
  readonly passwords: Readonly<Record<string, string>>;
}
