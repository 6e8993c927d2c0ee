"""Adds the node's metrics to Patroni's `GET /metrics`, which requires the cluster's certificate.

Prometheus, `status` and the status page read them. `GET /hour` has a summary of the last hour, for clusters without Prometheus.
"""

import logging
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

from archive_queue import dropped_metrics
from bootstrap_election import declared_nodes
from drained_hosts import drained_containers
from metrics import Metric, disk_metrics, render
from metrics_history import MetricsHistory, summary
from node_metrics import HOME, NODE_HELP, certificate_metrics, disk_usage_metrics, memory_metrics, package_metrics
from patching import add_endpoint, wrap
from patroni.api import RestApiHandler
from repository_host import has_standby
from server_metrics import ServerMetrics
from site_link import SiteLink
from site_topology import topology

SAMPLE_INTERVAL = 30  # seconds
logger = logging.getLogger(__name__)


class MetricsEndpoint:
    def __init__(self, patroni: Any, site_link: SiteLink) -> None:
        self.patroni, self.site_link = patroni, site_link
        self.server = ServerMetrics()
        self.history = MetricsHistory(f"{HOME}/metrics-history.json")
        self.logged_errors: set[str] = set()
        self.collected_at: dict[str, float] = {}

    def apply(self) -> None:
        wrap(RestApiHandler, "do_GET_metrics", self.respond)
        add_endpoint(RestApiHandler, "hour", lambda: self.history.samples)
        threading.Thread(target=self.record_history, daemon=True).start()

    def respond(self, original: Callable[[Any], None], handler: Any) -> None:
        write = RestApiHandler.write_response  # from the class: a handler may serve several requests
        handler.write_response = lambda status, body, **options: write(handler, status, body + self.text(), **options)
        original(handler)

    def text(self) -> str:
        return render(self.collect(), NODE_HELP)

    def collect(self) -> list[Metric]:
        """Collects all metrics. A part that fails affects neither the others nor Patroni's response; `unknown_seconds` reports it."""
        parts: dict[str, Callable[[], Iterable[Metric]]] = {
            "disk": lambda: [*disk_metrics(HOME), *disk_usage_metrics(self.server.sizes.result)],
            "memory": memory_metrics,
            "certificate": certificate_metrics,
            "packages": package_metrics,
            "archive": dropped_metrics,
            "server": self.server_metrics,
        }
        found: list[Metric] = []
        for part, collect_part in parts.items():
            now = time.monotonic()
            try:
                found += collect_part()
                self.collected_at[part] = now
            except Exception as error:
                if type(error).__name__ not in self.logged_errors:
                    self.logged_errors.add(type(error).__name__)
                    logger.exception("cannot collect the %s metrics", part)
            found.append(Metric("unknown_seconds", now - self.collected_at.setdefault(part, now), {"part": part}))
        drained = drained_containers()
        found += [Metric("drained", 1, {"container": each}) for each in sorted(drained)]
        if "backup" in drained and not has_standby():  # the size of the queue still has its alert
            found = [each for each in found if each.name != "archive_waiting_seconds"]
        if self.patroni.ha.is_standby_cluster():
            found.append(Metric("primary_site_silent_seconds", self.site_link.silence()))
        elif (lag := self.site_link.lag.seconds_and_bytes) and not drained.issuperset(topology().remote):
            found += [Metric("standby_site_lag_seconds", lag[0]), Metric("standby_site_lag_bytes", lag[1])]
        return [*found, Metric("memory_kills_recent", self.recent_kills(found))]

    def recent_kills(self, found: list[Metric]) -> float:
        now = sum(each.value for each in found if each.name == "memory_kills_total")
        recent = [each for each in self.history.samples if each["at"] > time.time() - 600]
        before = [each.get("memory_kills_total", now) for each in recent]
        return now - min(before, default=now)

    def server_metrics(self) -> list[Metric]:
        name, scope = self.patroni.postgresql.name, self.patroni.config["scope"]
        standbys = {*declared_nodes(scope), *topology().remote} - {name} - drained_containers()
        found = self.server.collect(sorted(standbys))
        # Patroni's own metrics report a server that is not running.
        if not found and self.patroni.postgresql.state == "running":
            raise TimeoutError("PostgreSQL is running, but does not respond to the metrics query")
        return found

    def record_history(self) -> None:
        while True:
            sample = summary(self.collect(), f"{self.patroni.postgresql.data_dir}/pg_wal")
            self.history.add(round(time.time()), sample)
            time.sleep(SAMPLE_INTERVAL)
