import * as pulumi from "@pulumi/pulumi";
import * as random from "@pulumi/random";
import * as tls from "@pulumi/tls";
import { clientPoolerName, hasClientPoolers } from "../src/cluster/config/patroni.ts";
import { loginsOf } from "../src/model/clusterPlan.ts";
import type { ClusterSpec } from "../src/model/clusterSpec.ts";
import { domain, internalHostName, proxyHostName } from "../src/model/paths.ts";
import type { ClusterContext } from "./context.ts";

/** Waits for preflight: secrets that a refused `up` left in the state would look like those of the running cluster. */
export function createCredentials({ spec, prefix, childOptions, driftSummary }: ClusterContext): Credentials {
  const dependsOn = driftSummary.apply((): pulumi.Resource[] => []);
  return new Credentials(prefix, spec, { ...childOptions, dependsOn });
}

/** All clients accept this key type, and it is compatible with SCRAM channel binding. */
const ellipticKey = { algorithm: "ECDSA", ecdsaCurve: "P256" };

/** Rotation replaces a resource by renaming it: `ca`, `ca-2`, `ca-3`. */
const generationName = (name: string, generation: number) => (generation === 1 ? name : `${name}-${generation}`);

/** Five years, and the time until an alert. */
const unattendedDays = 2200;

/** `up` renews a certificate in the last third of its lifetime. One of ten years or more always lasts for five years after an `up`. */
const lifetime = (days: number) => ({
  validityPeriodHours: days * 24,
  earlyRenewalHours: Math.max(days * 8, days >= 3650 ? unattendedDays * 24 : 0),
});

type TlsFiles = Record<string, pulumi.Output<string>>;

/**
 * All secrets of a cluster: the passwords of the roles that log in over the network, and one certificate that nodes,
 * arbiter and proxy share, as both server and client certificate.
 */
export class Credentials extends pulumi.ComponentResource {
  /** Passwords by role. */
  readonly passwords: { readonly owner: pulumi.Output<string>; readonly monitor: pulumi.Output<string> };
  /** Passwords of declared roles, and of the owners of additional databases. */
  readonly roles: Readonly<Record<string, pulumi.Output<string>>>;
  /** The trusted CAs: the current one and, during a rotation, the previous one. PEM. */
  readonly caCertificate: pulumi.Output<string>;
  /** The certificates and keys of each kind of host, by path. */
  readonly databaseHostFiles: TlsFiles;
  readonly clientHostFiles: TlsFiles;
  private readonly spec: ClusterSpec;
  private readonly prefix: string;

  /** `prefix` is prepended to the names of this resource and its children. */
  constructor(prefix: string, spec: ClusterSpec, options: pulumi.ComponentResourceOptions) {
    super("postgres-cluster:index:Credentials", `${prefix}credentials`, {}, options);
    this.prefix = prefix;
    this.spec = spec;
    const { rotation, publishAddress, hosts, dnsName } = spec;
    const addresses = hosts.map(({ address }) => address);
    this.passwords = {
      owner: this.createPassword("owner", rotation.passwords),
      monitor: this.createPassword("monitor", rotation.passwords),
    };
    this.roles = Object.fromEntries(
      loginsOf(spec).map(({ name }) => [name, this.createPassword(`role-${name}`, rotation.passwords)]),
    );
    const previous = rotation.ca - rotation.retiredCa > 1 ? this.createCa("ca", rotation.ca - 1) : undefined;
    const ca = this.createCa("ca", rotation.ca, previous);
    this.caCertificate = pulumi.concat(ca.certificate, previous?.certificate ?? "");

    // pgBackRest matches a wildcard only with a name that is longer than the wildcard itself.
    const shortNames = spec.nodes.flatMap(({ name }) => (name.length === 1 ? name : [])).sort();
    const certificate = this.createCertificate("certificate", ca, ["server_auth", "client_auth"], {
      subject: { commonName: "node" },
      // pgBackRest matches IP addresses against the DNS names.
      dnsNames: [
        `*.${domain}`,
        ...shortNames.map(internalHostName),
        "localhost",
        ...addresses,
        ...(dnsName ? [dnsName] : []),
      ],
      ipAddresses: [...new Set([...reachableAddresses(publishAddress), ...addresses])],
    });
    this.databaseHostFiles = { "tls/ca.crt": this.caCertificate, "tls/node.pem": certificate };
    this.clientHostFiles = { "tls/ca.crt": this.caCertificate };
    if (hasClientPoolers(spec)) this.addClientPoolers(ca);
    this.registerOutputs({});
  }

  /** Neither certificate is accepted by etcd, Patroni or pgBackRest: one is only for servers, and the other has its own CA. */
  private addClientPoolers(ca: Ca): void {
    const { stack, rotation } = this.spec;
    const names = ["pool", "pool-ro"].flatMap((role) => [internalHostName(role), proxyHostName(`${stack}-${role}`)]);
    this.clientHostFiles["tls/node.pem"] = this.createCertificate("pooler-server", ca, ["server_auth"], {
      subject: { commonName: "localhost" },
      dnsNames: ["localhost", "127.0.0.1", ...names],
      ipAddresses: ["127.0.0.1"],
    });
    // A CA rotation first has the nodes trust the next CA, and its end moves the poolers there.
    const generations = [...new Set([rotation.retiredCa + 1, rotation.ca])];
    const loginCas = generations.map((generation) => this.createCa("pooler-ca", generation));
    const subject = { commonName: clientPoolerName };
    this.clientHostFiles["tls/login.pem"] = this.createCertificate("pooler-login", loginCas[0]!, ["client_auth"], {
      subject,
    });
    this.databaseHostFiles["tls/logins.crt"] = pulumi.concat(
      this.caCertificate,
      ...loginCas.map(({ certificate }) => certificate),
    );
  }

  /** Returns the certificate with its chain, followed by its key. PEM. */
  private createCertificate(
    base: string,
    ca: Ca,
    uses: readonly string[],
    names: Omit<tls.CertRequestArgs, "privateKeyPem">,
  ): pulumi.Output<string> {
    const name = this.prefix + generationName(base, this.spec.rotation.certificates);
    const { privateKeyPem } = new tls.PrivateKey(`${name}-key`, ellipticKey, { parent: this });
    const { certRequestPem } = new tls.CertRequest(`${name}-request`, { privateKeyPem, ...names }, { parent: this });
    const args = {
      certRequestPem,
      caPrivateKeyPem: ca.privateKey,
      caCertPem: ca.certificate,
      allowedUses: ["digital_signature", "key_agreement", ...uses],
      ...lifetime(this.spec.certificates.days),
    };
    const { certPem } = new tls.LocallySignedCert(name, args, { parent: this });
    return pulumi.secret(pulumi.concat(certPem, ca.crossCertificate, privateKeyPem));
  }

  private createPassword(role: string, generation: number): pulumi.Output<string> {
    const name = generationName(`${role}-password`, generation);
    // Letters and digits only, so nothing needs escaping in a URI or a shell; 32 of them are 190 bits.
    return new random.RandomPassword(`${this.prefix}${name}`, { length: 32, special: false }, { parent: this }).result;
  }

  /** During a rotation, the previous CA cross-signs the new one, so that clients that trust only the previous CA can still connect. */
  private createCa(base: string, generation: number, previous?: Ca): Ca {
    const { stack, certificates } = this.spec;
    const name = generationName(base, generation);
    const caArgs = {
      isCaCertificate: true,
      setSubjectKeyId: true,
      allowedUses: ["cert_signing", "crl_signing"],
      ...lifetime(certificates.caDays),
    };
    const { privateKeyPem } = new tls.PrivateKey(`${this.prefix}${name}-key`, ellipticKey, { parent: this });
    // Each generation has its own subject, because some clients look up an issuer by name alone.
    const subject = {
      commonName: generationName(`postgres-cluster ${stack} ${base === "ca" ? "CA" : "pool"}`, generation),
    };
    const request = { privateKeyPem, subject };
    const { certPem } = new tls.SelfSignedCert(
      `${this.prefix}${name}-certificate`,
      { ...request, ...caArgs },
      { parent: this },
    );
    let crossCertificate = pulumi.output("");
    if (previous !== undefined) {
      const { certRequestPem } = new tls.CertRequest(`${this.prefix}${name}-request`, request, { parent: this });
      const signer = { caPrivateKeyPem: previous.privateKey, caCertPem: previous.certificate };
      const signed = { certRequestPem, ...signer, ...caArgs };
      crossCertificate = new tls.LocallySignedCert(`${this.prefix}${name}-cross-certificate`, signed, { parent: this })
        .certPem;
    }
    return { privateKey: privateKeyPem, certificate: certPem, crossCertificate };
  }
}

interface Ca {
  readonly privateKey: pulumi.Output<string>;
  readonly certificate: pulumi.Output<string>;
  /** Empty except during a rotation. */
  readonly crossCertificate: pulumi.Output<string>;
}

/**
 * The IP addresses for the certificate. A wildcard publishes on every interface, of which only loopback is known here; remote
 * clients connect by a name that they map themselves.
 */
function reachableAddresses(publishAddress: string): string[] {
  const wildcard = publishAddress === "0.0.0.0" || publishAddress === "::";
  return ["127.0.0.1", wildcard ? "::1" : publishAddress];
}
