import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { ClusterOnHosts } from "../../support/clusterOnHosts.ts";

const name = "db.example.test";

test("`storage` and `serverCertificate` work on every host, and a renewal reaches all of them", async () => {
  using parent = mkdtempDisposableSync(join(tmpdir(), "postgres-cluster-folders-"));
  const [disk, folder] = [join(parent.path, "disk"), join(parent.path, "certificate")];
  for (const each of [disk, folder]) mkdirSync(each);
  const shell = (script: string) => execFileSync("sh", ["-ec", script], { cwd: folder, stdio: "pipe" }).toString();
  const request = "openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256";
  const issue = (serial: number) =>
    shell(`${request} -keyout privkey.pem -out fullchain.pem -subj /O=test -CA root.pem -CAkey root.key \
      -addext subjectAltName=DNS:${name} -addext basicConstraints=CA:false -set_serial 0x${serial}`);
  shell(`${request} -keyout root.key -out root.pem -subj /CN=root`);
  issue(10);
  await using spread = await ClusterOnHosts.start(3, 2, {
    storage: { folder: disk },
    serverCertificate: { name, folder, ca: "root.pem" },
    pooling: { port: 5444 },
    backups: { enabled: false },
  });
  const { cluster, hosts } = spread;
  for (const node of ["pg-1", "pg-2"])
    expect(existsSync(join(disk, `${cluster.name}-${node}-data/data/PG_VERSION`))).toBe(true);

  const endpoints = [1, 2, 3].flatMap((host) => [5440, 5441, 5444].map((port) => `${hosts.address(host)}:${port}`));
  const client = `${hosts.fromOutside.join(" ")} openssl s_client -starttls postgres -servername ${name}`;
  const serials = () =>
    new Set(endpoints.map((each) => shell(`${client} -connect ${each} | openssl x509 -noout -serial`).trim()));
  expect(serials()).toEqual(new Set(["serial=10"]));
  issue(11);
  await expect.poll(serials, { timeout: 60_000, interval: 2000 }).toEqual(new Set(["serial=11"]));
  writeFileSync(join(folder, "privkey.pem"), "");
  await expect
    .poll(async () => (await cluster.try("status")).stdout, { timeout: 90_000 })
    .toContain("are not installed");
  expect(serials()).toEqual(new Set(["serial=11"]));
});
