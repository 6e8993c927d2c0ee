import { runAs } from "../../postgres/asOwner.ts";
import { inTransaction, maxLockWaitMs, withLockRetry } from "../../replication/lockWaits.ts";
import type { Subscriber } from "./subscriber.ts";

/**
 * Drops `not valid` check constraints on a subscriber: older rows may violate them, and a subscriber checks every incoming row. Those of
 * domains stay dropped; those of tables are dropped only for table synchronization, and `repairTables` restores them. Returns whether any
 * was dropped.
 */
export async function dropNotValidChecks({ plan, local, publisher }: Subscriber): Promise<boolean> {
  const { rows: published } = await publisher.client.query(notValidChecksQuery);
  const { rows } = await local.client.query(`${notValidChecksQuery} and (contypid <> 0 or ${isBeingCopied})`);
  const toDrop = rows.filter(({ drop }) => published.some((each) => each.drop === drop));
  for (const { drop, relation } of toDrop) {
    const work = async () => {
      // A sync worker holds its table's lock until the copy ends. It is restarted automatically.
      await local.client.query("select pg_terminate_backend(pid) from pg_stat_subscription where relid = $1", [
        relation,
      ]);
      await runAs(local.client, plan.owner, drop);
    };
    await withLockRetry(local, () => inTransaction(local, work), maxLockWaitMs);
  }
  return toDrop.length > 0;
}

const notValidChecksQuery = `
  select case contypid when 0 then format('alter table %s drop constraint %I', conrelid::regclass, conname)
                       else format('alter domain %s drop constraint %I', contypid::regtype, conname) end as drop, conrelid as relation
    from pg_constraint where contype = 'c' and not convalidated and coninhcount = 0`;

const isBeingCopied = "conrelid in (select srrelid from pg_subscription_rel where srsubstate in ('i', 'd'))";
