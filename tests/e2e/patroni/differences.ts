/** A scenario of Patroni that does not pass as it is written. Without `setup` or `step`, it is not run. */
export interface Difference {
  readonly feature: string;
  readonly scenario: string;
  readonly reason: string;
  /** Steps that run before the scenario. */
  readonly setup?: readonly string[];
  /** The step that must fail. */
  readonly step?: string;
  /** The step that must pass in its place, after which the scenario continues. Without one, the feature ends here. */
  readonly instead?: string;
  /** Whether this also holds for the unpatched Patroni. */
  readonly unpatched?: true;
}

const namedStandbys = "`synchronous_standbys` writes the declared nodes for `*`, which would match CDC clients too";
const noCascading = "with `standby_site`, every node streams from the primary, so that it can copy the logical slots";
const ownPriority = "`slot_priority` overwrites the tag `failover_priority`, which a stack cannot set";

export const differences: readonly Difference[] = [
  {
    feature: "dcs_failsafe_mode",
    scenario: "check leader and replica are functioning while DCS is down",
    reason:
      "a promotion disconnects clients, and the first step may reuse a session from when postgres-0 was a standby",
    // Unlike the first step, this one reconnects.
    setup: ["postgres-0 role is the primary after 10 seconds"],
  },
  {
    feature: "quorum_commit",
    scenario: "check enable quorum commit and that the only leader promotes after restart",
    reason: namedStandbys,
    step: "synchronous_standby_names on postgres-0 is set to 'ANY 1 (*)' after 10 seconds",
    // When strict mode is switched on, Patroni writes a bare `*`, which the step accepts for `ANY 1 (*)`.
    instead: `synchronous_standby_names on postgres-0 is set to '"any node","postgres-0"' after 10 seconds`,
  },
  {
    feature: "quorum_commit",
    scenario: "check failover with one quorum standby",
    reason: namedStandbys,
    step: "synchronous_standby_names on postgres-1 is set to 'ANY 1 (*)' after 10 seconds",
    instead: `synchronous_standby_names on postgres-1 is set to 'ANY 1 ("any node","postgres-0","postgres-1")' after 10 seconds`,
  },
  {
    feature: "standby_cluster",
    scenario: "check replication of a single table in a standby cluster",
    reason: noCascading,
    // A real primary has a slot for each declared node of the standby site.
    setup: [
      'I issue a PATCH request to http://127.0.0.1:8008/config with {"slots": {"postgres_1": {"type": "physical"}, "postgres_2": {"type": "physical"}}}',
      "postgres-0 has a physical replication slot named postgres_2 after 10 seconds",
    ],
    step: "postgres-2 is replicating from postgres-1 after 10 seconds",
    instead: "postgres-2 is replicating from postgres-0 after 10 seconds",
  },
  {
    feature: "standby_cluster",
    scenario: "check switchover",
    reason: noCascading,
    step: "postgres-1 is replicating from postgres-2 after 32 seconds",
    instead: "postgres-1 is replicating from postgres-0 after 32 seconds",
  },
  {
    feature: "priority_failover",
    scenario: "check failover priority 0 prevents leaderships",
    reason: ownPriority,
    step: 'there is one of ["following a different leader because I am not allowed to promote"] INFO in the postgres-1 patroni log after 5 seconds',
  },
  ...["check higher failover priority is respected", "check conflicting configuration handling"].map((scenario) => ({
    feature: "priority_failover",
    scenario,
    reason: `${ownPriority}; a second run of the feature leaves the tag alone`,
  })),
  ...[
    "check that worker cluster is registered in the coordinator",
    "coordinator failover updates pg_dist_node",
    "worker switchover doesn't break client queries on the coordinator",
    "worker primary restart doesn't break client queries on the coordinator",
    "check that in-flight transaction is rolled back after timeout when other workers need to change pg_dist_node",
  ].map((scenario) => ({ feature: "citus", scenario, reason: "the image has no Citus", unpatched: true as const })),
];
