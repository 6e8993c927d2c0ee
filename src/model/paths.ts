/** Paths inside the containers. */
export const paths = {
  config: "/etc/postgres-cluster",
  /** The certificates of the trusted CAs. */
  ca: "/etc/postgres-cluster/tls/ca.crt",
  /** The cluster's certificate and its key, for servers and clients alike. */
  certificate: "/etc/postgres-cluster/tls/node.pem",
  /** On a client host: the certificate and key with which the pooler logs in. */
  poolerLogin: "/etc/postgres-cluster/tls/login.pem",
  /** The CAs that PostgreSQL trusts if there are such poolers. */
  loginCas: "/etc/postgres-cluster/tls/logins.crt",
  /** Where an application's container is expected to mount the CA certificate. */
  clientCa: "/etc/postgres-cluster/ca.crt",
  /** Checksums of all config files, for `sha256sum --check`. Written once every container has loaded the files. */
  checksums: "/etc/postgres-cluster/SHA256SUMS",
  /** The nodes' lock files, which the sentinel watches. */
  alive: "/run/postgres-cluster",
  backups: "/var/lib/pgbackrest",
  /** The mount point of the host folder in `backups.folder`. */
  repositoryFolder: "/var/lib/pgbackrest/repository",
  data: "/var/lib/postgresql/data",
  dataVolume: "/var/lib/postgresql",
  etcd: "/var/lib/etcd",
  socketDirectory: "/run/postgresql",
} as const;

/** The folder in `paths.config` with the repositories' secrets. It is a volume that only backup containers mount: see ADR 0107. */
export const secretsFolder = "secrets";

/** The DNS domain of all containers in the Docker network. One wildcard certificate covers it. */
export const domain = "cluster.internal";
/** A container's host name in the Docker network: `pg-1.cluster.internal`. */
export const internalHostName = (name: string): string => `${name}.${domain}`;

/** The proxy's host name for application containers. It is unambiguous in a container that joins several clusters. */
export const proxyHostName = (stack: string): string =>
  internalHostName(stack.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-"));
