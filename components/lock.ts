import { connect } from "node:net";
import type { Client } from "@grpc/grpc-js";
import * as pulumi from "@pulumi/pulumi";
import { ClusterLock } from "../src/lock/clusterLock.ts";
import type { ClusterPlan } from "../src/model/clusterPlan.ts";
import { writeStderr } from "../src/util/output.ts";
import { killTree } from "../src/util/processes.ts";
import { findPulumiProcess, isInline, log } from "./runtime.ts";

/**
 * Takes the cluster lock for an update. The program's process outlives Pulumi's last step, and releases the lock as it exits.
 * Under the `up` command it joins that command's lock, which so lasts even if only the command's own process is killed.
 */
export async function lockForUpdate(plan: ClusterPlan): Promise<void> {
  const cli = findPulumiProcess();
  const onLapse = (message: string) => {
    writeStderr(`${message}\n`);
    // After a mere error, Pulumi would finish the steps that it has begun.
    if (cli) killTree(cli.pid);
    if (!isInline()) process.exit(1);
  };
  const lock = await ClusterLock.of(plan, { command: "pulumi up", say: (line) => void log("warn", line), onLapse });
  await lock.acquire();
  if (isInline()) releaseAfterUpdate(lock, (pulumi.runtime.getMonitor() as unknown as Client).getChannel().getTarget());
  await lock.removeAbandoned();
}

/** The process of an inline program lives on. Its update has ended when Pulumi no longer listens at `address`. */
function releaseAfterUpdate(lock: ClusterLock, address: string): void {
  const [, hostname, port] = /([^:/]+):(\d+)$/.exec(address)!;
  const socket = connect(Number(port), hostname, () => {
    socket.destroy();
    setTimeout(releaseAfterUpdate, 200, lock, address).unref();
  });
  socket.on("error", () => void lock[Symbol.asyncDispose]());
}
