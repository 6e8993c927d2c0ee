import { type Change, change, type Declared, difference } from "../../model/change.ts";
import { formatNumber } from "../../model/keys/parameters.ts";
import { pluralize } from "../../util/units.ts";
import { type BackupsSpec, locationOf } from "./keys.ts";

const encryptionRefusal = "the encryption of an existing repository cannot be changed: choose another folder or path";

function monthlyEdits(key: string, old = 0, current = 0): readonly Change[] {
  const which =
    current === 0 ? "all monthly backups" : `the monthly backups from before the last ${pluralize(current, "month")}`;
  return change(
    "reload",
    difference(key, old, current),
    [],
    current < old && `${which} are lost: the next backup deletes them`,
  );
}

function secondEdits(
  { second: old, encrypted: was }: BackupsSpec,
  { second, encrypted }: BackupsSpec,
): readonly Change[] {
  const describe = (each: typeof second) =>
    each && `${locationOf(each)}${each.host ? `, through host ${each.host}` : ""}`;
  const moved = difference("backups.second", describe(old), describe(second));
  if (!old || !second || moved.length > 0)
    return change("reload", moved, [], old && "the previous location keeps its backups, and gets no new ones");
  return [
    ...change("refused", difference("backups.second is encrypted", was, encrypted), [], encryptionRefusal),
    ...change(
      "reload",
      difference("backups.second.days", old.days, second.days),
      [],
      second.days < old.days && "older backups are removed",
    ),
    ...monthlyEdits("backups.second.monthly", old.monthly, second.monthly),
    ...change(
      "reload",
      difference("", old.repository.s3, second.repository.s3).map(() => "the connection settings of the second bucket"),
    ),
  ];
}

export function edits(
  { spec: { backups: old } }: Declared,
  { spec: { backups: current } }: Declared,
): readonly Change[] {
  if (!current)
    return old ? change("reload", ["backups are turned off"], [], "nothing can be restored from now on") : [];
  if (!old) return change("reload", ["backups are turned on"]);
  const moved = difference("backups", locationOf(old), locationOf(current));
  const days = difference("backups.days", old.days, current.days);
  const encrypted = moved.length === 0 ? difference("backups are encrypted", old.encrypted, current.encrypted) : [];
  const s3Of = ({ repository }: BackupsSpec) => moved.length === 0 && repository.s3;
  const queueOf = ({ maxQueue }: BackupsSpec) => maxQueue && formatNumber(maxQueue, "B");
  const movedWarning =
    "the new repository starts with a full backup; earlier states can only be restored from the old one";
  return [
    ...secondEdits(old, current),
    ...change("reload", moved, [], movedWarning),
    ...change(
      "reload",
      old.host && current.host ? difference("backups.host", old.host, current.host) : [],
      [],
      !current.repository.s3 && movedWarning,
    ),
    ...change("reload", days, [], current.days < old.days && "older backups are removed"),
    ...monthlyEdits("backups.monthly", old.monthly, current.monthly),
    ...change("refused", encrypted, [], encryptionRefusal),
    ...change("reload", [
      ...difference("backups.full", old.full, current.full),
      ...difference("backups.differential", old.differential, current.differential),
      ...difference("backups.maxQueue", queueOf(old), queueOf(current)),
      ...difference("backups.processes", old.processes, current.processes),
      ...difference("backups.restoreTest.schedule", old.restoreTest?.schedule, current.restoreTest?.schedule),
      ...difference("backups.restoreTest.folder", old.restoreTest?.folder, current.restoreTest?.folder),
      ...difference("backups.restoreTest.host", old.restoreTest?.host, current.restoreTest?.host),
      ...difference("backups.s3", s3Of(old), s3Of(current)).map(() => "the connection settings of the bucket"),
    ]),
  ];
}
