import { allowList } from "../features/allowList/feature.ts";
import { backups } from "../features/backups/feature.ts";
import { slots } from "../features/cdc/feature.ts";
import { copies } from "../features/copies/feature.ts";
import { databases } from "../features/databases/feature.ts";
import { directPorts } from "../features/directPorts/feature.ts";
import { logging } from "../features/logging/feature.ts";
import { logical } from "../features/logical/feature.ts";
import { maxLag } from "../features/maxLag/feature.ts";
import { monitoring } from "../features/monitoring/feature.ts";
import { notify } from "../features/notify/feature.ts";
import { pooling } from "../features/pooler/feature.ts";
import { serverCertificate } from "../features/serverCertificate/feature.ts";
import { sites } from "../features/sites/feature.ts";
import type { Feature } from "../model/feature.ts";

/** All optional features, in the order in which they are read and planned. */
export const features: readonly Feature[] = [
  logical,
  databases,
  slots,
  pooling,
  allowList,
  directPorts,
  maxLag,
  sites,
  serverCertificate,
  backups,
  copies,
  monitoring,
  notify,
  logging,
];
