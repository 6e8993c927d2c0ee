import "../util/lazyModules.mjs";

// `release STACK ID ENGINE…`: releases the cluster lock for a process that is exiting, and so cannot wait for Docker itself.

const [{ engineAt }, { releaseLeases }] = await Promise.all([import("../docker/engine.ts"), import("./leases.ts")]);
const [stack = "", id = "", ...addresses] = process.argv.slice(2);
await releaseLeases(
  addresses.map((address) => engineAt(address || undefined)),
  stack,
  id,
);
