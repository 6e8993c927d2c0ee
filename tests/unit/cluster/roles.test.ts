import { expect, test } from "vitest";
import type { ExistingRole } from "../../../src/cluster/repairRoles.ts";
import { loginRole, ordinaryLogin, planRoleRepair } from "../../../src/cluster/repairRoles.ts";
import { declaredRole } from "../../../src/features/databases/roles.ts";
import type { RoleSpec } from "../../../src/model/declaredObjects.ts";
import { scramVerifier } from "../../../src/postgres/scram.ts";

const right: ExistingRole = {
  rolcanlogin: true,
  rolsuper: false,
  rolreplication: false,
  rolbypassrls: false,
  rolcreatedb: false,
  rolconnlimit: -1,
  expired: null,
  isOwner: false,
  memberships: [],
  functions: [],
  schemas: [],
  settings: [],
  rolpassword: scramVerifier("secret"),
};
const app = { name: "app", needs: ordinaryLogin, password: "secret" };

test("attributes that a user has given a role are kept, also when its password changes", () => {
  const more = { ...right, rolreplication: true, rolbypassrls: true };
  expect(planRoleRepair(app, more)).toEqual({ changed: [], statements: [] });
  const { changed, statements } = planRoleRepair({ ...app, password: "new" }, more);
  expect(changed).toEqual(["set password of app"]);
  expect(statements).toEqual([expect.stringMatching(/^alter role "app" password 'SCRAM-SHA-256\$[^ ]+'$/)]);
});

test("only the attributes that are wrong are changed", () => {
  expect(planRoleRepair(app, { ...right, rolsuper: true }).statements).toEqual(['alter role "app" nosuperuser']);
  const replicator = { name: "replicator", needs: { ...ordinaryLogin, replication: true } };
  expect(planRoleRepair(replicator, { ...right, rolcanlogin: false })).toEqual({
    changed: ["alter role replicator login replication"],
    statements: ['alter role "replicator" login replication'],
  });
});

test("a missing role is created with all required attributes", () => {
  expect(planRoleRepair({ name: "backup", needs: { ...ordinaryLogin, bypassrls: true } }, undefined)).toEqual({
    changed: ["create role backup"],
    statements: ['create role "backup"', 'alter role "backup" login bypassrls'],
  });
});

test("an owner is created with CREATEDB, which is not granted again once revoked", () => {
  const owner = { ...app, owns: true } as const;
  expect(planRoleRepair(owner, undefined).statements[1]).toBe('alter role "app" login createdb');
  expect(planRoleRepair(owner, right).statements).toEqual([]);
});

test("an expired password is made valid again", () => {
  expect(planRoleRepair(app, { ...right, expired: true }).statements).toEqual([
    `alter role "app" valid until 'infinity'`,
  ]);
});

test("revoked memberships, grants and settings are repaired, although the attributes are right", () => {
  const wanted = { ...app, groups: ["pg_monitor"], functions: ["f(text)"], schemas: ["s"], settings: ["role=none"] };
  const memberships = [{ group: "pg_monitor", inherits: false, isDeclared: false }];
  expect(planRoleRepair(wanted, { ...right, memberships }).changed).toEqual([
    "grant pg_monitor to app with inherit true",
    "grant usage on schema s to app",
    "grant execute on function f(text) to app",
    "alter role app set role=none",
  ]);
});

const memberOf = (declared: readonly string[], manual: readonly string[] = []): ExistingRole => ({
  ...right,
  memberships: [...declared, ...manual].map((group) => ({
    group,
    inherits: true,
    isDeclared: declared.includes(group),
  })),
});
const ofReader = ["pg_read_all_data", "postgres_cluster_limited", "app"];
const replicating = {
  ...memberOf([...ofReader, "postgres_cluster_replicating"]),
  rolreplication: true,
  rolbypassrls: true,
};
const grantMarkers = "grant postgres_cluster_limited, app to svc with inherit false, set false";

test.for<[string, Partial<RoleSpec>, ExistingRole, string[]]>([
  ["keeps manual grants", {}, { ...memberOf(ofReader, ["pg_write_all_data", "shop"]), rolcreatedb: true }, []],
  [
    "gets what it lacks",
    { connectionLimit: 5 },
    right,
    ["alter role svc connection limit 5", "grant pg_read_all_data to svc with inherit true, set false", grantMarkers],
  ],
  [
    "gets no privileges with `granted`",
    { access: "granted" },
    memberOf(ofReader),
    ["revoke pg_read_all_data from svc"],
  ],
  [
    "loses what an earlier entry gave it",
    {},
    memberOf([...ofReader, "pg_write_all_data", "shop"]),
    ["revoke pg_write_all_data, shop from svc"],
  ],
  [
    "regains a revoked attribute",
    { access: "replicate" },
    { ...replicating, rolreplication: false },
    ["alter role svc replication"],
  ],
  [
    "stops replicating",
    {},
    replicating,
    ["alter role svc noreplication nobypassrls", "revoke postgres_cluster_replicating from svc"],
  ],
  [
    "loses the CREATEDB that it had as an owner",
    { access: "granted" },
    { ...right, isOwner: true, rolcreatedb: true },
    ["alter role svc nocreatedb", grantMarkers],
  ],
])("a declared role %s", ([, keys, existing, changed]) => {
  const role = declaredRole({ name: "svc", access: "read", databases: ["app"], remove: false, ...keys });
  expect(planRoleRepair(role, existing).changed).toEqual(changed);
});

test("a declared role that becomes an owner keeps only its manual grants", () => {
  const existing = { ...memberOf(ofReader, ["reports"]), rolconnlimit: 5 };
  expect(planRoleRepair({ ...loginRole("svc"), owns: true }, existing).changed).toEqual([
    "alter role svc createdb connection limit -1",
    "revoke pg_read_all_data, postgres_cluster_limited, app from svc",
  ]);
});
