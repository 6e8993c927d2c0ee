"""Derives the cluster's faults from the metrics of its containers, with the same thresholds as `status`."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from metrics import PREFIX
from thresholds import Limit, Sample, exceeded, fill_template, format_value

MIN_DURATION = 30  # seconds that a fault must last to count, since restarts and failovers are normal
PLANNED_DOWNTIME = 300  # the same for an unreachable container that an upgrade creates or replaces
NEVER = math.inf  # the same for a condition that causes no notification, but limits what one may claim
SEVERITY = ["healthy", "degraded", "down"]

Config = Mapping[str, Any]  # config.json, as src/features/notify/feature.ts renders it
Scraped = Mapping[str, Sequence[Sample] | None]  # by container; None if it does not respond


class Fault(NamedTuple):
    health: str
    text: str
    name: str  # the text without numbers, which change while the fault lasts
    min_duration: float = MIN_DURATION  # 0 for a loss of WAL or backups, which is sent at once
    kind: str = ""  # the name of an alert, or lower-case words for a rule of this program
    instance: str = ""  # the container; empty for a fault of the whole cluster
    remedy: str = ""
    slot: str = ""


def find_faults(scraped: Scraped, config: Config, host_local: Sequence[Fault] = ()) -> list[Fault]:
    """All faults. `host_local` has those of the containers that can be scraped only on their own host."""
    found = [*container_faults(scraped, config), *host_local]
    answering = {name: samples for name in config["nodes"] if (samples := scraped[name])}
    primaries = [name for name, samples in answering.items() if is_primary(samples)]
    entrances = config["entrances"]
    for kind, text, applies in [
        ("no primary", "no node answers", not answering),
        ("no primary", "no node accepts writes", answering and not primaries),
        ("split brain", "several nodes report that they are the primary (split brain)", len(primaries) > 1),
        ("no entrance", "clients cannot connect", entrances and unusable(found).issuperset(entrances)),
    ]:
        if applies:
            found.append(Fault("down", text, text, kind=kind))
    # Without the primary's metrics, blocked commits would seem to have recovered.
    for name in primaries:
        if any(values_of(answering[name], f"{PREFIX}unknown_seconds", part="server")):
            text = f"the primary, {name}, does not report its metrics"
            found.append(Fault("down", text, text, NEVER, "primary unknown", name))
    return found


def values_of(samples: Sequence[Sample], name: str, **labels: str) -> list[float]:
    return [each.value for each in samples if each.name == name and labels.items() <= each.labels.items()]


def is_primary(samples: Sequence[Sample]) -> bool:
    """Patroni keeps reporting the role of a server that has stopped."""
    return all(any(values_of(samples, name)) for name in ("patroni_primary", "patroni_postgres_running"))


def unusable(faults: Iterable[Fault]) -> set[str]:
    """The containers that cannot serve clients."""
    return {each.instance for each in faults if each.kind in ("unreachable", "no route", "PostgresServerDown")}


def container_faults(scraped: Scraped, config: Config) -> list[Fault]:
    """The faults that follow from one container's metrics alone."""
    found: list[Fault] = []
    for name, samples in sorted(scraped.items()):
        if samples:
            found += [alert_fault(name, limit, sample) for limit, sample in exceeded(samples, config["limits"])]
            found += caveats(name, samples)
            if name in config["entrances"] and not reaches_primary(samples):
                text = f"{name} cannot reach a primary"
                found.append(Fault("degraded", text, text, kind="no route", instance=name))
        else:
            text = f"{name} does not answer"
            min_duration = PLANNED_DOWNTIME if name in config.get("planned", []) else MIN_DURATION
            found.append(Fault("degraded", text, text, min_duration, "unreachable", name, config.get("start", "")))
    return found


def reaches_primary(proxy: Sequence[Sample]) -> bool:
    names = ("haproxy_backend_active_servers", "haproxy_backend_backup_servers")
    return any(value for name in names for value in values_of(proxy, name, proxy="primary"))


def alert_fault(instance: str, limit: Limit, sample: Sample) -> Fault:
    labels = {**sample.labels, "instance": instance}
    fields = {**labels, "value": format_value(sample.value, limit.get("unit"))}
    return Fault(
        health=limit["health"],
        text=fill_template(limit["says"], fields),
        name=fill_template(limit["says"], labels),
        min_duration=0 if limit.get("isLoss") else max(MIN_DURATION, limit.get("lasts", 0)),
        kind=limit.get("name", ""),
        instance=instance,
        remedy=fill_template(limit.get("remedy", ""), fields),
        slot=labels.get("slot", ""),
    )


def caveats(instance: str, samples: Sequence[Sample]) -> Iterator[Fault]:
    """Conditions below the alerts' thresholds. They prevent the news of a recovery, or the claim that backups work."""
    if any(values_of(samples, f"{PREFIX}unknown_seconds")):
        text = f"{instance} does not report all its metrics"
        yield Fault("degraded", text, text, NEVER, "metrics unknown", instance)
    for text, applies in {
        "the last backup attempt has failed": any(values_of(samples, f"{PREFIX}backup_failures")),
        "files are missing in the repository": any(values_of(samples, f"{PREFIX}backup_damage")),
        "no backup has been found yet": 0 in values_of(samples, f"{PREFIX}backup_timestamp_seconds"),
    }.items():
        if applies:
            yield Fault("healthy", text, text, NEVER, "backup caveat", instance)


def health_of(faults: Iterable[Fault]) -> str:
    return max((each.health for each in faults), key=SEVERITY.index, default="healthy")


class FaultTimer:
    """Filters faults down to those that have lasted for their minimum duration."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self.clock, self.since = clock, dict[str, float]()
        self.last = dict.fromkeys(SEVERITY, clock())

    def __call__(self, found: Sequence[Fault]) -> list[Fault]:
        now = self.clock()
        self.last |= {each.health: now for each in found}
        self.since = {each.name: self.since.get(each.name, now) for each in found}
        return [each for each in found if now - self.since[each.name] >= each.min_duration]

    def seconds_without_worse(self, health: str) -> float:
        """Seconds since a fault more severe than `health` was last seen."""
        worse = SEVERITY[SEVERITY.index(health) + 1 :]
        return self.clock() - max((self.last[each] for each in worse), default=0)
