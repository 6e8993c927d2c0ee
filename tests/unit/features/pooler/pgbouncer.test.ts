import fc from "fast-check";
import { expect, test } from "vitest";
import { compareDeclarations } from "../../../../src/plan/changes/compare.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";

const declare = (config: Readonly<Record<string, unknown>>) => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2" }];
  const spec = validateSpec({ stack: "shop", config: { mode: "async", nodes, ...config }, secure: [] });
  return { spec, plan: planCluster(spec) };
};
const pooling = { port: 6000 };

test("the pooler's files hold no secret, and its connections are encrypted on both sides", () => {
  const text = declare({ pooling }).plan.files["pool/pgbouncer.ini"]!;
  expect(text).not.toMatch(/auth_file|password/);
  expect(text).toMatch(/^client_tls_sslmode = require$/m);
  expect(text).toMatch(/^server_tls_sslmode = verify-full$/m);
  expect(text).toMatch(/^default_pool_size = 20$/m);
});

const hostNames = ["a", "b", "c", "d", "e"];
const stacks = fc.record({
  hosts: fc.constantFrom(0, 3, 5),
  databases: fc.uniqueArray(fc.constantFrom("crm", "wiki", "shop", "tickets", "billing"), { maxLength: 5 }),
  limit: fc.option(fc.integer({ min: 1, max: 200 }), { nil: undefined }),
  size: fc.option(fc.integer({ min: 1, max: 10_000 }), { nil: undefined }),
  maxConnections: fc.option(fc.integer({ min: 25, max: 2000 }), { nil: undefined }),
  reserved: fc.integer({ min: 0, max: 2 }),
});

test("whatever is declared, the poolers of all hosts leave connections for direct clients, and roles keep their limits", () => {
  fc.assert(
    fc.property(stacks, ({ hosts, databases, limit, size, maxConnections = 100, reserved }) => {
      const names = hostNames.slice(0, hosts);
      const { plan } = declare({
        ...(hosts && {
          hosts: names.map((name, index) => ({ name, address: `10.0.0.${index + 1}`, docker: `ssh://${name}` })),
        }),
        nodes: [{ name: "pg-1", ...(hosts && { host: "a" }) }],
        databases: databases.map((name) => ({ name })),
        roles: [{ name: "analyst", ...(limit && { connectionLimit: limit }) }],
        parameters: { max_connections: maxConnections, reserved_connections: reserved },
        pooling: { port: 6000, ...(size && { size }) },
      });
      const number = (file: string, pattern: RegExp) => Number(pattern.exec(plan.files[`pool/${file}`]!)![1]);
      const pools = plan.containers.filter(({ role }) => role === "pool").length;
      const clientConnections = number("haproxy.cfg", /pool\.lua (\d+)$/m);
      const authConnections = number("pgbouncer.ini", /^postgres_cluster_pool = pool_size=(\d+)$/m);
      expect(pools * (clientConnections + authConnections)).toBeLessThanOrEqual(maxConnections - 3 - reserved - 7);
      expect(number("pgbouncer.ini", /^default_pool_size = (\d+)$/m)).toBeLessThanOrEqual(clientConnections);
      const roleLimit = number("pgbouncer.ini", /^analyst = max_user_connections=(\d+)$/m);
      if (limit === undefined) expect(roleLimit).toBe(0);
      else expect(pools * roleLimit).toBeLessThanOrEqual(Math.max(limit, pools));
    }),
    { seed: 1, numRuns: 40 },
  );
});

test("a size beyond the available connections is capped, with a note", () => {
  const notes: string[] = [];
  const config = { mode: "async", nodes: [{ name: "pg-1" }], pooling: { port: 6000, size: 90 } };
  const spec = validateSpec({ stack: "shop", config, secure: [] }, (note) => notes.push(note));
  expect(planCluster(spec).files["pool/pgbouncer.ini"]).toMatch(/^default_pool_size = 70$/m);
  expect(notes).toEqual([
    expect.stringMatching(/pooling.size is 90, but the pooler may only use 70 of the server's connections/),
  ]);
  validateSpec({ stack: "shop", config: { ...config, pooling: { port: 6000, size: 50 } }, secure: [] }, (note) =>
    expect.unreachable(note),
  );
});

test("in mode logical, the pooler routes only to the publisher and its standbys", () => {
  const nodes = [{ name: "pg-1" }, { name: "pg-2", port: 6002 }, { name: "pg-3", follows: "pg-1" }];
  const { plan } = declare({ mode: "logical", publisher: "pg-1", nodes, pooling });
  const servers = [...plan.files["pool/haproxy.cfg"]!.matchAll(/^ {2}server (\S+)/gm)].map(([, name]) => name);
  expect(servers).toEqual(["pg-1", "pg-3", "new-worker"]);
});

test("without `pooling`, the plan has no trace of the pooler", () => {
  const { plan } = declare({});
  expect(plan.containers.map(({ name }) => name)).not.toContain("pool");
  expect(JSON.stringify(plan)).not.toMatch(/pgbouncer|\bpool|_pool/);
});

test.each([
  [{ pooling: { size: 5 } }, /pooling.port\s+is missing/],
  [{ pooling: { port: 5440 } }, /pooling.port = 5440\s+is taken by `port`/],
  [{ pooling, nodes: [{ name: "pool" }] }, /nodes\[0\]\.name = "pool"\s+is the name of another container/],
])("%j is refused", (config, fault) => {
  expect(() => declare(config)).toThrow(fault);
});

test.each([
  [{}, { pooling }, ["inPlace"]],
  [{ pooling }, { pooling: { port: 6001 } }, ["pool"]],
  [{ pooling }, { pooling: { port: 6000, size: 5 } }, ["reload"]],
  [{ pooling }, { pooling, publishAddress: "0.0.0.0" }, ["proxy", "pool"]],
  [{ pooling }, {}, ["pool"]],
])("from %j to %j costs %j", (before, after, costs) => {
  expect(compareDeclarations(declare(before), declare(after)).list.map(({ cost }) => cost)).toEqual(costs);
});
