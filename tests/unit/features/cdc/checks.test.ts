import { expect, test } from "vitest";
import { examineSlots } from "../../../../src/health/checks/slots.ts";
import type { Evidence } from "../../../../src/observe/evidence.ts";
import { compareDeclarations } from "../../../../src/plan/changes/compare.ts";
import { planCluster } from "../../../../src/plan/planCluster.ts";
import { parseStackFile } from "../../../../src/plan/stackFile/fromFile.ts";
import { validateSpec } from "../../../../src/plan/stackFile/validate.ts";

const file = `config:
  postgres-cluster:mode: async
  postgres-cluster:nodes: [{ name: pg-1 }]
  postgres-cluster:databases: [{ name: shop }]
  postgres-cluster:slots: [{ name: debezium, database: shop }]`;
const plan = planCluster(validateSpec(parseStackFile("unit", file)));

function remedyOf(slot: { readonly name: string; readonly status: string; readonly active: boolean }) {
  const server = { standby: false, slots: [{ ...slot, copied: false, kept: 3.9e9, left: 0.1e9 }] };
  const evidence = { plan, servers: { "pg-1": server } } as unknown as Evidence;
  return examineSlots(evidence, plan.scopes[0]!).find(({ check, ok }) => check === "slot" && !ok)?.remedy;
}

test("the remedy for a CDC slot depends on whether it is lost, and whether its client is connected", () => {
  const slot = { name: "debezium", status: "extended", active: true };
  expect(remedyOf(slot)).toContain(
    `npm run psql -- --stack unit --superuser -- -d shop -c "select pg_catalog.pg_logical_emit_message(true, 'heartbeat', '')"`,
  );
  expect(remedyOf({ ...slot, active: false })).toMatch(/^start its CDC client soon/);
  const drop = `npm run psql -- --stack unit --superuser --node pg-1 -- -d postgres -c "select pg_drop_replication_slot('debezium')"`;
  expect(remedyOf({ ...slot, active: false, status: "lost" })).toMatch(/start over/);
  expect(remedyOf({ ...slot, active: false, status: "lost" })).toContain(
    `${drop}; npm run up -- --stack unit --allow-data-loss`,
  );
  expect(remedyOf({ name: "subscriber_pg_2", active: false, status: "lost" })).toMatch(/^`npm run up/);
});

test("a note reports that all slots are in use", () => {
  const remedies = (length: number) => {
    const slots = Array.from({ length }, (_, index) => ({ name: `own${index}`, kept: 0, left: null }));
    const evidence = { plan, servers: { "pg-1": { standby: false, slots } } } as unknown as Evidence;
    return examineSlots(evidence, plan.scopes[0]!).flatMap(({ check, remedy }) => (check === "slots" ? [remedy] : []));
  };
  expect(remedies(19)).toEqual([]);
  expect(remedies(20)).toEqual([expect.stringContaining("raise `max_replication_slots`")]);
});

test("a preview warns that a slot can't get another database or plugin", () => {
  const declared = (text: string) => {
    const spec = validateSpec(parseStackFile("unit", text));
    return { spec, plan: planCluster(spec) };
  };
  for (const edit of ["database: app", "database: shop, plugin: test_decoding"]) {
    const { list } = compareDeclarations(declared(file), declared(file.replace("database: shop", edit)));
    expect(list).toMatchObject([{ danger: expect.stringContaining("`remove: true` first") }]);
  }
});
