#!/usr/bin/python3
"""Notifies a webhook when the cluster becomes degraded or down, and when it is healthy again.

Runs on each host and scrapes the containers itself, since the machine that deploys may be off.
"""

import hashlib
import http.client
import json
import signal
import socket
import sys
import threading
import time
import urllib.request
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import certificate
from drained_hosts import drained_containers
from faults import SEVERITY, Config, Fault, FaultTimer, Scraped, container_faults, find_faults, health_of
from files import read_text
from host_reports import HostReports
from impact import client_impact, recovery_impact
from metrics import render, serve_metrics
from notification_state import Notification, NotificationStore, next_notification
from root_causes import host_faults, root_causes, site_of
from thresholds import Sample, parse_samples
from webhook import WEBHOOK_HELP, Message, Webhook

FOLDER = "/etc/postgres-cluster/notify"
PORT = 8011
INTERVAL = 10  # seconds
NAME = socket.gethostname().partition(".")[0]


def scrape(url: str) -> list[Sample] | None:
    try:
        context = certificate.client_context() if url.startswith("https:") else None
        with urllib.request.urlopen(url, timeout=5, context=context) as response:
            return list(parse_samples(response.read().decode()))
    except (OSError, http.client.HTTPException, ValueError):
        return None


def scrape_all(urls: Mapping[str, str]) -> Scraped:
    """Scrapes concurrently, so that the timeouts of a dead host do not add up and delay this host's report."""
    with ThreadPoolExecutor(max(1, len(urls))) as pool:
        return dict(zip(urls, pool.map(scrape, urls.values()), strict=True))


def without_drained(config: Config, drained: Collection[str]) -> Config:
    """The configuration for the containers that are in service."""
    lists = {key: [name for name in config[key] if name not in drained] for key in ("nodes", "entrances")}
    by_name = {
        key: {name: value for name, value in config.get(key, {}).items() if name not in drained}
        for key in ("containers", "beside")
    }
    return {**config, **lists, **by_name, "drained": drained}


def observe(config: Config, reports: HostReports) -> list[Fault]:
    """All current faults, however short."""
    by_notifier = config.get("beside", {})
    if NAME not in by_notifier:
        return find_faults(scrape_all(config["containers"]), config)
    others = [each for each in by_notifier if each != NAME and site_of(each, config) == site_of(NAME, config)]
    own = container_faults(scrape_all(by_notifier[NAME]), config)
    host_local = reports.share(NAME, own, others, config.get("start", ""))
    reporting = [NAME, *(each for each in others if reports.age(each) < 2 * INTERVAL)]
    found = find_faults(scrape_all(config["containers"]), config, host_local)
    return [*found, *host_faults(found, config, reporting)]


def message_of(config: Config, lasting: Sequence[Fault], found: Sequence[Fault], is_recovery: bool) -> Message:
    """Reports `lasting`. Their impact and their causes are judged by all current faults, `found`."""
    cluster, health = config["cluster"], health_of(lasting)
    worst_first = sorted(lasting, key=lambda each: -SEVERITY.index(each.health))
    reasons = list(dict.fromkeys(each.text for each in worst_first))
    clients, recovery = client_impact(found, config, NAME), recovery_impact(found, config, NAME)
    causes = root_causes(worst_first, found, config)
    if causes:
        lines = [f"{cluster} is {health}: {clients}.", f"{recovery[0].upper()}{recovery[1:]}."]
    elif is_recovery:
        lines = [f"{cluster} is healthy again"]
    else:
        lines = [f"{cluster} is healthy. Changes will be reported here"]
    for cause in causes:
        lines += [f"Cause: {cause.text}", f"What to do: {cause.remedy}" if cause.remedy else config["more"]]
        if cause.consequences:
            lines.append(f"Consequences: {'; '.join(cause.consequences)}")
    return Message(cluster, health, reasons, "\n".join(lines), clients, recovery, [each._asdict() for each in causes])


def log(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


class Notifier:
    """Sends the notification that is due, unless another host does."""

    def __init__(self, store: Any, webhook: Webhook) -> None:
        self.store, self.webhook = store, webhook
        self.undelivered: Message | None = None  # the message whose delivery failed
        self.known: Notification | None = None  # the last sent notification at that time

    def __call__(self, config: Config, faults: Sequence[Fault], found: Sequence[Fault], stable_for: float) -> None:
        before = self.store.read()
        if not faults and health_of(found) != "healthy":
            return  # too early to report a fault, but the cluster is not known to be healthy
        if before != self.known:
            self.undelivered = None  # another host has sent it
        to, now = hashlib.sha256(self.webhook.url.encode()).hexdigest()[:16], time.time()
        after = next_notification(before, faults, stable_for, to, now) or (
            before._replace(at=now) if before and self.undelivered else None
        )
        if after is None or not self.webhook.is_due or not self.store.claim(before, after):
            return
        undelivered = self.undelivered
        is_recovery = any(each and each.health != after.health for each in (undelivered, before))
        message = message_of(config, faults, found, is_recovery)
        late = (
            f"\nEarlier notification that could not be delivered: {undelivered.text}"
            if undelivered and undelivered.health != message.health
            else ""
        )
        if self.webhook.deliver(message._replace(text=message.text + late)):
            self.undelivered = None
            log(f"notification sent: {message.health}")
        else:
            self.store.release(before, after)
            self.known = before
            # Keeps the undelivered fault: `healthy` alone would be no news.
            self.undelivered = message if faults or not undelivered else undelivered
            log(f"cannot deliver the notification ({message.health}), will retry: {self.webhook.reason}")


def main() -> None:
    # PID 1 ignores signals that it has no handler for, and Docker would wait for two minutes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    timer, store, webhook = FaultTimer(time.monotonic), NotificationStore(), Webhook(time.monotonic)
    notifier, reports = Notifier(store, webhook), HostReports(store.call_etcd, time.monotonic)
    render_metrics = lambda: render(webhook.metrics(), WEBHOOK_HELP)
    threading.Thread(target=serve_metrics, args=(PORT, render_metrics), daemon=True).start()
    while True:
        while NAME in (drained := drained_containers()):
            time.sleep(INTERVAL)
        config = without_drained(json.loads(read_text(f"{FOLDER}/config.json")), drained)  # `up` may have changed it
        store.members = config.get("etcd_by_notifier", {}).get(NAME, config["etcd"])
        webhook.configure(read_text(f"{FOLDER}/url").strip(), read_text(f"{FOLDER}/ca.crt"))
        found = observe(config, reports)
        faults = timer(found)
        notifier(config, faults, found, timer.seconds_without_worse(health_of(faults)))
        time.sleep(INTERVAL)


if __name__ == "__main__":
    main()
