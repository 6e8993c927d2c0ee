import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { shellQuote } from "../../../src/util/commandLine.ts";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";
import {
  alterSystem,
  byScript,
  expectFirstRemedyToWork,
  type Fault,
  hungEtcd,
  hungProxy,
  killed,
  scenarios,
  stopped,
  superuser,
  type Target,
} from "./faultTable.ts";

/** The table of remedies.test.ts, continued for clusters on several hosts. */

let world: ClusterOnHosts;
const dispose = () => world?.[Symbol.asyncDispose]();

const hostOf = (on: Target, role: "primary" | "standby") =>
  Number(on.cluster.plan.nodes.find(({ name }) => name === on[role])!.host!.slice(1));

const powerCut = (role: "primary" | "standby"): Fault => ({
  title: `the host of the ${role} loses power`,
  inflict: async (on) => world.hosts.kill(hostOf(on, role)),
  cause: /^FAIL host: h\d: /,
  byHand: ["start the host", (on) => world.hosts.boot(hostOf(on, role))],
});

describe("three hosts: the first remedy of `status` ends the fault", () => {
  const [operator, client] = ["10.92.0.250", "10.92.0.251"];
  beforeAll(async () => {
    world = await ClusterOnHosts.start(3, 3, { pooling: { port: 5444 }, allow: [operator, client] });
  });
  afterAll(dispose);

  const unplugged: Fault = {
    title: "the host of a standby is cut off",
    inflict: async (on) => world.hosts.cable(hostOf(on, "standby"), "down"),
    cause: /^FAIL arbiter: arbiter-h\d: this etcd member is not healthy.*NO LEADER/,
    byHand: ["repair the network", async (on) => world.hosts.cable(hostOf(on, "standby"), "up")],
  };
  const hungPooler = byScript("a pooler hangs", "pool-h2", "pkill -STOP pgbouncer", /^FAIL clients: pool-h2: /);

  test.for(
    scenarios([
      hungProxy("proxy-h2"),
      hungPooler,
      hungEtcd("arbiter-h3"),
      unplugged,
      powerCut("primary"),
      [killed("arbiter-h2"), killed("arbiter-h3")],
      [powerCut("standby"), superuser],
    ]),
  )("%s", ([, faults]) => expectFirstRemedyToWork(world.cluster, faults));

  test("a host that was down while an address was revoked is a fault until `up` has updated it", async () => {
    const { cluster, hosts } = world;
    await cluster.paste(`ip address add ${client}/24 dev eth0`);
    let host = 0;
    const logIn = async () => {
      const url = (await cluster.connectionString()).replace(/@[^/]+\//, `@${hosts.address(host)}:5440/`);
      const script = `${import.meta.dirname}/../../support/queryFrom.ts`;
      return cluster.paste([process.execPath, script, client, url, "select current_user"].map(shellQuote).join(" "));
    };
    const missedEdit: Fault = {
      title: "a host has missed an edit",
      async inflict(on) {
        host = hostOf(on, "standby");
        expect(await logIn()).toBe("app");
        hosts.kill(host);
        cluster.configure({ allow: [operator] });
        expect((await cluster.try("up", "--yes")).exitCode).toBe(1);
        await hosts.boot(host);
        await world.awaitReplication();
        expect(await cluster.try("verify")).toMatchObject({
          exitCode: 1,
          stdout: expect.stringContaining(`host h${host} has an older configuration`),
        });
      },
      cause: /^FAIL files: .* has an older configuration than the `up` of .*haproxy.cfg/,
    };
    await expectFirstRemedyToWork(cluster, [missedEdit]);
    expect(await logIn()).toMatch(/terminated unexpectedly|ECONNRESET/);
  });
});

describe("two sites: the first remedy of `status` ends the fault", () => {
  beforeAll(async () => {
    world = await ClusterOnHosts.startSites({ pooling: { port: 5444 } });
  });
  afterAll(dispose);

  const brokenLink: Fault = {
    title: "the link between the sites is broken",
    inflict: async () => world.link("down"),
    cause: /^FAIL site: site west does not replicate/,
    byHand: ["internalPorts", async () => world.link("up")],
  };

  test.for(
    scenarios([
      stopped("standby"),
      stopped("arbiter-h2"),
      brokenLink,
      powerCut("standby"),
      [brokenLink, alterSystem],
      [killed("primary"), stopped("backup")],
    ]),
  )("%s", ([, faults]) => expectFirstRemedyToWork(world.cluster, faults));
});
