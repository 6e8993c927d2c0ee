import { backups } from "./backups/live.ts";
import { databases } from "./databases/live.ts";
import { unfinished } from "./databases/unfinished.ts";
import type { Live } from "./health/live.ts";
import { logical } from "./logical/live.ts";
import { pooling } from "./pooling/live.ts";
import { slots } from "./slots/live.ts";
import { upgrade } from "./upgrade/live.ts";

/** The capabilities' parts that work on a running cluster, in the order in which `up` calls them. */
export const live: readonly Live[] = [backups, pooling, databases, unfinished, slots, logical, upgrade];
