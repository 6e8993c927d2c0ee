"""Point-in-time recovery from the repository, to a target on any timeline."""

import contextlib
import datetime
import json
import math
import os
import re
import shutil
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

import tablespaces
from archived_wal import Archive
from direct_access import require_reachable
from disk_space import NoDiskSpace
from files import rename_folder, read_text, write_text
from past_versions import current_environment, describe_absence
from pgbackrest import CORES, pgbackrest
from programs import Failure, Log
from repository import info, newest_archived_timeline
from restore_files import restore, staged_data, staging_folder
from restored_server import (
    Server,
    last_replayed_position,
    last_replayed_time,
    query_restored,
    read_log,
    run_in_each_database,
    stop,
)
from timeline_conflict import ROLLED_BACK, cut_ancestors, history_roots, may_be_unarchived, read_conflict
from wal import (
    SEGMENT,
    History,
    Timelines,
    as_lsn,
    find_newest,
    find_position,
    find_time,
    histories,
    is_on_path,
    is_wal_file,
    newest_commit,
    position,
    target_timeline,
)
from wal_directory import mark_ready
from wal_end import record_restore

# For a subscriber that is restored to its publisher's target: without WAL after the target, the latest state is restored, and without a
# backup before it, nothing is.
FOLLOWS = "--follows"
# Written by the `restore` command: a query that returns the statements which set the current passwords.
PASSWORDS = "/run/postgresql/passwords.sql"


class TargetNotCovered(Failure):
    """This stanza does not cover the target. The stanza of another PostgreSQL version may."""


class NoBackup(TargetNotCovered):
    """No backup can be recovered to the target."""


def restore_server(stanza: str, data: str, options: list[str], log: Log) -> str | None:
    """Restores into `data`, which must not exist, for a new cluster or an in-place restore. Returns the time that recovery reached, or None
    if nothing was restored (see FOLLOWS). After a failure, the staging folder stays for the next attempt."""
    try:
        server, reached = restore_to_target(stanza, data, options, log)
        try:
            reject_upgrade_replica()
            drop_subscriptions()
            if os.path.exists(PASSWORDS):
                query_restored("postgres", f"{read_text(PASSWORDS)}\n\\gexec")
            known = query_restored("postgres", "select oid from pg_tablespace")
        finally:
            stop(server)
        copy = staged_data(data)
        queue_new_timeline(copy)
        record_restore(copy)
        os.remove(f"{copy}/replay.log")
        volume = os.path.dirname(data)
        if not os.path.exists(f"{volume}/data"):
            # A new cluster starts with its own settings. With those of the original, it would run the original's jobs too.
            with contextlib.suppress(FileNotFoundError):
                os.remove(f"{copy}/patroni.dynamic.json")
        make_site_primary(f"{copy}/patroni.dynamic.json")
        tablespaces.move_restored(copy, volume, f"{volume}/tablespaces-{int(time.time())}", known)
        rename_folder(copy, data)
        shutil.rmtree(staging_folder(data))
        return reached
    except TargetNotCovered as failure:
        if FOLLOWS in options and isinstance(failure, NoBackup):
            shutil.rmtree(staging_folder(data), ignore_errors=True)
            return None
        log(json.dumps({"uncovered": True}))
        raise
    except NoDiskSpace:
        shutil.rmtree(staging_folder(data), ignore_errors=True)
        raise


def restore_to_target(
    stanza: str, data: str, options: list[str], log: Log, oid: int | None = None
) -> tuple[Server, str]:
    """Restores the last backup in the target's history, and returns the server and the time reached. pgBackRest alone would follow the
    newest timeline. `oid`: that of the database in `--before-drop`, if an earlier attempt has found it."""
    requested = dict(each.removeprefix("--").split("=", 1) for each in options if each != FOLLOWS)
    require_reachable(stanza)
    found = info(stanza)
    backups = found["backup"]
    if not backups and not found["monthly"] and (absence := describe_absence(stanza)):
        raise NoBackup(absence)
    for each in found["monthly"]:
        if each["label"] == requested.get("set"):
            return restore_monthly(stanza, data, each, requested, log, taken_timelines(found))
    with Archive(stanza) as archive:
        roots = history_roots(backups)
        timelines = cut_ancestors(archive.timelines(), roots)
        if dropped_name := requested.get("before-drop"):
            at = find_drop(archive, timelines, backups, dropped_name, log, oid)
            requested = {**requested, "type": "lsn", "target": at, "target-action": "promote"}
        since = next((position(each["lsn"]["start"]) for each in backups if each["label"] == requested.get("set")), 0)
        target = find_target(archive, timelines, requested, FOLLOWS in options, log, since)
        wal_end = int(min(target.position, archive.end(target.timeline, target.moment)))
        newest = None if target.stops else newest_commit(timelines, target.timeline, archive.last_commit)
        if newest and may_be_unarchived(read_conflict(stanza), timelines, roots, target.moment):
            raise Failure(
                f"{ROLLED_BACK}. Writes from then until the next backup cannot be restored: give an earlier time with --to"
            )
    try:
        backup = find_backup(backups, timelines, target, requested.get("set"))
    except NoBackup as failure:
        raise NoBackup(f"{failure}{suggest_monthly(found['monthly'], target.moment)}") from None
    until = {name: requested[name] for name in ("type", "target", "target-action") if target.stops}
    chosen = {**until, "target-timeline": target_timeline(backup, target.timeline), "set": backup["label"]}

    def restore_with(values: Mapping[str, str]) -> Server:
        arguments = [f"--{name}={value}" for name, value in values.items()]
        return restore(stanza, data, backup, arguments, log, wal_end=wal_end, cores=CORES, taken=taken_timelines(found))

    server = restore_with(chosen)
    output = read_log(staged_data(data))
    if dropped_name and (successor := valid_databases().get(dropped_name)) not in (None, oid):
        # The dropped database had been renamed, as by an earlier `restore --database`, and another one had taken its name.
        stop(server)
        log(f"restoring again, to a later LSN: that `drop database` removed another database than {dropped_name}")
        return restore_to_target(stanza, data, options, log, successor)
    if until.get("type") == "time" and (dropped := invalid_databases()):
        # Recovery continues up to the first commit after the target time, and `drop database` removes its files before it commits.
        stop(server)
        log(f"restoring again, to an earlier LSN: the files of {dropped} were removed before the next commit")
        history = History(target.timeline, tuple(sorted(timelines[target.timeline].ancestors.items())))
        stopped_at = last_replayed_position(output)  # that commit was read but not applied
        with Archive(stanza) as archive:
            last_commit = archive.last_before(history, position(backup["lsn"]["stop"]), stopped_at)
        server = restore_with({**chosen, "type": "lsn", "target": as_lsn(last_commit)})
    reached = last_replayed_time(output) or format_time(backup["timestamp"]["stop"])
    if newest and last_replayed_position(output) < newest.position:
        stop(server)
        raise Failure(
            f"recovery ended at {reached}, but the repository has WAL up to {format_time(newest.at)}: a file in between"
            " is missing or damaged. To restore the state before the gap, give an earlier time with --to"
        )
    log(f"restored to {reached}")
    if not dropped_name and (dropped := invalid_databases()):
        log(f"{dropped} is unusable: `drop database` had already begun. To get it back, give an earlier time with --to")
    return server, reached


def restore_monthly(
    stanza: str, data: str, backup: Mapping[str, Any], requested: Mapping[str, str], log: Log, taken: int
) -> tuple[Server, str]:
    if "type" in requested:
        raise Failure(f"{backup['label']} is a monthly backup, which can only be restored as it is: leave out --to")
    options = ["--type=immediate", "--target-action=promote", f"--set={backup['label']}"]
    wal_end = position(backup["lsn"]["stop"])
    server = restore(stanza, data, backup, options, log, wal_end=wal_end, cores=CORES, taken=taken)
    reached = last_replayed_time(read_log(staged_data(data))) or format_time(backup["timestamp"]["stop"])
    log(f"restored to {reached}")
    return server, reached


def suggest_monthly(monthly: list[dict[str, Any]], moment: float) -> str:
    earlier = [each for each in monthly if each["timestamp"]["stop"] <= moment < math.inf]
    if not earlier:
        return ""
    ended, label = format_time(earlier[-1]["timestamp"]["stop"]), earlier[-1]["label"]
    return f". For the monthly backup of {ended}, give --backup {label} instead of --to"


def taken_timelines(stanza_info: dict[str, Any]) -> int:
    """The newest timeline that the repository has now, also with `--repository-at`. The restored server must begin a later one."""
    # The index is that of `--repository-at`: an intruder may have overwritten the current one.
    return newest_archived_timeline(stanza_info, env=current_environment())


def invalid_databases() -> str:
    """The restored server's half-dropped databases, separated by commas; empty if there are none."""
    return ", ".join(query_restored("postgres", "select datname from pg_database where datconnlimit = -2"))


def valid_databases() -> dict[str, int]:
    """The OIDs of the restored server's databases by name, without the half-dropped ones."""
    query = "select jsonb_object_agg(datname, oid::int8) from pg_database where datconnlimit <> -2"
    return json.loads("".join(query_restored("postgres", query)))


def find_drop(
    archive: Archive, timelines: Timelines, backups: list[dict[str, Any]], name: str, log: Log, oid: int | None = None
) -> str:
    """The LSN of the last WAL record before the files of the database `name` were removed. WAL has only the OID, which is looked up in the
    backups unless it is given. For a database newer than every backup, this takes the last drop of an OID that no backup knows."""
    log(f"searching for `drop database {name}` in the WAL")
    known: dict[int, str] = {}
    since = position(backups[-1]["lsn"]["start"]) if backups else 0
    for backup in reversed(backups):
        listed = json.loads(pgbackrest(archive.stanza, "info", f"--set={backup['label']}", "--output=json"))
        known |= {each["oid"]: each["name"] for each in listed[0]["backup"][0]["database-ref"]}
        if name in known.values():
            since = position(backup["lsn"]["start"])
            break
    if oid is not None:
        known = {oid: name}
    timeline = find_newest(archive.active_timelines(timelines), archive.last_commit)
    history = History(timeline, tuple(sorted(timelines[timeline].ancestors.items())))
    names = [history.file(number) for number in range(since // SEGMENT, archive.end(timeline) // SEGMENT)]
    for _file, records in archive.search(names, "Database", log):
        for record in reversed(records):
            drop = re.search(r"prev (\S+), desc: DROP dir \d+/(\d+)", record)
            if drop and known.get(int(drop[2]), None if name in known.values() else name) == name:
                return drop[1]
    raise Failure(f"the archived WAL has no `drop database {name}`: give a time with --to")


class Target(NamedTuple):
    timeline: int
    # Whether recovery must stop at the target, rather than at the end of the WAL.
    stops: bool
    # The backup must have ended before this Unix time and this WAL position.
    moment: float = math.inf
    position: float = math.inf


def find_target(
    archive: Archive, timelines: Timelines, requested: Mapping[str, str], or_newest: bool, log: Log, since: int = 0
) -> Target:
    """`since`: the position before which no restore point is searched."""
    if not timelines:
        raise NoBackup("the repository has no WAL of this server, so no backup can be restored")
    kind, wanted = requested.get("type"), requested.get("target", "")
    if kind is None:
        return Target(find_newest(archive.active_timelines(timelines), archive.last_commit), stops=False)
    if kind == "name":
        log(f"searching for the restore point {wanted}")
        found = archive.find_restore_point(wanted, since, log)
        if found is None:
            where = " after that backup" if since else ""
            raise TargetNotCovered(f"there is no restore point {wanted} in the archived WAL{where}")
        timeline, at = found
        return Target(timeline, stops=True, position=at)
    if kind == "lsn":
        timeline = find_position(timelines, position(wanted), archive.end)
        if timeline is None:
            raise Failure(f"the archived WAL ends before {wanted}")
        return Target(timeline, stops=True, position=position(wanted))
    moment = datetime.datetime.fromisoformat(wanted)
    timeline, stops = find_time(timelines, moment.timestamp(), archive.last_commit)
    if not stops and archive.newest_at < moment.timestamp() and not or_newest:
        newest = archive.last_commit(timeline)
        known = f"the last commit is at {format_time(newest.at, moment.tzinfo)}" if newest else "there is no commit"
        raise Failure(f"no WAL was archived after that time: {known}. To restore the latest state, leave out --to")
    return Target(timeline, stops, moment=moment.timestamp())


def find_backup(
    backups: list[dict[str, Any]], timelines: Timelines, target: Target, label: str | None
) -> dict[str, Any]:
    """The last backup that ended before the target and is in its history; with `label`, only that backup. Raises NoBackup."""
    for backup in reversed(backups):
        at, backup_timeline = position(backup["lsn"]["stop"]), int(backup["archive"]["stop"][:8], 16)
        is_before = backup["timestamp"]["stop"] < target.moment and at <= target.position
        if (
            label in (None, backup["label"])
            and is_before
            and is_on_path(timelines, target.timeline, backup_timeline, at)
        ):
            return backup
    raise NoBackup(
        f"the backup {label} cannot be recovered to that target: `backups` lists the available ones"
        if label
        else "there is no backup of this version of PostgreSQL from before that target: `backups` shows what can be restored"
    )


def format_time(at: float, zone: datetime.tzinfo | None = datetime.UTC) -> str:
    return datetime.datetime.fromtimestamp(at, zone).isoformat(" ", "seconds")


def reject_upgrade_replica() -> None:
    """Rejects data from the replicating side of an upgrade, which lacks sequences and large objects, and at first all rows."""
    if query_restored("postgres", "select current_setting('postgres_cluster.entrance', true)") == ["closed"]:
        raise TargetNotCovered("at that time, clients wrote to another version of PostgreSQL")


def drop_subscriptions() -> None:
    """Drops all subscriptions: a copy of a subscriber must not consume changes that are meant for the original."""
    run_in_each_database("""select format('alter subscription %I disable', subname),
            format('alter subscription %I set (slot_name = none)', subname), format('drop subscription %I', subname)
        from pg_subscription where subdbid = (select oid from pg_database where datname = current_database())""")


def make_site_primary(path: str) -> None:
    """With two sites, the site of the restored node becomes primary, whichever site the backup was taken on (see `site_rule`)."""
    config = json.loads(read_text(path, absent="{}"))
    if "site" in config:
        config.pop("standby_cluster", None)
        write_text(path, json.dumps({**config, "site": {"term": int(time.time()), "alone": True}}))


def queue_new_timeline(data: str) -> None:
    """Queues the restored server's new timeline for archiving, which was off during recovery."""
    folder = f"{data}/pg_wal"
    names = os.listdir(folder)
    known = histories(names)
    # Except the last file, which is still being written.
    complete = sorted(name for name in names if is_wal_file(name) and int(name[:8], 16) == max(known, default=0))[:-1]
    for name in [*(f"{each:08X}.history" for each in known), *complete]:
        mark_ready(folder, name)
