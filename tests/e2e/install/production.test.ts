import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { imageOf } from "../../../src/docker/buildImage.ts";
import { distributeImage } from "../../../src/docker/distributeImage.ts";
import { engineAt } from "../../../src/docker/engine.ts";
import { projectDir } from "../../../src/util/project.ts";
import { TestCluster } from "../../support/cluster.ts";
import { patternOf, scriptOf, stepsOf } from "../../support/documented.ts";
import { Hosts } from "../../support/hosts.ts";
import { secretKey, startMinio } from "../../support/s3Server.ts";
import { startWebhookOutside } from "../../support/webhook.ts";

const page = readFileSync(join(projectDir, "docs/production.md"), "utf8");

/** The page's stack file, without the namespace of its keys. */
const declared = parse(/^```yaml\n(.*?)^```/ms.exec(page)![1]!.replaceAll("postgres-cluster:", "")).config;

// Only the stack's name, the addresses and the buckets are replaced. Host 4 is the operator's machine.
test("the commands of Production in an hour work as written", async () => {
  await using resources = new AsyncDisposableStack();
  const hosts = resources.use(await Hosts.start(1));
  const minio = await startMinio(resources, hosts);
  const webhook = resources.use(startWebhookOutside(hosts));
  const s3 = await minio.createBucket("backups", "locked");
  await minio.createBucket("state");
  const cluster = resources.use(
    await TestCluster.create({
      ...declared,
      hosts: ["a", "b", "c"].map((name, at) => ({
        name,
        address: hosts.address(at + 1),
        docker: hosts.docker(at + 1),
      })),
      allow: [`${hosts.address(0)}/24`],
      backups: { ...declared.backups, s3 },
    }),
  );
  // A simulated host has no route to Debian's packages, and so cannot build an image.
  const image = imageOf({ stack: cluster.name });
  await distributeImage(engineAt(hosts.docker(1)), image, [], () => {});
  await engineAt(hosts.docker(1))
    .getImage(image.name)
    .tag({ repo: imageOf({ stack: "rehearsal" }).name });
  await hosts.loadBaseImage(1);
  for (const host of [2, 3, 4]) hosts.copyImages(1, host);
  await Promise.all([2, 3, 4].map((host) => hosts.boot(host)));
  writeFileSync(join(cluster.directory, "s3.crt"), s3.ca);
  const variables = {
    DOCKER_HOST: hosts.docker(4),
    AWS_ACCESS_KEY_ID: s3.accessKey,
    AWS_SECRET_ACCESS_KEY: secretKey,
    AWS_CA_BUNDLE: join(cluster.directory, "s3.crt"),
    PULUMI_PASSPHRASE: "correct horse",
    BACKUP_PASSPHRASE: "battery staple",
    SECRET_KEY: secretKey,
    WEBHOOK_URL: webhook.url,
  };
  cluster.before = [...hosts.from(4), "env", ...Object.entries(variables).map((each) => each.join("="))];
  const backend = `'s3://state?endpoint=https://${s3.endpoint}&s3ForcePathStyle=true&region=us-east-1'`;
  const steps = stepsOf(page.replaceAll(/\bprod\b/g, cluster.name).replaceAll("s3://acme-pulumi-state", backend));
  expect(steps).toHaveLength(5);

  const [, deployed, drilled, restored] = (await cluster.paste(scriptOf(steps.slice(0, -1)))).split("\u001e");
  expect(deployed).toMatch(patternOf(steps[1]!.output));
  expect(deployed).toMatch(/Object Lock|locked/);
  expect(drilled).toMatch(/pg-\d since .*pg-\d since/);
  expect(restored).toMatch(/current_database *\n-+\n app/);
  expect(webhook.heard()).not.toEqual([]);
  expect(await minio.mc("cat", `s3/backups/backup/${cluster.name}/backup.info`)).toMatch(/^Salted__/);

  for (const folder of [".pulumi-state", ".postgres-cluster"])
    rmSync(join(cluster.directory, folder), { recursive: true, force: true });
  const onLaptop = await cluster.paste(scriptOf(steps.slice(-1)));
  expect(onLaptop).toMatch(/replication works.*nothing changes.*postgresql:\/\/app:/s);
}, 1_500_000);
