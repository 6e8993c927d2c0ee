import { globSync } from "node:fs";

const image = (...names: readonly string[]) => names.map((name) => `src/image/${name}`);
const commands = (...names: readonly string[]) => names.map((name) => `src/commands/${name}.ts`);

/** Code that runs in every node, and decides who is the primary. */
const patroni = [
  "src/nodes/**",
  ...image(
    "node.py",
    "arbiter.py",
    "patroni_changes.py",
    "replacing.py",
    "succession*.py",
    "upstream.py",
    "leader_keys.py",
    "roll_call.py",
    "any_node.py",
    "departures.py",
    "etcd_gateway.py",
    "steady.py",
    "promotion.py",
    "role.py",
    "rewind.py",
    "standstill.py",
    "draining.py",
    "recovery_conflicts.py",
  ),
];
const backups = [
  "src/backups/**",
  ...image(
    "backup.py",
    "repository.py",
    "archived_wal.py",
    "wal.py",
    "handover.py",
    "owner.py",
    "proof.py",
    "replay.py",
    "schedule.py",
    "attempts.py",
    "tablespaces.py",
  ),
];
const connections = [
  "src/entrance/**",
  "src/pooling/**",
  ...image("*.lua", "pool.py", "reconnect.py", "role.py", "draining.py"),
];
const declaration = ["components/**", "src/apply/**", ...commands("up", "preview", "pulumi", "destroy")];

/** The folders of tests/e2e, each with the source that its tests are about. */
export const features: Readonly<Record<string, readonly string[]>> = {
  backups,
  connections: [...connections, "src/place/terminal.ts", ...commands("psql", "url", "logs")],
  databases: ["src/databases/**", "src/slots/**"],
  docker: [
    "src/plugins/docker*",
    "src/place/{buildImage,images,network,engineAt,supportedEngine,dockerConfig}.ts",
    "src/apply/provideImage.ts",
  ],
  edits: [...declaration, "src/core/changes/**", ...commands("update")],
  failover: [...patroni, "src/drill/**", ...commands("leader")],
  health: ["src/health/**", ...commands("status")],
  hosts: [...patroni, "src/core/addresses.ts", "src/place/engineAt.ts"],
  image: image("**"),
  import: ["src/importing/**", "src/follow/**", ...commands("import")],
  install: [
    "src/toolchain/**",
    "package*.json",
    "examples/**",
    "README.md",
    "docs/tutorial.md",
    ...commands("init", "scaffold"),
  ],
  logical: ["src/logical/**", "src/follow/**", ...image("seed.py")],
  monitoring: [
    "src/monitoring/**",
    "src/notify/**",
    "src/health/alerts.ts",
    "monitoring/**",
    ...image("*measures.py", "metrics.py", "lock_queues.py", "horizons.py", "notify.py", "webhook.py", "faults.py"),
  ],
  nemesis: [...patroni, ...connections],
  nodes: [
    "src/nodes/**",
    ...image("clone.py", "standstill.py", "tablespaces.py", "room.py", "memory-bound", "temporary.py"),
  ],
  pulumi: [...declaration, "src/plugins/**", "src/toolchain/{stack,state,sameEngine}.ts"],
  restore: [...backups, ...image("restore.py"), "docs/restoring.md"],
  security: ["src/entrance/credentials.ts", "src/plugins/tls.ts", ...image("certificate.py"), "src/entrance/rotate.ts"],
  slots: ["src/slots/**", ...image("slot_*.py")],
  takeover: ["src/former/**", "components/**"],
  upgrade: [
    "src/upgrade/**",
    "src/importing/**",
    "src/follow/**",
    "src/core/postgres/**",
    ...image("Dockerfile"),
    ...commands("upgrade"),
  ],
};

/** All files whose tests need Docker, relative to the checkout. */
export const containerTests = (): string[] => globSync("tests/{smoke,e2e}/**/*.test.ts").toSorted();
