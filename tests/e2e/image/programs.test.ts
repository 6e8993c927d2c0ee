import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { startImage } from "../../support/image.ts";

/** The programs of the image, without a cluster. */

/** Runs a command in the cluster's image, without a cluster. Returns the lines that it prints. */
async function inImage(command: readonly string[], input = "", postgres = 17): Promise<string[]> {
  await using scratch = await startImage(postgres);
  return (await scratch.container.run(command, input)).trimEnd().split("\n");
}

const againstServer = (name: string) =>
  inImage(
    ["env", "PYTHONPATH=/usr/local/lib/postgres-cluster", "python3", "-", name],
    readFileSync(join(import.meta.dirname, "servers.py"), "utf8"),
  );

/** The image without a cluster. */
async function tryImage(...command: readonly string[]) {
  await using there = await startImage();
  return await there.container.exec(command); // before it ends
}

const programs = "/usr/local/lib/postgres-cluster";

/** What another version of Patroni may do to patched code, and what the image's build then says (check_patches.py). */
const moves = [
  [
    "postgresql/__init__.py",
    "s/STOP_POLLING_INTERVAL/STOP_INTERVAL/",
    "the patch of postgresql.STOP_POLLING_INTERVAL assumes",
  ],
  ["ha.py", "s/def is_failover_possible/def may_fail_over/", "is_failover_possible"],
  ["ha.py", "s/def fetch_node_status(self/&, seconds: int/", "Ha.fetch_node_status has another signature"],
  [
    "postgresql/config.py",
    "s/_postgresql_conf_mtime/_conf_mtime/",
    "ConfigHandler has no attribute _postgresql_conf_mtime",
  ],
  ["ha.py", "s/time.sleep(2)  # Give.*/pass/", "the patch of sleep in Ha.demote assumes"],
  ["ha.py", "s/if self.is_healthiest_node()/if True/", "the patch of Ha.is_healthiest_node assumes"],
  [
    "version.py",
    's/^__version__ = .*/__version__ = "4.0.8"/',
    "Patroni 4.0.8 is installed, but the patches need 4.0.7",
  ],
] as const;

/** Patroni's own client, and a real etcd. A stopping etcd fails renewals only for a moment, so an invalid request provokes the failure. */
const renewLease = `
import os, subprocess, sys
sys.path.insert(0, "${programs}")
import check_patches, patches
from patroni.dcs import get_dcs
etcd = subprocess.Popen(["etcd", "--data-dir", "/tmp/etcd", "--log-level", "error"])
check_patches.await_etcd()
patches.apply(lambda *_: None)
dcs = get_dcs({"name": "a", "scope": "a", "ttl": 20, "loop_wait": 1, "retry_timeout": 8, "etcd3": {"host": check_patches.ETCD}})
dcs.attempt_to_acquire_leader()
leader, ask, refused = dcs.get_cluster().leader, dcs._client.http.urlopen, []
def refuse_once(method, url, **options):
    if refused or not url.endswith("/lease/keepalive"): return ask(method, url, **options)
    refused.append(url)
    return ask(method, url, **{**options, "body": '{"ID": "invalid"}'})
dcs._client.http.urlopen = refuse_once
print(dcs._update_leader(leader), len(refused), flush=True)
etcd.kill()
os._exit(0)
`;

test("a webhook with a certificate from a home-made CA is trusted with `notify.ca`, and only then", async () => {
  expect(await againstServer("notify")).toEqual(["delivered", expect.stringContaining("CERTIFICATE_VERIFY_FAILED")]);
});

test("requests that a bucket answers with 429 or 408 are repeated", async () => {
  expect(await againstServer("throttled")).toEqual(["{'.': {'type': 'path'}}", "''", "missing stanza path"]);
});

test("without a memory cgroup, a query's memory is bounded by the machine's", async () => {
  const script = "sed s,/sys/fs/cgroup,/nonexistent,g /usr/local/bin/memory-bound | sh; grep MemTotal /proc/meminfo";
  const [bound, total] = (await inImage(["sh", "-c", script])).map((line) => Number(/\d+/.exec(line)));
  expect(bound).toBe(Math.floor((total! * 9) / 10));
});

test.each([17, 18])("PostgreSQL %i has JIT compilation", async (version) => {
  const single = ["postgres", "--single", "-D", "/usr/local/share/trial", "-c", "jit=on", "postgres"];
  expect((await inImage(single, "select pg_jit_available()\n", version)).join()).toContain('pg_jit_available = "t"');
});

test("the image is built only with a Patroni to which all patches apply", async () => {
  const copy = "mkdir /tmp/lib; cp -r /usr/lib/python3/dist-packages/patroni /tmp/lib";
  const build = (change: string) =>
    tryImage("bash", "-c", `${copy}; ${change}; PYTHONPATH=/tmp/lib ${programs}/check_patches.py`);
  expect(await build(":")).toMatchObject({ exitCode: 0 });
  for (const [file, change, message] of moves) {
    const { exitCode, stderr } = await build(`sed -i '${change}' /tmp/lib/patroni/${file}`);
    expect({ exitCode, stderr }).toEqual({ exitCode: 1, stderr: expect.stringContaining(message) });
  }
});

test("a healthy primary keeps the leader key when etcd fails a lease renewal", async () => {
  const { stdout, stderr } = await tryImage("python3", "-c", renewLease);
  expect(stdout, stderr).toContain("True 1");
});
