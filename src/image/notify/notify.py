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
from collections.abc import Mapping, Sequence
from typing import Any

import certificate
from faults import SEVERITY, Fault, FaultTimer, Sample, container_faults, find_faults, health_of, parse_samples
from files import read_text
from metrics import render, serve_metrics
from notification_state import Notification, NotificationStore, next_notification
from webhook import WEBHOOK_HELP, Message, Webhook

FOLDER = "/etc/postgres-cluster/notify"
PORT = 8011
INTERVAL = 10  # seconds


def scrape(url: str) -> list[Sample] | None:
    try:
        context = certificate.client_context() if url.startswith("https:") else None
        with urllib.request.urlopen(url, timeout=5, context=context) as response:
            return list(parse_samples(response.read().decode()))
    except (OSError, http.client.HTTPException, ValueError):
        return None


def scrape_all(urls: Mapping[str, str]) -> dict[str, list[Sample] | None]:
    return {name: scrape(url) for name, url in urls.items()}


def host_local_faults(config: Mapping[str, Any], store: NotificationStore) -> list[Fault]:
    """The faults, from all hosts, of containers that can be scraped only on their own host."""
    by_host, name = config.get("beside", {}), socket.gethostname().partition(".")[0]
    if name not in by_host:
        return []
    own = container_faults(scrape_all(by_host[name]), config["limits"], config.get("planned", []))
    return store.share(name, own, [other for other in by_host if other != name])


def message_of(config: Mapping[str, Any], faults: Sequence[Fault], is_recovery: bool) -> Message:
    cluster, health = config["cluster"], health_of(faults)
    reasons = list(dict.fromkeys(each.text for each in sorted(faults, key=lambda each: -SEVERITY.index(each.health))))
    if reasons:
        text = f"{cluster} is {health}: {'; '.join(reasons)}\n{config['more']}"
    else:
        text = f"{cluster} is healthy again" if is_recovery else f"{cluster} is healthy. Changes will be reported here"
    return Message(cluster, health, reasons, text)


def log(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


class Notifier:
    """Sends the notification that is due, unless another host does."""

    def __init__(self, store: Any, webhook: Webhook) -> None:
        self.store, self.webhook = store, webhook
        self.undelivered: Message | None = None  # the message whose delivery failed
        self.known: Notification | None = None  # the last sent notification at that time

    def __call__(self, config: Mapping[str, Any], faults: Sequence[Fault], stable_for: float) -> None:
        before = self.store.read()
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
        message = message_of(config, faults, is_recovery)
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
    notifier = Notifier(store, webhook)
    render_metrics = lambda: render(webhook.metrics(), WEBHOOK_HELP)
    threading.Thread(target=serve_metrics, args=(PORT, render_metrics), daemon=True).start()
    while True:
        config = json.loads(read_text(f"{FOLDER}/config.json"))  # `up` may have changed it
        store.members = config.get("etcd_by_notifier", {}).get(socket.gethostname().partition(".")[0], config["etcd"])
        webhook.configure(read_text(f"{FOLDER}/url").strip(), read_text(f"{FOLDER}/ca.crt"))
        faults = timer([*find_faults(scrape_all(config["containers"]), config), *host_local_faults(config, store)])
        notifier(config, faults, timer.seconds_without_worse(health_of(faults)))
        time.sleep(INTERVAL)


if __name__ == "__main__":
    main()
