import * as docker from "@pulumi/docker";
import * as pulumi from "@pulumi/pulumi";
import * as random from "@pulumi/random";
import { PostgresCluster } from "postgres-cluster";

const db = new PostgresCluster("db", {
  mode: "quorum",
  port: 5470,
  nodes: [{ name: "pg-1" }, { name: "pg-2" }, { name: "pg-3" }],
  tuning: "auto",
});

export const url = "http://127.0.0.1:8470";
export const adminPassword = new random.RandomPassword("admin", { length: 24, special: false }).result;

const image = new docker.RemoteImage("miniflux", {
  name: `miniflux:${pulumi.getStack()}`,
  build: { context: "image" },
});

new docker.Container(
  "miniflux",
  {
    name: `${pulumi.getStack()}-miniflux`,
    image: image.imageId,
    restart: "unless-stopped",
    networksAdvanced: [{ name: db.network }],
    ports: [{ ip: "127.0.0.1", external: 8470, internal: 8080 }],
    uploads: [{ file: "/etc/postgres-cluster/ca.crt", content: db.caCertificate }],
    envs: [
      pulumi.interpolate`DATABASE_URL=${db.containerConnectionString}`,
      "RUN_MIGRATIONS=1",
      "LISTEN_ADDR=0.0.0.0:8080",
      "CREATE_ADMIN=1",
      "ADMIN_USERNAME=admin",
      pulumi.interpolate`ADMIN_PASSWORD=${adminPassword}`,
    ],
  },
  { dependsOn: db, deleteBeforeReplace: true },
);
