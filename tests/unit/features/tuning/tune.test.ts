import { expect, test } from "vitest";
import { findMemoryShortage } from "../../../../src/cluster/nodes/memory.ts";
import { parametersOf } from "../../../../src/model/guarantees.ts";
import { parseNumber } from "../../../../src/model/keys/parameters.ts";
import { versions } from "../../../../src/model/postgres/versions.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";

const specOf = (config: Record<string, unknown>) =>
  validateSpec({
    stack: "test",
    config: { mode: "async", nodes: [{ name: "pg-1" }], tuning: "auto", ...config },
    secure: [],
  });

test.each([256, 513, 1024, 3000, 16_384, 2 ** 20])(
  "with %d MB, every version accepts the derived values",
  (megabytes) => {
    const tuned = specOf({ resources: { memory: `${megabytes}MB`, cpus: megabytes / 4096 } });
    const { parameters } = tuned;
    for (const postgres of versions)
      expect(specOf({ tuning: "none", postgres, parameters }).parameters).toEqual(parameters);
    expect(findMemoryShortage({ nodes: [], parameters: {} }, tuned)).toBeUndefined();
  },
);

test.each([6, 16, 64, 512])(
  "with %d GB, all that may be allocated at once leaves a sixth of the memory",
  (gigabytes) => {
    const { parameters, nodes } = specOf({ resources: { memory: `${gigabytes}GB` } });
    const bytes = (name: string) => parseNumber(parameters[name]!, "B")!;
    const { memory, shmSize } = nodes[0]!.resources;
    const maintenance = bytes("maintenance_work_mem") + 3 * bytes("autovacuum_work_mem");
    expect(bytes("shared_buffers") + 100 * 4 * bytes("work_mem") + shmSize + maintenance).toBeLessThanOrEqual(
      (memory * 5) / 6,
    );
  },
);

test("declared values win, also on a node with other resources", () => {
  const spec = specOf({
    resources: { shmSize: "300MB" },
    parameters: { shared_buffers: "200MB", shared_preload_libraries: "auto_explain" },
    nodes: [{ name: "big", resources: { memory: "32GB" }, parameters: { max_wal_size: "3GB" } }],
  });
  expect(parametersOf(planCluster(spec), "big")).toMatchObject({
    shared_buffers: "200MB",
    max_wal_size: "3GB",
    effective_cache_size: "24GB",
    maintenance_work_mem: "150MB",
    shared_preload_libraries: "auto_explain,pg_stat_statements",
  });
});
