import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  type webcrypto,
} from "node:crypto";
import type * as x509 from "@peculiar/x509";
import type { PropertyChange } from "./changes.ts";
import type { PropertyMap } from "./protocol.ts";
import type { ProviderDefinition, Resource } from "./provider.ts";
import { boolean, type Fields, integer, list, object, oneOf, string } from "./schema.ts";

/** The only kind of key that the program uses, as the official plugin and WebCrypto name it. */
const algorithm = "ECDSA";
const importAs = { name: algorithm, namedCurve: "P-256" };
const signAs = { name: algorithm, hash: "SHA-256" };

/** The library for certificates, loaded on first use: an `up` without changes never needs it. */
async function loadX509(): Promise<typeof x509> {
  await import("reflect-metadata");
  return import("@peculiar/x509");
}

/** `tls:index/privateKey:PrivateKey`, without the official plugin's `privateKeyOpenssh` and fingerprints. */
const privateKey: Resource = {
  schema: {
    token: "tls:index/privateKey:PrivateKey",
    inputs: {
      algorithm: string({ required: true, forceNew: true, refuse: oneOf([algorithm]) }),
      ecdsaCurve: string({ required: true, forceNew: true, refuse: oneOf(["P256"]) }),
    },
    outputs: {
      rsaBits: integer(),
      privateKeyPem: string({ secret: true }),
      privateKeyPemPkcs8: string({ secret: true }),
      publicKeyPem: string(),
      publicKeyOpenssh: string(),
    },
    idInOutputs: true,
    coarseDiff: true,
    meta: { schema_version: "1" },
  },

  async create(wanted) {
    const { privateKey: key, publicKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    const outputs = {
      ...wanted,
      rsaBits: 2048, // the official plugin's default, for every kind of key
      privateKeyPem: key.export({ type: "sec1", format: "pem" }) as string,
      privateKeyPemPkcs8: key.export({ type: "pkcs8", format: "pem" }) as string,
      publicKeyPem: publicKey.export({ type: "spki", format: "pem" }) as string,
      publicKeyOpenssh: toOpenssh(publicKey.export({ type: "spki", format: "der" }).subarray(-65)),
    };
    return { id: sha1(publicKey.export({ type: "spki", format: "der" })), outputs };
  },
};

/** RFC 5656, section 3.1. */
function toOpenssh(point: Buffer): string {
  const type = "ecdsa-sha2-nistp256";
  const fields = [Buffer.from(type), Buffer.from("nistp256"), point];
  return `${type} ${Buffer.concat(fields.flatMap((each) => [Buffer.of(0, 0, 0, each.length), each])).toString("base64")}\n`;
}

/** A distinguished name, and the names and addresses that a certificate is valid for. */
const subjectInputs: Fields = {
  subject: object({ commonName: string(), organization: string() }, { forceNew: true }),
  dnsNames: list(string(), { forceNew: true }),
  ipAddresses: list(string(), { forceNew: true }),
};

interface SubjectInputs {
  privateKeyPem: string;
  subject: { commonName?: string; organization?: string } | null;
  dnsNames: string[] | null;
  ipAddresses: string[] | null;
}

/** `tls:index/certRequest:CertRequest`: a certificate signing request (PKCS #10). */
const certRequest: Resource = {
  schema: {
    token: "tls:index/certRequest:CertRequest",
    inputs: { privateKeyPem: string({ required: true, forceNew: true, secret: true }), ...subjectInputs },
    outputs: { certRequestPem: string(), keyAlgorithm: string() },
    idInOutputs: true,
    coarseDiff: true,
  },

  async create(wanted) {
    const inputs = wanted as unknown as SubjectInputs;
    const { Pkcs10CertificateRequestGenerator: generator, ...rest } = await loadX509();
    const request = await generator.create({
      name: distinguishedName(inputs),
      keys: keyPair(inputs.privateKeyPem),
      signingAlgorithm: signAs,
      extensions: alternativeNames(rest, inputs),
    });
    const certRequestPem = pem(request);
    return { id: sha1(certRequestPem), outputs: { ...wanted, certRequestPem, keyAlgorithm: algorithm } };
  },
};

/** `tls:index/selfSignedCert:SelfSignedCert`, used here for certificate authorities. */
const selfSignedCert = certificate({
  token: "tls:index/selfSignedCert:SelfSignedCert",
  inputs: { privateKeyPem: string({ required: true, forceNew: true, secret: true }), ...subjectInputs },
  // The official plugin's default, which it needs to take over the state.
  constants: { keyAlgorithm: algorithm, setAuthorityKeyId: false },
  async parties(wanted, lib) {
    const inputs = wanted as unknown as SubjectInputs;
    const { publicKey, privateKey: signingKey } = keyPair(inputs.privateKeyPem);
    const subject = distinguishedName(inputs);
    return { subject, issuer: subject, publicKey, signingKey, extensions: alternativeNames(lib, inputs) };
  },
});

/** `tls:index/locallySignedCert:LocallySignedCert`: a certificate for a signing request, signed with a CA's key. */
const locallySignedCert = certificate({
  token: "tls:index/locallySignedCert:LocallySignedCert",
  inputs: {
    certRequestPem: string({ required: true, forceNew: true }),
    caCertPem: string({ required: true, forceNew: true }),
    caPrivateKeyPem: string({ required: true, forceNew: true, secret: true }),
  },
  constants: { caKeyAlgorithm: algorithm },
  async parties({ certRequestPem, caCertPem, caPrivateKeyPem }, lib) {
    const request = new lib.Pkcs10CertificateRequest(certRequestPem as string);
    if (!(await request.verify())) throw new Error("certRequestPem is not signed by the key that it names");
    const ca = new lib.X509Certificate(caCertPem as string);
    const issuerKey = ca.getExtension(lib.SubjectKeyIdentifierExtension)?.keyId;
    return {
      subject: request.subjectName,
      issuer: ca.subjectName,
      publicKey: await request.publicKey.export(),
      signingKey: keyPair(caPrivateKeyPem as string).privateKey,
      extensions: [
        ...(issuerKey === undefined ? [] : [new lib.AuthorityKeyIdentifierExtension(issuerKey)]),
        ...request.extensions.filter(({ type }) => type === "2.5.29.17"), // subject alternative names
      ],
    };
  },
});

export const tls: ProviderDefinition = { resources: [privateKey, certRequest, selfSignedCert, locallySignedCert] };

interface CertificateKind {
  token: string;
  inputs: Fields;
  constants: PropertyMap;
  /** The certificate's subject and issuer, with their keys. */
  parties(
    wanted: PropertyMap,
    lib: typeof x509,
  ): Promise<{
    subject: x509.Name | x509.JsonName;
    issuer: x509.Name | x509.JsonName;
    publicKey: webcrypto.CryptoKey;
    signingKey: webcrypto.CryptoKey;
    extensions: x509.Extension[];
  }>;
}

/**
 * Certificates that OpenSSL 3 and libpq's `verify-full` accept: basic constraints and key usage are critical, the key
 * identifiers of subject and issuer are the SHA-1 of the key (RFC 5280, 4.2.1.2), the serial number has 127 random bits.
 */
function certificate({ token, inputs, constants, parties }: CertificateKind): Resource {
  return {
    schema: {
      token,
      inputs: {
        ...inputs,
        allowedUses: list(string(), { required: true, forceNew: true }),
        validityPeriodHours: integer({ required: true, forceNew: true }),
        // Changes in place: it concerns the plugin, not the certificate.
        earlyRenewalHours: integer({ default: 0 }),
        isCaCertificate: boolean({ default: false, forceNew: true }),
        setSubjectKeyId: boolean({ default: false, forceNew: true }),
      },
      outputs: {
        certPem: string(),
        readyForRenewal: boolean(),
        validityStartTime: string(),
        validityEndTime: string(),
        ...Object.fromEntries(Object.keys(constants).map((name) => [name, string()])),
      },
      idInOutputs: true,
      coarseDiff: true,
    },

    async create(wanted) {
      const lib = await loadX509();
      const { extensions, ...rest } = await parties(wanted, lib);
      const notBefore = new Date();
      const notAfter = new Date(notBefore.getTime() + (wanted.validityPeriodHours as number) * 3_600_000);
      const serialNumber = randomBytes(16);
      serialNumber[0] = (serialNumber[0]! & 0x7f) | 0x40;
      const created = await lib.X509CertificateGenerator.create({
        ...rest,
        serialNumber: serialNumber.toString("hex"),
        notBefore,
        notAfter,
        signingAlgorithm: signAs,
        extensions: [
          ...usages(lib, wanted.allowedUses as string[]),
          new lib.BasicConstraintsExtension(wanted.isCaCertificate === true, undefined, true),
          ...(wanted.isCaCertificate || wanted.setSubjectKeyId
            ? [await lib.SubjectKeyIdentifierExtension.create(rest.publicKey)]
            : []),
          ...extensions,
        ],
      });
      const validity = { validityStartTime: notBefore.toISOString(), validityEndTime: notAfter.toISOString() };
      return {
        id: BigInt(`0x${serialNumber.toString("hex")}`).toString(),
        outputs: { ...wanted, ...constants, ...validity, certPem: pem(created), readyForRenewal: false },
      };
    },

    /** Nothing to read except the clock. */
    async read(id, state) {
      return { id, outputs: isReadyForRenewal(state) ? { ...state, readyForRenewal: true } : state };
    },

    /** A certificate that is due for renewal is replaced, shown as a change of `readyForRenewal`. */
    extraChanges(state, wanted): PropertyChange[] {
      const due = isReadyForRenewal({ ...state, earlyRenewalHours: wanted.earlyRenewalHours ?? 0 });
      return due ? [{ path: "readyForRenewal", kind: "update", replaces: true }] : [];
    },
  };
}

/** Whether a certificate has expired or is inside its early renewal window. */
function isReadyForRenewal({ validityEndTime, earlyRenewalHours }: PropertyMap): boolean {
  return Date.parse(validityEndTime as string) - ((earlyRenewalHours as number) ?? 0) * 3_600_000 <= Date.now();
}

/** Key usages (RFC 5280, 4.2.1.3) and extended key usages (4.2.1.12), by the official plugin's names. */
function usages(lib: typeof x509, allowedUses: string[]): x509.Extension[] {
  const { KeyUsageFlags: flag, ExtendedKeyUsage: extended } = lib;
  const flags: Record<string, x509.KeyUsageFlags> = {
    digital_signature: flag.digitalSignature,
    key_agreement: flag.keyAgreement,
    cert_signing: flag.keyCertSign,
    crl_signing: flag.cRLSign,
  };
  const purposes: Record<string, string> = { server_auth: extended.serverAuth, client_auth: extended.clientAuth };
  const unsupported = allowedUses.find((use) => !(use in flags || use in purposes));
  if (unsupported !== undefined) throw new Error(`allowedUses names ${unsupported}, which needs the official plugins`);
  const named = allowedUses.flatMap((use) => purposes[use] ?? []);
  return [
    new lib.KeyUsagesExtension(
      allowedUses.reduce((sum, use) => sum | (flags[use] ?? 0), 0),
      true,
    ),
    ...(named.length === 0 ? [] : [new lib.ExtendedKeyUsageExtension(named, false)]),
  ];
}

function distinguishedName({ subject }: SubjectInputs): x509.JsonName {
  const { organization, commonName } = subject ?? {};
  return [...(organization ? [{ O: [organization] }] : []), ...(commonName ? [{ CN: [commonName] }] : [])];
}

/** Names and addresses as one extension, critical if the subject is empty (RFC 5280, 4.2.1.6). */
function alternativeNames(lib: Pick<typeof x509, "SubjectAlternativeNameExtension">, inputs: SubjectInputs) {
  const names: x509.JsonGeneralNames = [
    ...(inputs.dnsNames ?? []).map((value) => ({ type: "dns" as const, value })),
    ...(inputs.ipAddresses ?? []).map((value) => ({ type: "ip" as const, value })),
  ];
  const critical = distinguishedName(inputs).length === 0;
  return names.length === 0 ? [] : [new lib.SubjectAlternativeNameExtension(names, critical)];
}

function keyPair(privateKeyPem: string): webcrypto.CryptoKeyPair {
  const key = createPrivateKey(privateKeyPem);
  return {
    privateKey: key.toCryptoKey(importAs, true, ["sign"]),
    publicKey: createPublicKey(key).toCryptoKey(importAs, true, ["verify"]),
  };
}

/** With a final newline, as in the official plugin. */
const pem = (data: x509.PemData<unknown>): string => `${data.toString("pem").trimEnd()}\n`;

const sha1 = (data: string | Buffer): string => createHash("sha1").update(data).digest("hex");
