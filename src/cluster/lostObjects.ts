import type { ClusterSpec } from "../model/clusterSpec.ts";
import { fail } from "../model/finding.ts";
import { allowDataLoss } from "../pulumi/programVariables.ts";
import { commandLine } from "../util/commandLine.ts";
import { UserError } from "../util/userError.ts";
import type { PrimaryContext, Repair } from "./runtimeFeature.ts";

/** A declared object that the primary does not have. */
export interface MissingObject {
  /** Kind and name, such as `database shop`. */
  readonly name: string;
  isDeclaredIn(spec: ClusterSpec): boolean;
  /** What recreating the object does not bring back, such as "its tables and rows". */
  readonly contents: string;
  /** How to recover the contents, if that is possible. */
  readonly recovery?: string | undefined;
}

/**
 * Creates a declared object, unless it is lost: it existed after the last `up`, and is gone. An empty replacement would
 * hide the loss, so `status` reports it, and `up` fails unless data loss is allowed. Subscribers and the other side of
 * an upgrade are only copies, so their objects are always created.
 */
export async function createUnlessLost(
  primary: PrimaryContext,
  repair: Repair,
  missing: MissingObject,
  create: () => Promise<unknown>,
): Promise<void> {
  const { name, contents, recovery } = missing;
  const specs = primary.servesClients ? await primary.appliedSpecs() : [];
  if (specs.length === 0 || !specs.every(missing.isDeclaredIn)) return repair(`create ${name}`, create);
  const detail = `${name} existed after the last \`up\`, and is gone, with ${contents}`;
  const recreate = `${commandLine("up")} --stack ${primary.plan.stack} --allow-data-loss`;
  const remedy = `${recovery ? `${recovery}. Or create` : "create"} it again without ${contents}: \`${recreate}\``;
  const refuse = () =>
    Promise.reject(
      new UserError(`The ${detail}.\nWhat to do: ${remedy} (with plain Pulumi: ${allowDataLoss}=1 pulumi up)`),
    );
  await repair(
    `create ${name} again, without ${contents}`,
    primary.recreateLost ? create : refuse,
    fail("lost", detail, remedy),
  );
}
