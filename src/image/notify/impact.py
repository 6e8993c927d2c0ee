"""Says what faults mean for clients and for the backups. Claims that something works only if its metrics show that."""

from collections.abc import Sequence

from faults import Config, Fault, unusable
from root_causes import host_of, site_of

# By kind of fault. Of these, the first that applies is reported.
OUTAGES = {
    "no primary": "clients cannot write",
    "no entrance": "clients cannot connect",
    "split brain": "clients may write to different primaries, and lose those writes",
    "PostgresCommitsWait": "clients' commits are blocked",
    "PostgresConnectionsTaken": "new connections to {instance} are refused",
    "PostgresDatabaseClosed": "the clients of a database cannot write",
    "primary unknown": "it is unknown whether clients can write",
}
LIMITATIONS = {
    "PostgresLockQueue": "some wait for a lock",
    "PostgresPoolWaits": "some wait for a pooled connection",
    "PostgresCrashesForMemory": "sessions on {instance} are interrupted",
    "PostgresPagesDamaged": "queries on {instance} may fail",
    "PostgresReplayBlocked": "reads on {instance} are stale",
    "PostgresReplayBehind": "reads on {instance} are stale",
    "PostgresSubscriptionStands": "reads on {instance} are stale",
}
BACKUP_FAULTS = {
    "PostgresBackupsLost": "backups have vanished, so point-in-time recovery no longer reaches as far back",
    "PostgresWalDropped": "point-in-time recovery does not cover new commits until the next backup has finished",
    "PostgresArchiveWaits": "WAL archiving is behind, so point-in-time recovery lacks the latest changes",
    "PostgresArchiveQueueFills": "WAL archiving is behind, so point-in-time recovery lacks the latest changes",
    "PostgresArchiveGap": "point-in-time recovery does not cover new commits until the next backup has finished",
    "PostgresBackupFails": "backups fail, and point-in-time recovery may not work",
    "no primary": "no backups are taken without a primary; point-in-time recovery ends at the last archived WAL",
}
BACKUP_DOUBTS = ("PostgresBackupLate", "PostgresBackupUnproven", "backup caveat", "primary unknown", "split brain")


def client_impact(found: Sequence[Fault], config: Config, notifier: str) -> str:
    silent_hosts = {each.instance for each in found if each.kind == "host"}
    if outages := phrases(OUTAGES, found):
        # In a network partition, the other side may have a primary and serve its clients.
        return f"{outages[0]}, as seen from host {host_of(notifier, config)}" if silent_hosts else outages[0]
    limitations = phrases(LIMITATIONS, found)
    for name, role in config.get("roles", {}).items():
        is_subscriber = role == "node" and name not in [*config["nodes"], *config.get("planned", [])]
        is_lost = name in unusable(found) or host_of(name, config) in silent_hosts
        if is_lost and (is_subscriber or role.startswith(("proxy", "pool"))):
            limitations.append(f"{name} is unavailable")
    return f"clients can write, but {' and '.join(limitations)}" if limitations else "clients can write"


def recovery_impact(found: Sequence[Fault], config: Config, notifier: str) -> str:
    """Whether backups and point-in-time recovery work, as far as `notifier` can see."""
    unknown = "it is unknown whether backups and point-in-time recovery work"
    if "roles" not in config:  # the configuration of an earlier release
        return unknown
    if "backup" not in config["roles"]:
        return "backups are turned off, so there is no point-in-time recovery"
    outages = {(each.kind, each.instance) for each in found}
    available = [
        name
        for name in ("backup", "backup-standby")
        if name in config["roles"]
        and name not in config.get("drained", ())
        and outages.isdisjoint({("unreachable", name), ("host", host_of(name, config))})
    ]
    if not available:
        return "the backup service is unavailable, so point-in-time recovery may lack the latest changes"
    host = host_of(available[0], config)
    found = [each for each in found if not each.instance.endswith("-second")]  # the first repository does not need it
    if failures := phrases(BACKUP_FAULTS, found):
        return failures[0]
    for each in found:
        if each.kind in BACKUP_DOUBTS or (each.kind.startswith("no report") and host_of(each.instance, config) == host):
            return f"{unknown}: {each.text}"
    if (site := site_of(available[0], config)) != site_of(notifier, config):
        return f"{unknown}: only site {site} monitors them"
    return "backups and point-in-time recovery work"


def phrases(by_kind: dict[str, str], found: Sequence[Fault]) -> list[str]:
    texts = [by_kind[kind].format(instance=each.instance) for kind in by_kind for each in found if each.kind == kind]
    return list(dict.fromkeys(texts))
