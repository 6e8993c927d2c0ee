import * as hcloud from "@pulumi/hcloud";
import * as pulumi from "@pulumi/pulumi";
import * as tls from "@pulumi/tls";
import { PostgresCluster } from "postgres-cluster";

// A new image or server type replaces its server. Edit one line for each `pulumi up`.
const servers = {
  a: { image: "debian-13", serverType: "cpx22" },
  b: { image: "debian-13", serverType: "cpx22" },
  c: { image: "debian-13", serverType: "cpx22" },
};

// The name of an ssh key that the project already has. Hetzner accepts each key only once in a project.
const sshKey = new pulumi.Config().require("sshKey");

const ipRange = "10.92.0.0/24";
const network = new hcloud.Network("db", { ipRange });
const subnet = new hcloud.NetworkSubnet("db", {
  networkId: network.id.apply(Number),
  type: "cloud",
  networkZone: "eu-central",
  ipRange,
});

// The firewall applies to the public addresses. PostgreSQL listens only in the private network.
const firewall = new hcloud.Firewall("db", {
  rules: [{ direction: "in", protocol: "tcp", port: "22", sourceIps: ["0.0.0.0/0", "::/0"] }],
});

// No two servers share a physical machine.
const group = new hcloud.PlacementGroup("db", { type: "spread" });

function createHost(name: string, { image, serverType }: typeof servers.a) {
  // The key is created here, so that even the first login can verify the server.
  const hostKey = new tls.PrivateKey(`${name}-ssh`, { algorithm: "ECDSA", ecdsaCurve: "P256" });
  const cloudConfig = pulumi.jsonStringify({
    ssh_keys: { ecdsa_private: hostKey.privateKeyPem, ecdsa_public: hostKey.publicKeyOpenssh },
    // After a reboot, Docker may start before the private address exists.
    bootcmd: ["sysctl -w net.ipv4.ip_nonlocal_bind=1"],
    package_update: true,
    packages: ["docker.io", "docker-cli", "apparmor"],
  });
  const server = new hcloud.Server(
    name,
    {
      image,
      serverType,
      location: "nbg1",
      sshKeys: [sshKey],
      firewallIds: [firewall.id.apply(Number)],
      placementGroupId: group.id.apply(Number),
      userData: pulumi.interpolate`#cloud-config\n${cloudConfig}`,
    },
    {
      ignoreChanges: ["sshKeys", "userData"], // an edit of these would replace all servers
      // Hetzner would resize the server in place, and cut its power. The cluster guards only a replacement.
      replaceOnChanges: ["serverType"],
    },
  );
  const link = new hcloud.ServerNetwork(name, { serverId: server.id.apply(Number), subnetId: subnet.id });
  return {
    name,
    address: link.ip,
    docker: pulumi.interpolate`ssh://root@${server.ipv4Address}`,
    hostKey: hostKey.publicKeyOpenssh,
  };
}

const hosts = Object.entries(servers).map(([name, server]) => createHost(name, server));

const db = new PostgresCluster("db", {
  mode: "quorum",
  hosts,
  nodes: hosts.map(({ name }) => ({ name: `pg-${name}`, host: name })),
  allow: [subnet.ipRange],
});

export const { connectionString, caCertificate, changes } = db;
