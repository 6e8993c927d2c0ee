/** The drill scenarios, as `--help` describes them. They are implemented in scenarios.ts. */
export const scenarioSummaries = {
  kill: "the primary's container is killed, as in a crash",
  stop: "the primary's container is stopped (docker stop)",
  restart: "the primary's container is restarted (docker restart)",
  postmaster: "the primary's postmaster gets kill -9; its container keeps running",
  pause: "the primary is frozen (docker pause) until another node is promoted",
  network: "network partition: the primary is disconnected until another node is promoted",
  host: "host failure: all containers of the cluster on the primary's host are killed at once",
  cable: "network partition: the primary's host is isolated, but clients still reach it",
  switchover: "no fault: a planned switchover to another node",
  site: "no fault: a switchover to the other site and back, twice",
  upgrade: "no fault: a cutover to the next major version of PostgreSQL, and a rollback",
  arbiter: "etcd and the sentinel are killed for longer than the lease of the leader key",
  proxy: "HAProxy is killed inside its container, so that Docker restarts it",
  "full-house": "max_connections is exhausted, which must not cause a failover",
  "replica-loss": "a standby is killed",
  "kill-lagging": "the primary is killed while all standbys are disconnected: in mode async, this loses rows",
} as const;

export type ScenarioName = keyof typeof scenarioSummaries;
export const scenarioNames = Object.keys(scenarioSummaries) as ScenarioName[];
