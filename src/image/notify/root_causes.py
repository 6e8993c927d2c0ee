"""Groups faults into root causes and their consequences."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from faults import NEVER, SEVERITY, Config, Fault, health_of

# By kind of fault: the kinds that explain it, the likeliest first. A role stands for the outage of such a container.
# The table must have no cycle.
CAUSES: dict[str, list[str]] = {
    "no primary": ["node", "PostgresArbiterDown", "arbiter", "PostgresPaused"],
    "no route": ["no primary"],
    "no entrance": ["no primary", "proxy", "no route"],
    "no report without etcd": ["PostgresArbiterDown", "arbiter"],
    "PostgresArbiterDown": ["arbiter"],
    "PostgresFailsafe": ["PostgresArbiterDown", "arbiter"],
    "PostgresStandbyMissing": ["node", "PostgresSendersTaken"],
    "PostgresCommitsWait": ["PostgresStandbyMissing", "node"],
    "PostgresLockQueue": ["PostgresCommitsWait"],
    "PostgresConnectionsTaken": ["PostgresCommitsWait", "PostgresLockQueue"],
    "PostgresPoolWaits": ["no primary", "PostgresCommitsWait", "PostgresLockQueue", "PostgresConnectionsTaken"],
    "PostgresReplayBehind": ["PostgresReplayBlocked"],
    "PostgresSiteDisconnected": ["no primary", "node"],
    "PostgresSiteLag": ["node", "PostgresSiteDisconnected", "PostgresReplayBlocked"],
    "PostgresSiteLagBytes": ["node", "PostgresSiteLag"],
    "PostgresSubscriptionStands": ["no primary", "no entrance"],
    "PostgresSlotNearLimit": ["node", "PostgresSubscriptionStands"],
    "PostgresArchiveWaits": ["backup", "PostgresBackupFails"],
    "PostgresArchiveQueueFills": ["backup", "PostgresBackupFails"],
    "PostgresWalDropped": ["backup", "PostgresBackupFails"],
    "PostgresArchiveGap": ["PostgresBackupFails", "PostgresWalDropped"],
    "PostgresBackupFails": ["no primary"],
    "PostgresBackupLate": ["PostgresBackupFails"],
    "PostgresBackupUnproven": ["PostgresBackupFails", "PostgresBackupLate"],
}


class Cause(NamedTuple):
    text: str
    remedy: str
    consequences: Sequence[str]


def host_faults(found: Sequence[Fault], config: Config, reporting: Collection[str]) -> list[Fault]:
    """A fault for each host that shows no sign of life. `reporting`: the notifiers that are known to run."""
    unreachable = {each.instance for each in found if each.kind == "unreachable"}
    faults: list[Fault] = []
    for name, host in config.get("hosts", {}).items():
        scraped = config["containers"].keys() & host["containers"]
        if scraped and scraped <= unreachable and host["notifier"] not in reporting:
            text = f"host {name} ({host['address']}) does not answer"
            remedy = f"start the host and its Docker, or repair the network. If those work: {config['start']}"
            faults.append(Fault("degraded", text, text, NEVER, "host", name, remedy))
    return faults


def host_of(container: str, config: Config) -> str | None:
    return next((name for name, host in config.get("hosts", {}).items() if container in host["containers"]), None)


def root_causes(lasting: Sequence[Fault], found: Sequence[Fault], config: Config) -> list[Cause]:
    """Explains `lasting`, worst first. A cause may be any of `found`: some faults count later than their effects."""
    groups: dict[tuple[str, str], list[tuple[Fault, Fault]]] = {}
    for fault in lasting:
        root = root_of(fault, found, config)
        groups.setdefault((root.kind, root.remedy), []).append((root, fault))
    causes: list[Cause] = []
    for group in sorted(groups.values(), key=lambda pairs: -SEVERITY.index(health_of(each for _, each in pairs))):
        roots = dict.fromkeys(root.text for root, _ in group)
        consequences = dict.fromkeys(fault.text for _, fault in group if fault.text not in roots)
        causes.append(Cause("; ".join(roots), group[0][0].remedy, list(consequences)))
    return causes


def root_of(fault: Fault, found: Sequence[Fault], config: Config) -> Fault:
    for each in found:
        if each.kind == "host" and each.instance == host_of(fault.instance, config):
            return each
    for kind in CAUSES.get(fault.kind, []):
        for each in found:
            if kind_as_cause(each, config) == kind and is_related(each, fault, config):
                return root_of(each, found, config)
    return fault


def kind_as_cause(fault: Fault, config: Config) -> str | None:
    is_outage = fault.kind in ("unreachable", "PostgresServerDown")
    return config.get("roles", {}).get(fault.instance) if is_outage else fault.kind


def is_related(cause: Fault, effect: Fault, config: Config) -> bool:
    """Whether two faults whose kinds fit also concern the same slot, node, Patroni cluster or site."""
    if effect.slot:
        return effect.slot.removeprefix("subscriber_") == cause.instance.replace("-", "_")
    if effect.kind in ("PostgresReplayBehind", "PostgresLockQueue", "PostgresConnectionsTaken"):
        return cause.instance == effect.instance
    if kind_as_cause(cause, config) != "node":
        return True
    if effect.kind.startswith("PostgresSite"):
        return site_of(cause.instance, config) != site_of(effect.instance, config)
    scope = next((nodes for nodes in config["scopes"] if effect.instance in nodes), config["nodes"])
    return cause.instance in scope


def site_of(container: str, config: Config) -> str | None:
    return config.get("hosts", {}).get(host_of(container, config), {}).get("site")
