import * as v from "valibot";
import { type Change, change, difference, markAccessLoss } from "../../model/change.ts";
import { planOnEachHost } from "../../model/containers.ts";
import type { Feature } from "../../model/feature.ts";
import type { Keys } from "../../model/keys/key.ts";
import { dnsNameSchema, hostFolder } from "../../model/keys/schemas.ts";
import type { Section, Values } from "../../model/keys/section.ts";
import { domain } from "../../model/paths.ts";

const fileInFolder = v.pipe(
  v.string("is not text"),
  v.check((path) => /^[^/]\P{Cc}*$/u.test(path) && !path.split("/").includes(".."), "is not a path within `folder`"),
  v.description("a path relative to `folder`: live/db.example.com/fullchain.pem"),
);

const keys = {
  serverCertificate: {
    text: "A certificate of your own, such as one from Let's Encrypt, for the clients that connect by its name. A renewal needs no `up`. See [Your own certificate](../how-to/own-certificate.md).",
    keys: {
      name: {
        text: "The DNS name for which the servers present this certificate. Clients that use another name or an address get the cluster's certificate.",
        schema: dnsNameSchema,
        required: true,
      },
      folder: {
        text: "The folder on every Docker host that has the files and, if they are links, their targets.",
        schema: hostFolder("/etc/letsencrypt"),
        required: true,
      },
      certificate: {
        text: "The certificate, followed by its intermediate certificates.",
        schema: fileInFolder,
        default: "fullchain.pem",
      },
      key: { text: "The private key, without a passphrase.", schema: fileInFolder, default: "privkey.pem" },
      ca: {
        text: "The certificate of the private CA that clients trust.",
        schema: fileInFolder,
        otherwise: "the public CAs",
      },
    },
  },
} satisfies Keys;

export type ServerCertificateSpec = Values<typeof keys.serverCertificate.keys>;

declare module "../../model/clusterSpec.ts" {
  interface ClusterSpec {
    readonly serverCertificate?: ServerCertificateSpec;
  }
}

export const installerProgram = "/usr/local/lib/postgres-cluster/server_certificate.py";
export const installerConfig = "certificate.json";
export const sourceMount = "/certificate";

/** One container per host installs the user's certificate, which nodes and poolers present to clients that ask for its name. */
export const serverCertificate: Feature = {
  keys,
  read(root: Section<typeof keys>, { dnsName }) {
    if (root.get("serverCertificate") === undefined) return {};
    const section = root.section("serverCertificate");
    const values = section.values();
    const name = values.name.toLowerCase();
    if (name.endsWith(`.${domain}`))
      section.refuse("name", "is a name that the containers use among themselves", "a name in your own domain");
    if (name === dnsName?.toLowerCase())
      section.refuse(
        "name",
        "is also `dnsName`, whose clients trust only the cluster's CA",
        "another name",
        "choose a second name, or remove `dnsName`",
      );
    if (values.folder.includes(":"))
      section.refuse("folder", "has a colon, which Docker cannot mount", "another folder");
    return { serverCertificate: { ...values, name } };
  },
  containers(spec) {
    if (!spec.serverCertificate) return [];
    const { folder, name } = spec.serverCertificate;
    return planOnEachHost(spec, "certificate", () => ({
      command: [installerProgram],
      installs: { host: folder, path: sourceMount, file: `sni/${name}.pem` },
      metrics: { port: 8013 },
      cpuShares: 128,
    }));
  },
  files: ({ serverCertificate }) =>
    serverCertificate ? { [installerConfig]: `${JSON.stringify(serverCertificate)}\n` } : {},
  edits({ spec: before }, { spec: after }): readonly Change[] {
    const [old, current] = [before.serverCertificate, after.serverCertificate];
    const edited = (key: keyof ServerCertificateSpec) =>
      difference(`serverCertificate.${key}`, old?.[key], current?.[key]);
    const name = edited("name");
    const danger = `clients that connect to ${old?.name} no longer get its certificate`;
    // Adding or removing the key changes the image.
    if (!old)
      return [
        ...change("proxy", name),
        ...change("pool", before.pooling && after.pooling ? name : []),
        ...change("replace", name),
      ];
    if (!current) return [...markAccessLoss(change("proxy", name, [], danger)), ...change("replace", name)];
    return [
      ...markAccessLoss(change("inPlace", name, [], danger)),
      ...change("inPlace", (["folder", "certificate", "key", "ca"] as const).flatMap(edited)),
    ];
  },
};
