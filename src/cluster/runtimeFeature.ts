import type { Client } from "pg";
import type { Container } from "../docker/container.ts";
import type { ClusterPlan, ScopePlan } from "../model/clusterPlan.ts";
import type { ClusterSpec } from "../model/clusterSpec.ts";
import type { Finding } from "../model/finding.ts";
import type { Evidence } from "../observe/evidence.ts";
import type { Probe } from "../observe/probe.ts";
import type { Connections } from "../postgres/connections.ts";

/** The part of a feature that acts on a running cluster. */
export interface RuntimeFeature {
  /** 1. Gathers the feature's evidence, concurrently with all other features. */
  observe?(plan: ClusterPlan, servers: Promise<Evidence["servers"]>): Promise<Partial<Evidence>>;
  /** 2. Turns the evidence into findings. Pure. */
  examine?(evidence: Evidence): readonly Finding[];
  /** 3. An active check, which `verify` and `up` run. */
  readonly probe?: Probe<never>;
  /** 4. Brings a primary to the declared state. `status` and `verify` call it as a dry run: see `Repair`. */
  reconcile?(primary: PrimaryContext, repair: Repair): Promise<void>;
}

/**
 * Applies one repair; in a dry run (`status`, `verify`), records it as drift instead. So nothing is repaired that no check sees.
 * `fault`: what a dry run reports where a plain `up` refuses the repair.
 */
export type Repair = (description: string, work: () => Promise<unknown>, fault?: Finding) => Promise<void>;

/** The primary of one Patroni cluster, as `reconcile` sees it. */
export interface PrimaryContext {
  readonly plan: ClusterPlan;
  readonly scope: ScopePlan;
  readonly container: Container;
  /** Whether clients write to this scope. In mode logical that is the publisher; the other scopes are subscribers. */
  readonly servesClients: boolean;
  /** Runs `work` as superuser, in `database` (by default `postgres`). */
  withClient<T>(work: (client: Client) => Promise<T>, database?: string): Promise<T>;
  readonly connections: Connections;
  /** What the last finished `up` and any later ones declared. Empty before the first one has finished. */
  appliedSpecs(): Promise<readonly ClusterSpec[]>;
  /** By role. Empty in a dry run without secrets. */
  readonly passwords: Readonly<Record<string, string>>;
  /** Whether declared objects that were lost may be created again, empty. */
  readonly recreateLost: boolean;
}
