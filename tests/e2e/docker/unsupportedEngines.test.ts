import { expect, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { MockEngine } from "../../support/mockEngine.ts";
import { podman, snap } from "../../support/unsupportedEngines.ts";

test.each([
  ["Podman", "the Engine in use", podman],
  ["Docker's snap", "one of `hosts`", snap],
])("%s as %s is refused by `up` and by `pulumi up`, before anything is created", async (name, where, answers) => {
  const none = [200, []] as const;
  const empty = { "GET /containers/json": none, "GET /networks": none, "GET /volumes": { Volumes: [] } };
  await using refused = await MockEngine.start({ ...empty, ...answers });
  await using first = await MockEngine.start({ ...empty, "GET /info": { ID: "A" } });
  await using last = await MockEngine.start({ ...empty, "GET /info": { ID: "C" } });
  const engines = [first, refused, last];
  const hosts = engines.map(({ host }, at) => ({ name: `h${at}`, address: `10.0.0.${at + 1}`, docker: host }));
  const isInUse = where === "the Engine in use";
  await using cluster = await TestCluster.create({
    mode: "async",
    ...(!isInUse && { hosts, nodes: hosts.map(({ name: host }, at) => ({ name: `pg-${at}`, host })) }),
  });
  if (isInUse) cluster.before = ["env", `DOCKER_HOST=${refused.host}`];
  const refusal = new RegExp(`${isInUse ? "in use" : "of host h1 .*"} is ${name}.*not supported`);

  await expect(cluster.up()).rejects.toThrow(refusal);
  await expect(cluster.pulumi("up", "--yes", "--skip-preview")).rejects.toThrow(refusal);
  // `up` first takes its lock, and asks the arbiters which hosts are drained.
  const isRead = (request: string) =>
    /^GET |^POST \/volumes\/create$|^POST \/containers\/\w+-arbiter-h\d\/exec$/.test(request);
  expect(engines.flatMap(({ asked }) => asked).filter((request) => !isRead(request))).toEqual([]);
});
