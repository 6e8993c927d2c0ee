import { expect, test } from "vitest";
import { examineDeployments } from "../../../src/health/checks/deployment.ts";
import { parseDeployment } from "../../../src/observe/deployment.ts";
import { planCluster } from "../../../src/plan/planCluster.ts";
import { validateSpec } from "../../../src/plan/stackFile/validate.ts";

const hosts = ["a", "b", "c"].map((name, index) => ({ name, address: `10.0.0.1${index}`, docker: `ssh://${name}` }));
const config = { mode: "async", hosts, nodes: [{ name: "pg-1", host: "a" }], pooling: { port: 5444 } };
const plan = planCluster(validateSpec({ stack: "unit", config, secure: [] }));

const current = { at: 60, certificate: "1", bootstrap: "1", port: 5440, found: "", image: "new" };

/** What a host reports. */
const deployed = ({ at, certificate, bootstrap, port, found, image }: typeof current) =>
  parseDeployment(`written ${at}
# image ${image}
${certificate.repeat(64)}  tls/node.pem
${bootstrap.repeat(64)}  pg-1/bootstrap.yml
record ${at} ${JSON.stringify({ SPEC_port: `${port}`, FOUND: found })}`);

test.for<[Partial<typeof current>, string | undefined]>([
  [{ bootstrap: "2", found: "a fault" }, undefined],
  [{ certificate: "2" }, "host a has an older configuration than the `up` of 1970-01-01 00:01:00 UTC: tls/node.pem"],
  [{ image: "old" }, "these containers do not run the image of the `up` of 1970-01-01 00:01:00 UTC: proxy-a"],
  [{ port: 5450 }, "host a has an older configuration: the last `up` did not reach that host"],
])("a host that differs by %j from one that `up` reached later: %s", ([change, fault]) => {
  const earlier = { ...current, at: 0, ...change };
  const container = { state: "running", image: earlier.image };
  const findings = examineDeployments({
    plan,
    containers: { "proxy-a": container, "pool-a": container },
    deployments: { "arbiter-a": deployed(earlier), "arbiter-b": deployed(current), "arbiter-c": { noAnswer: "down" } },
  });
  expect(findings).toMatchObject(fault ? [{ detail: fault, node: "arbiter-a", repairedByUp: true }] : []);
});

test("the first `up` of a rolling update passes, although the proxy still has the old image", () => {
  const containers = { "proxy-a": { state: "running", image: "old" } };
  const evidence = { plan, containers, deployments: { "arbiter-a": deployed(current) } };
  expect(examineDeployments({ ...evidence, isForUp: true })).toEqual([]);
  expect(examineDeployments(evidence)).toHaveLength(1);
});
