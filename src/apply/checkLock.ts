import { lockCluster } from "../lock/lockCluster.ts";
import { specFromEnvironment } from "../plan/recordedSpec.ts";

/** Fails while another command has the cluster lock. `pulumi destroy` runs no program that could hold it, but runs this first. */
export async function checkLock(): Promise<void> {
  await using _lock = await lockCluster(specFromEnvironment(process.env), "pulumi destroy", { excludesCopies: true });
}
