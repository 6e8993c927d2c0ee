// The Pulumi program of the tests: STEP says which part of it runs, and after which edit.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as command from "@pulumi/command";
import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import * as random from "@pulumi/random";
import * as tls from "@pulumi/tls";

const { STEP: step = "", PREFIX: prefix = "", DIRECTORY: directory = "" } = process.env;
/** The first value, or the second after an edit that is made in place, or one that replaces. */
const inPlace = <Value>(before: Value, after: Value): Value => (step === "inPlace" ? after : before);
const replacing = <Value>(before: Value, after: Value): Value => (step === "replacing" ? after : before);
/** The same for an edit of the containers' dependencies, and for certificates whose renewal is due. */
const later = <Value>(before: Value, after: Value): Value => (step === "later" ? after : before);

/** As the cluster's containers are declared, and what else the stand-ins accept. */
function containers() {
  const context = join(directory, "context");
  mkdirSync(context, { recursive: true });
  writeFileSync(join(context, "Dockerfile"), "FROM debian:trixie-slim\nCOPY greeting /\nRUN cat /greeting\n");
  writeFileSync(join(context, "greeting"), "hello\n");
  const labels = (value: string) => [
    { label: "org.example.b", value: "constant" },
    { label: "org.example.a", value },
  ];
  const shared = { labels: labels(later("1", "2")) };
  const image = new docker.RemoteImage("image", {
    name: `${prefix}-image`,
    build: { context, dockerfile: "Dockerfile" },
    forceRemove: true,
  });
  const network = new docker.Network("network", { name: `${prefix}-network`, driver: "bridge", ...shared });
  const volume = new docker.Volume("volume", { name: `${prefix}-volume`, ...shared });
  const container = new docker.Container("container", {
    name: `${prefix}-container`,
    image: image.imageId,
    hostname: replacing("before", "after"),
    user: replacing("nobody", "root"),
    command: replacing(["sleep", "infinity"], ["sleep", "1000000"]),
    envs: ["B=2", "A=1"],
    labels: labels(replacing("1", "2")),
    networksAdvanced: [{ name: network.name, aliases: replacing(["one", "two"], ["two", "three"]) }],
    volumes: [
      { volumeName: volume.name, containerPath: "/data" },
      { volumeName: volume.name, containerPath: "/read", readOnly: replacing(true, false) },
    ],
    tmpfs: { "/scratch": "size=1m" },
    sysctls: { "net.ipv4.tcp_keepalive_time": "10" },
    restart: inPlace("unless-stopped", "on-failure"),
    stopTimeout: replacing(7, 8),
    destroyGraceSeconds: inPlace(0, 1),
    shmSize: replacing(80, 96),
    memory: inPlace(128, 192),
    memorySwap: inPlace(128, 192),
    cpuShares: 512,
    cpuPeriod: 100_000,
    cpuQuota: 150_000,
    capabilities: { drops: ["ALL"] },
    securityOpts: ["no-new-privileges:true"],
    readOnly: replacing(true, false),
    healthcheck: {
      tests: ["CMD", "true"],
      interval: "1s",
      timeout: "1m30s",
      retries: step === "healthcheck" ? 4 : 3,
      startPeriod: "500ms",
    },
    logDriver: "json-file",
    logOpts: { "max-size": replacing("10m", "20m"), "max-file": "3" },
  });
  return { id: container.id, imageId: image.imageId };
}

function secrets() {
  const password = new random.RandomPassword("password", { length: replacing(32, 33), special: false });
  const key = (name: string) => new tls.PrivateKey(name, { algorithm: "ECDSA", ecdsaCurve: "P256" }).privateKeyPem;
  const [caKey, nodeKey] = [key("caKey"), key("nodeKey")];
  const rules = { validityPeriodHours: 1000, earlyRenewalHours: inPlace(10, 20), setSubjectKeyId: true };
  const authority = new tls.SelfSignedCert("authority", {
    ...rules,
    privateKeyPem: caKey,
    subject: { commonName: replacing("a CA", "another CA") },
    isCaCertificate: true,
    allowedUses: ["cert_signing", "crl_signing"],
  });
  const request = new tls.CertRequest("request", {
    privateKeyPem: nodeKey,
    subject: { commonName: "node" },
    dnsNames: ["*.example.internal", "localhost"],
    ipAddresses: ["127.0.0.1"],
  });
  const certificate = new tls.LocallySignedCert("certificate", {
    ...rules,
    earlyRenewalHours: later(inPlace(10, 20), 1001),
    certRequestPem: request.certRequestPem,
    caCertPem: authority.certPem,
    caPrivateKeyPem: caKey,
    allowedUses: ["digital_signature", "key_agreement", "server_auth", "client_auth"],
  });
  return { password: password.result, ca: authority.certPem, certificate: certificate.certPem, key: nodeKey };
}

function commands() {
  const text = `first\nsecond ${step === "edited" ? "new" : "old"}\nthird\n`;
  const { Command } = command.local;
  const all = new Command("all", {
    create: 'echo "create $PLAIN $(cat)"; echo "to stderr" >&2',
    update: 'echo "update after $PULUMI_COMMAND_STDOUT"',
    delete: `echo "delete after $PULUMI_COMMAND_STDOUT" > ${directory}/deleted`,
    environment: { PLAIN: "plain", HIDDEN: pulumi.secret("canary-in-map"), TEXT: text },
    stdin: "stdin",
    logging: "stderr",
  });
  new Command(
    "ignoring",
    { create: "true", environment: { IGNORED: text, KEPT: "1" } },
    { ignoreChanges: ["environment.IGNORED"] },
  );
  const config = new pulumi.Config();
  return { all: all.stdout, stderr: all.stderr, plain: config.get("plain"), hidden: config.getSecret("hidden") };
}

const waiting = `echo $$ > ${directory}/pid; echo started >&2; exec sleep 300`;
const programs: Record<string, () => unknown> = {
  base: () => ({ ...containers(), ...secrets() }),
  commands,
  edited: commands,
  good: () => void new command.local.Command("failing", { create: "exit $FAIL", environment: { FAIL: "0" } }),
  bad: () =>
    void new command.local.Command("failing", { create: "echo why >&2; exit $FAIL", environment: { FAIL: "3" } }),
  parent: () => ({ parent: new command.local.Command("parent", { create: "ps -o args= -p $PPID" }).stdout }),
  endless: () => void new command.local.Command("endless", { create: waiting, logging: "stderr" }),
  unsupported: () => void new docker.Network("network", { name: `${prefix}-x`, internal: true }),
  taken: () => {
    const ports = [{ internal: 1, external: Number(process.env.PORT), ip: "127.0.0.1" }];
    const args = { name: `${prefix}-taken`, image: "debian:trixie-slim", command: ["sleep", "infinity"], ports };
    new docker.Container("taken", args);
  },
  ports: () => {
    const ports = JSON.parse(process.env.PORTS!);
    const args = { name: `${prefix}-ports`, image: "debian:trixie-slim", command: ["sleep", "infinity"], ports };
    new docker.Container("ports", args);
  },
  throws: () => {
    throw new Error("the program's own error");
  },
  empty: () => undefined,
};

export const outputs = (programs[step] ?? programs.base)?.() ?? {};
