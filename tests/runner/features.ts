import { globSync } from "node:fs";

const src = (...patterns: readonly string[]) => patterns.map((pattern) => `src/${pattern}`);

/** Code that decides which node is the primary. */
const elections = src("cluster/nodes/**", "postgres/patroni.ts", "image/{node,arbiter,patroni_patches,postgres}/**");
const backups = src("features/backups/**", "image/{backup,repository,jobs}/**");
const connections = src(
  "cluster/proxy/**",
  "cluster/config/haproxy.ts",
  "features/{pooler,allowList,directPorts,maxLag}/**",
  "image/{proxy,pooler}/**",
);
const deployment = [
  "components/**",
  ...src("{apply,reconcile}/**", "operations/up/**", "operations/destroy.ts", "cli/preview.ts", "cluster/guard.ts"),
];
const dockerPlugin = "tools/offline-pulumi/plugins/docker*";

/** The folders of tests/e2e, each with the source that its tests are about. */
export const features: Readonly<Record<string, readonly string[]>> = {
  backups,
  connections: [...connections, ...src("docker/terminal.ts", "cli/{psql,psqlArguments,url,logs}.ts")],
  copies: [
    ...src("features/copies/**", "operations/copy/**", "cli/**/copy.ts", "features/backups/temporaryCopy.ts"),
    ".github/workflows/{copies,migration}.yml",
    "docs/how-to/copies.md",
  ],
  crashes: [...elections, ...src("image/{common,jobs}/**", "operations/restore/swapData.ts")],
  databases: src("features/{databases,cdc}/**", "cluster/{roles,repairRoles,scram,lostObjects}.ts"),
  docker: [
    dockerPlugin,
    ...src("docker/{buildImage,distributeImage,images,network,ports,engine,ssh,supportedEngine,dockerConfig}.ts"),
  ],
  edits: [...deployment, ...src("plan/changes/**", "plan/container*.ts", "operations/update.ts")],
  failover: [...elections, ...src("operations/drill/**", "operations/{switchover,failover}.ts")],
  health: src("{health,observe,runtime}/**", "cli/status.ts", "cluster/nodes/reclone.ts"),
  hosts: [...elections, ...src("model/addresses.ts", "docker/{engine,ssh}.ts", "pulumi/unreachableHosts.ts")],
  image: src("image/**"),
  import: src("operations/import/**", "replication/**", "cli/import.ts"),
  install: [
    ...src("toolchain/**", "cli/init.ts"),
    "package*.json",
    "examples/**",
    "README.md",
    "docs/{tutorial,production}.md",
  ],
  lock: ["components/lock.ts", ...src("lock/**", "pulumi/{locks,recover}.ts", "apply/checkLock.ts")],
  logical: src("features/logical/**", "replication/**"),
  maintenance: [
    ...src(
      "features/{clientHosts,drain,logging,backups}/**",
      "operations/{adopt,drain,hostLoss,up}/**",
      "docker/hostRecord.ts",
      "plan/untrustedSpec.ts",
      "pulumi/stateCopy.ts",
      "image/arbiter/**",
    ),
    "components/{credentials,stateCopy}.ts",
    "docs/how-to/{host-maintenance,migrate-away}.md",
  ],
  monitoring: [
    "monitoring/**",
    ...src("features/{monitoring,notify}/**", "observe/alerts.ts", "image/{postgres,notify}/**"),
    ...src("health/page/**", "cli/open.ts", "operations/drill/report*.ts"),
  ],
  nemesis: [...elections, ...connections],
  nodes: src("cluster/nodes/**", "image/node/**"),
  patroni: src("image/{patroni_patches,postgres,common}/**", "image/node/node.py", "image/Dockerfile"),
  pulumi: [
    ...deployment,
    "tools/offline-pulumi/**",
    "src/pulumi/**",
    "src/operations/{hostLoss,machines}/**",
    "examples/hetzner/**",
  ],
  restore: [...backups, "src/operations/restore/**", "docs/how-to/{restore,worst-day}.md"],
  security: [
    "components/credentials.ts",
    "tools/offline-pulumi/plugins/tls.ts",
    ...src("cluster/pki/**", "features/serverCertificate/**", "image/server_certificate/**", "operations/rotate.ts"),
  ],
  sites: [...elections, ...src("features/sites/**", "model/sites.ts"), "docs/how-to/disaster-recovery.md"],
  size: [...backups, ...src("image/node/**", "replication/**", "postgres/recoveryWatch.ts")],
  slots: src("features/cdc/**", "image/*/slot_*.py"),
  takeover: ["src/compat/**", "components/**"],
  tuning: src("features/tuning/**", "health/top/**", "health/page/**", "cli/{top,open}.ts"),
  upgrade: src(
    "{features,operations}/upgrade/**",
    "replication/**",
    "model/postgres/**",
    "image/Dockerfile",
    "cli/upgrade.ts",
  ),
};

/** All files whose tests need Docker, relative to the checkout. */
export const containerTests = (): string[] => globSync("tests/{smoke,e2e}/**/*.test.ts").toSorted();
