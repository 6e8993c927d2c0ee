import { expect, test } from "vitest";
import { selectCluster } from "../../../src/pulumi/stateCopy.ts";

test("the copy on the hosts has none of the program's other resources, and no values of the cluster's ancestors", () => {
  const inputs = { host: "a secret" };
  const state = [
    { urn: "stack", inputs },
    { urn: "cloud", inputs },
    { urn: "docker" },
    { urn: "server", parent: "stack", provider: "cloud::1", inputs },
    { urn: "cluster", parent: "stack" },
    { urn: "node", parent: "cluster", provider: "docker::2", dependencies: ["server"] },
  ].map((each) => ({ ...each, type: "any" }));
  const copy = selectCluster(state, "cluster");
  expect(copy.map(({ urn }) => urn)).toEqual(["stack", "docker", "cluster", "node"]);
  expect(JSON.stringify(copy)).not.toMatch(/a secret|server/);
});
