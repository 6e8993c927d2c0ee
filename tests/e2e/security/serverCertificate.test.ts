import { mkdirSync } from "node:fs";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { JobContainer } from "../../../src/docker/job.ts";
import { freePorts, startCluster, type TestCluster } from "../../support/cluster.ts";

/** `serverCertificate`, with files laid out as certbot does: links in live/ to files in archive/, which only root can read. */
const name = "db.example.test";
let cluster: TestCluster;
/** A client on the host whose system trusts only the test's root CA. It also issues the certificates. */
let client: JobContainer;
let declared: Readonly<Record<string, string>>;
let ports: readonly number[];

const shell = async (script: string, ...args: string[]) =>
  (
    await client.container.run([
      "bash",
      "-ec",
      `cd /folder; umask 077; export SSL_CERT_FILE=/folder/root.pem; ${script}`,
      ...args,
    ])
  ).trim();

const ecKey = "ec -pkeyopt ec_paramgen_curve:P-256";

/** Issues a certificate that is valid between two dates, and points the links to it after `edit` has run. */
const renew = (serial: number, { key = ecKey, dns = name, from = "-1 day", to = "89 days", edit = "" } = {}) =>
  shell(`mkdir -p live archive/${serial}; cd archive/${serial}; at() { date -ud "$1" +%Y%m%d%H%M%SZ; }
    openssl req -x509 -noenc -newkey ${key} -keyout privkey.pem -out cert.pem -CA ../../issuer.pem -CAkey ../../issuer.key -subj /O=test \
      -addext 'subjectAltName=DNS:${dns}' -addext basicConstraints=CA:false -set_serial 0x${serial} -not_before $(at '${from}') -not_after $(at '${to}')
    cat cert.pem ../../issuer.pem > fullchain.pem
    ${edit}
    ln -sfr fullchain.pem privkey.pem ../../live`);

const presented = (port: number, serverName: string, field: string) =>
  shell(
    `openssl s_client -starttls postgres -connect 127.0.0.1:${port} -servername "$0" < /dev/null | openssl x509 -noout -${field}`,
    serverName,
  );

async function expectSerial(serial: number): Promise<void> {
  for (const port of ports)
    await expect
      .poll(() => presented(port, name, "serial"), { timeout: 60_000, interval: 1000 })
      .toBe(`serial=${serial}`);
}

beforeAll(async () => {
  const pool = await freePorts();
  cluster = await startCluster("async", {
    nodes: [{ name: "pg-1" }, { name: "pg-2" }],
    pooling: { port: pool },
    backups: { enabled: false },
  });
  ports = [cluster.plan.port, cluster.plan.readOnlyPort, pool];
  const folder = join(cluster.directory, "letsencrypt");
  mkdirSync(folder);
  declared = { name, folder, certificate: "live/fullchain.pem", key: "live/privkey.pem", ca: "root.pem" };
  const { Image: image } = (await cluster.container("proxy").inspect())!;
  client = await JobContainer.start({
    stack: `${cluster.name}-client`,
    purpose: "client",
    image,
    network: "host",
    chown: true,
    volumes: { "/folder": folder },
  });
  await shell(`openssl req -x509 -noenc -newkey ${ecKey} -keyout root.key -out root.pem -subj /CN=root
    openssl req -x509 -noenc -newkey ${ecKey} -keyout issuer.key -out issuer.pem -subj /CN=issuer -CA root.pem -CAkey root.key`);
  await renew(10);
});
afterAll(async () => {
  await client?.run(["find", "/folder", "-mindepth", "1", "-delete"]);
  await client?.[Symbol.asyncDispose]();
  await cluster?.[Symbol.asyncDispose]();
});

test("`up` refuses a missing folder, and links that leave the folder, before it replaces a container", async () => {
  const { Id } = (await cluster.container("proxy").inspect())!;
  for (const [folder, problem] of [
    ["none", "has no folder"],
    ["live", "choose a folder that has its target too"],
  ]) {
    cluster.configure({ serverCertificate: { name, folder: `${declared.folder}/${folder}` } });
    await expect(cluster.up()).rejects.toThrow(problem);
  }
  expect(await cluster.container("proxy").inspect()).toMatchObject({ Id });
});

test("libpq connects to every port with sslrootcert=system, and with channel binding where the server offers it", async () => {
  cluster.configure({ serverCertificate: declared });
  await cluster.up(); // which verifies the clients that trust the cluster's CA
  for (const options of [[], ["--read-only"], ["--pooled"]]) {
    const url = (await cluster.run("url", "--public", ...options)).stdout.trim();
    expect(url).toMatch(/@db\.example\.test:.*sslmode=verify-full&sslrootcert=system$/);
    const binding = options[0] === "--pooled" ? "prefer" : "require";
    expect(await shell('psql -XAtc "select 42" "$0"', `${url}&hostaddr=127.0.0.1&channel_binding=${binding}`)).toBe(
      "42",
    );
  }
  await cluster.pulumi("preview", "--expect-no-changes");
});

test("names are compared without case, and any other name gets the cluster's certificate", async () => {
  const own = await cluster.shell("pg-1", "openssl x509 -noout -serial -in /etc/postgres-cluster/tls/node.pem");
  expect(await presented(ports[0]!, name.toUpperCase(), "serial")).toBe("serial=10");
  for (const other of ["other.example.test", `../sni/${name}`, "x".repeat(255)])
    expect(await presented(ports[0]!, other, "serial")).toBe(own.trim());
});

test("a renewal, to an RSA wildcard with Windows line ends and another owner, is picked up while clients stay connected", async () => {
  const connected = new pg.Client((await cluster.run("url", "--pooled")).stdout.trim());
  await connected.connect();
  onTestFinished(() => connected.end());
  await connected.query("begin");
  await renew(11, { key: "rsa:2048", dns: "*.example.test", edit: "sed -i 's/$/\\r/' *; chown 1234 *" });
  await expectSerial(11);
  await connected.query("commit");
});

test.each([
  [20, "certificate has expired", { from: "-2 days", to: "-1 day" }],
  [21, "certificate is not yet valid", { from: "1 day" }],
  [22, "not valid for 'db.example.test'", { dns: "www.example.test" }],
  [23, "must include the intermediate certificates", { edit: "cp cert.pem fullchain.pem" }],
  [24, "is not the key of the first certificate", { edit: "cp ../10/privkey.pem ." }],
  [25, "is not the key of the first certificate", { edit: "cp ../11/privkey.pem ." }],
  [
    26,
    "is encrypted",
    { edit: "openssl pkey -in privkey.pem -aes256 -passout pass:secret -out new; mv new privkey.pem" },
  ],
  [27, "has no certificate in PEM format", { edit: "truncate -s 200 fullchain.pem" }],
])("renewal %i is reported, and not installed: %s", async (serial, problem, how) => {
  await renew(serial, how);
  expect(await cluster.try("status")).toMatchObject({ exitCode: 1, stdout: expect.stringContaining(problem) });
  await expectSerial(11);
});

test("the installed certificate outlasts a restart with bad files, and one that expires soon is reported", async () => {
  await cluster.container("certificate").handle.restart();
  await expectSerial(11);
  await renew(30, { from: "-85 days", to: "5 days" });
  await expectSerial(30);
  expect(await cluster.try("status")).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining(`${name} has 5 % of its lifetime left`),
  });
});

test("removing the key removes the private key from the cluster", async () => {
  cluster.configure({ serverCertificate: undefined });
  await cluster.up();
  expect(await cluster.shell("pool", "ls /etc/postgres-cluster/sni")).toBe("");
});
