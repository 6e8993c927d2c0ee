import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { createServer } from "node:tls";
import { promisify } from "node:util";
import { projectDir } from "../../src/util/project.ts";
import { freePorts } from "./cluster.ts";
import type { Hosts } from "./hosts.ts";
import { until } from "./until.ts";

// Real S3 servers, from conda-forge. They check signatures, and MinIO has versioning and Object Lock.

/** The address of Docker's default bridge, at which containers reach this machine. */
export const defaultBridge = "172.17.0.1";

/** Belongs to every access key, unless `addKey` gets another. */
export const secretKey = "5ec2e7".repeat(11).slice(0, 64);

const execute = promisify(execFile);

/** Installs the packages once, and returns the folder of their programs. */
async function install(...packages: readonly string[]): Promise<string> {
  const cache = join(projectDir, "node_modules", ".cache", "conda");
  const prefix = join(cache, packages[0]!.replace("=", "-"));
  mkdirSync(cache, { recursive: true });
  const script = `[ ! -e "$0/complete" ] || exit 0
    conda=$(command -v micromamba || command -v mamba || command -v conda) || { echo "This test needs micromamba, mamba or conda." >&2; exit 1; }
    rm -rf "$0"; "$conda" create --yes --quiet --prefix "$0" --override-channels --channel conda-forge "$@"; touch "$0/complete"`;
  await execute("flock", [cache, "sh", "-ec", script, prefix, ...packages]);
  return join(prefix, "bin");
}

export function createCertificate(address: string) {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=s3 -addext subjectAltName=IP:${address} -keyout -`;
  const pem = execFileSync("openssl", request.split(" "), { encoding: "utf8", stdio: "pipe" });
  const start = pem.indexOf("-----BEGIN CERTIFICATE");
  return { key: pem.slice(0, start), cert: pem.slice(start) };
}

function createFolder(resources: AsyncDisposableStack): string {
  const folder = mkdtempSync(join(tmpdir(), "postgres-cluster-s3-"));
  resources.defer(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** The server ends with this process, however that ends. */
function startServer(resources: AsyncDisposableStack, command: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const script = '"$@" < /dev/null & read -r _; kill -KILL $!; wait';
  const server: ChildProcess = spawn("sh", ["-c", script, "s3", ...command], {
    env: { ...process.env, ...env },
    stdio: ["pipe", "ignore", "ignore"],
  });
  resources.defer(async () => {
    server.stdin!.end();
    await once(server, "exit");
  });
}

async function awaitSuccess(attempt: () => Promise<unknown>): Promise<void> {
  let last: unknown;
  const succeeds = () =>
    attempt().then(
      () => true,
      (error) => {
        last = error;
      },
    );
  await until(succeeds, { timeout: 60_000, onTimeout: () => new Error(`the S3 server does not start: ${last}`) });
}

export type Minio = Awaited<ReturnType<typeof startMinio>>;

/** With `hosts`, the server is in the network of those simulated hosts. Its administrator's client `mc` calls it `s3`. */
export async function startMinio(resources: AsyncDisposableStack, hosts?: Hosts) {
  const bin = await install("minio-server=2025.01.20.14.49.07", "minio-client=2025.08.13.08.35.41");
  const folder = createFolder(resources);
  const address = hosts?.address(250) ?? defaultBridge;
  const endpoint = `${address}:${await freePorts()}`;
  const { key, cert } = createCertificate(address);
  writeFileSync(join(folder, "private.key"), key);
  writeFileSync(join(folder, "public.crt"), cert);
  const before = hosts?.fromOutside ?? [];
  const options = ["--quiet", "--address", endpoint, "--certs-dir", folder];
  startServer(resources, [...before, join(bin, "minio"), "server", ...options, join(folder, "data")], {
    MINIO_ROOT_USER: "admin",
    MINIO_ROOT_PASSWORD: secretKey,
    MINIO_BROWSER: "off",
    MINIO_UPDATE: "off",
  });
  const env = { ...process.env, MC_HOST_s3: `https://admin:${secretKey}@${endpoint}`, no_proxy: "*", NO_PROXY: "*" };
  const mc = async (...args: readonly string[]) => {
    const [command, ...rest] = [...before, join(bin, "mc"), "--insecure", "--config-dir", join(folder, "mc"), ...args];
    return (await execute(command!, rest, { env, maxBuffer: 2 ** 28 })).stdout;
  };
  await awaitSuccess(() => mc("ls", "s3"));

  /** A key with exactly these permissions, without the prefix `s3:`, in all buckets. */
  async function addKey(accessKey: string, actions: readonly string[], secret = secretKey): Promise<void> {
    const statement = { Effect: "Allow", Action: actions.map((each) => `s3:${each}`), Resource: ["arn:aws:s3:::*"] };
    writeFileSync(join(folder, "policy.json"), JSON.stringify({ Version: "2012-10-17", Statement: [statement] }));
    await mc("admin", "user", "add", "s3", accessKey, secret);
    await mc("admin", "policy", "create", "s3", accessKey, join(folder, "policy.json"));
    await mc("admin", "policy", "attach", "s3", accessKey, "--user", accessKey);
  }
  await addKey("cluster", permissions.write);

  /** Returns the value of `backups.s3`. */
  async function createBucket(bucket: string, protection: "none" | "versioned" | "locked" = "none") {
    const flags = { none: [], versioned: ["--with-versioning"], locked: ["--with-lock"] };
    await mc("mb", ...flags[protection], `s3/${bucket}`);
    if (protection === "locked") await mc("retention", "set", "--default", "compliance", "1d", `s3/${bucket}`);
    return { bucket, endpoint, accessKey: "cluster", ca: cert };
  }

  /** What an intruder can do with the cluster's key. */
  const emptyBucket = (bucket: string) => mc("rm", "--recursive", "--force", `s3/${bucket}`);
  return { mc, addKey, createBucket, emptyBucket };
}

const read = ["GetObject", "ListBucket", "GetObjectVersion", "ListBucketVersions"];

/** As docs/how-to/backups.md lists them. */
export const permissions = {
  read,
  write: [...read, "PutObject", "DeleteObject", "GetBucketVersioning", "GetBucketObjectLockConfiguration"],
};

/** Returns the value of `backups.s3`. Garage has neither versioning nor TLS, so a proxy in this process adds TLS. */
export async function startGarage(resources: AsyncDisposableStack) {
  const garage = join(await install("garage=2.2.0"), "garage");
  const folder = createFolder(resources);
  const [port, rpcPort] = [await freePorts(), await freePorts()];
  const config = join(folder, "garage.toml");
  const settings = [
    `metadata_dir = "${folder}/meta"`,
    `data_dir = "${folder}/data"`,
    'db_engine = "sqlite"',
    "replication_factor = 1",
    `rpc_bind_addr = "127.0.0.1:${rpcPort}"`,
    `rpc_public_addr = "127.0.0.1:${rpcPort}"`,
    `rpc_secret = "${randomBytes(32).toString("hex")}"`,
    "[s3_api]",
    's3_region = "garage"',
    `api_bind_addr = "127.0.0.1:${port}"`,
  ];
  writeFileSync(config, settings.join("\n"));
  startServer(resources, [garage, "-c", config, "server"]);
  const admin = async (line: string) => (await execute(garage, ["-c", config, ...line.split(" ")])).stdout;
  await awaitSuccess(() => admin("status"));
  const accessKey = `GK${"0".repeat(24)}`;
  await admin(`layout assign --zone test --capacity 10G ${(await admin("node id --quiet")).split("@")[0]}`);
  await admin("layout apply --version 1");
  await admin("bucket create backups");
  await admin(`key import --yes ${accessKey} ${secretKey}`);
  await admin(`bucket allow --read --write backups --key ${accessKey}`);
  const certificate = createCertificate(defaultBridge);
  // A client that disconnects is no fault of the server.
  const proxy = createServer(certificate, (client) => pipeline(client, connect(port, "127.0.0.1"), client, () => {}));
  await once(proxy.listen(port + 1, defaultBridge), "listening");
  resources.defer(() => void proxy.close());
  return {
    bucket: "backups",
    endpoint: `${defaultBridge}:${port + 1}`,
    region: "garage",
    accessKey,
    ca: certificate.cert,
  };
}
