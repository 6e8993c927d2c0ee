import { dataChecks } from "../cluster/nodes/dataChecks.ts";
import type { RuntimeFeature } from "../cluster/runtimeFeature.ts";
import { allowList } from "../features/allowList/runtime.ts";
import { backups } from "../features/backups/runtime.ts";
import { slots } from "../features/cdc/runtime.ts";
import { clientHosts } from "../features/clientHosts/runtime.ts";
import { copies } from "../features/copies/runtime.ts";
import { invalidIndexes } from "../features/databases/interruptedWork.ts";
import { databases } from "../features/databases/runtime.ts";
import { directPorts } from "../features/directPorts/runtime.ts";
import { drain } from "../features/drain/runtime.ts";
import { logical } from "../features/logical/runtime.ts";
import { maxLag } from "../features/maxLag/runtime.ts";
import { pooling } from "../features/pooler/runtime.ts";
import { serverCertificate } from "../features/serverCertificate/runtime.ts";
import { sites } from "../features/sites/runtime.ts";
import { tuning } from "../features/tuning/runtime.ts";
import { upgrade } from "../features/upgrade/runtime.ts";

/** The parts of the features that act on a running cluster, in the order in which `up` calls them. */
export const runtimeFeatures: readonly RuntimeFeature[] = [
  drain,
  dataChecks,
  backups,
  copies,
  pooling,
  clientHosts,
  allowList,
  directPorts,
  maxLag,
  sites,
  serverCertificate,
  tuning,
  databases,
  invalidIndexes,
  slots,
  logical,
  upgrade,
];
