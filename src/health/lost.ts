import { allowDataLoss } from "../apply/environment.ts";
import { run } from "../core/command.ts";
import type { ClusterSpec } from "../core/spec.ts";
import { UserError } from "../core/userError.ts";
import { fail } from "./finding.ts";
import type { Leader, Mend } from "./live.ts";

/** A declared object that the primary does not have. */
export interface Absent {
  /** `database shop` */
  readonly name: string;
  /** Whether a spec declares it. */
  isDeclaredIn(spec: ClusterSpec): boolean;
  /** What creating it does not bring back: "its tables and rows". */
  readonly contents: string;
  /** How to get that back, where there is a way. */
  readonly recovery?: string | undefined;
}

/**
 * Creates a declared object, unless it is lost: the last `up` had made it, and it is gone. An empty one in its place would hide the
 * loss, so `status` reports it, and `up` fails unless data loss is allowed. Subscribers and an upgrade's other version are only copies.
 */
export async function createUnlessLost(
  leader: Leader,
  mend: Mend,
  absent: Absent,
  create: () => Promise<unknown>,
): Promise<void> {
  const { name, contents, recovery } = absent;
  const last = leader.isEntrance ? await leader.lastApplied() : undefined;
  if (last === undefined || !absent.isDeclaredIn(last)) return mend(`create ${name}`, create);
  const detail = `${name} existed after the last \`up\`, and is gone, with ${contents}`;
  const recreate = `${run("up")} --stack ${leader.plan.stack} --allow-data-loss`;
  const remedy = `${recovery ? `${recovery}. Or create` : "create"} it again without ${contents}: \`${recreate}\``;
  const refuse = () =>
    Promise.reject(
      new UserError(`The ${detail}.\nWhat to do: ${remedy} (with plain Pulumi: ${allowDataLoss}=1 pulumi up)`),
    );
  await mend(
    `create ${name} again, without ${contents}`,
    process.env[allowDataLoss] ? create : refuse,
    fail("lost", detail, remedy),
  );
}
