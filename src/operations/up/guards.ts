import type { Guards } from "../../cluster/guard.ts";
import { allowListGuards } from "../../features/allowList/preflight.ts";
import { backupGuards } from "../../features/backups/preflight.ts";
import { slotGuards } from "../../features/cdc/preflight.ts";
import { databaseGuards } from "../../features/databases/preflight.ts";
import { drainGuards } from "../../features/drain/preflight.ts";
import { loggingGuards } from "../../features/logging/preflight.ts";
import { logicalGuards } from "../../features/logical/preflight.ts";
import { siteGuards } from "../../features/sites/preflight.ts";
import { tuningGuards } from "../../features/tuning/preflight.ts";
import { lossGuards } from "../../reconcile/losses.ts";
import { clusterGuards, declarationGuards } from "../../reconcile/refusals.ts";
import { hostLossGuards } from "../hostLoss/guard.ts";
import { previewGuards } from "./previewGuards.ts";
import { hostGuards, stateGuards } from "./targetGuards.ts";

/**
 * Every guard of `up`, `preview` and plain Pulumi. The user sees the first that does not pass. Losses come last, so
 * that nobody accepts them for an edit that is refused anyway.
 */
export const guards: readonly Guards[] = [
  backupGuards,
  declarationGuards,
  hostGuards,
  stateGuards,
  drainGuards,
  allowListGuards,
  tuningGuards,
  loggingGuards,
  hostLossGuards,
  siteGuards,
  databaseGuards,
  slotGuards,
  logicalGuards,
  clusterGuards,
  previewGuards,
  lossGuards,
];
