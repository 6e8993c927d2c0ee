"""Run by image.test.ts."""

import json
import threading
import unittest
import urllib.error
from http.server import BaseHTTPRequestHandler, HTTPServer
from io import BytesIO
from typing import Any, ClassVar

from faults import Fault, FaultTimer, health_of, find_faults
from host_reports import HostReports
from notify import Notifier
from notification_state import Notification
from thresholds import Sample, parse_samples
from webhook import Message, Webhook, payload, post, redacted_reason

SLOT = {
    "metric": "postgres_cluster_slot_kept_ratio",
    "above": 0.8,
    "unit": "share",
    "health": "degraded",
    "says": "slot {slot} holds back {value}",
}


def node(is_primary: int, *more: Sample) -> list[Sample]:
    return [Sample("patroni_primary", {}, is_primary), Sample("patroni_postgres_running", {}, 1), *more]


def config(*nodes: str, **more: Any) -> dict[str, Any]:
    return {"cluster": "shop", "more": "more", "nodes": nodes, "entrances": [], "limits": [], **more}


def fault(health: str, text: str) -> Fault:
    return Fault(health, text, text)


class Faults(unittest.TestCase):
    def test_unreachable_containers_and_a_missing_primary(self) -> None:
        self.assertEqual(find_faults({"a": node(1), "b": node(0)}, config("a", "b")), [])
        found = find_faults({"a": None, "b": node(0)}, config("a", "b"))
        self.assertEqual([each.text for each in found], ["a does not answer", "no node accepts writes"])
        self.assertEqual(health_of(found), "down")
        self.assertEqual(find_faults({"a": None}, config("a"))[-1].text, "no node answers")
        found = find_faults({"a": node(1), "proxy": None}, config("a", entrances=["proxy"]))
        self.assertEqual(found[-1].text, "clients cannot connect")

    def test_limits_of_alerts(self) -> None:
        sent = list(parse_samples('postgres_cluster_slot_kept_ratio{slot="cdc"} 0.91\n'))
        found = find_faults({"a": node(1, *sent)}, config("a", limits=[SLOT]))
        self.assertEqual([each.text for each in found], ["slot cdc holds back 91 %"])

    def test_a_fault_lasts_while_its_figures_change(self) -> None:
        now = [0.0]
        timer = FaultTimer(lambda: now[0])
        held = lambda share: find_faults(
            {"a": node(1, Sample(SLOT["metric"], {"slot": "cdc"}, share))}, config("a", limits=[SLOT])
        )
        self.assertEqual(timer(held(0.81)), [])
        now[0] = 31
        self.assertEqual([each.text for each in timer(held(0.92))], ["slot cdc holds back 92 %"])
        now[0] = 40
        self.assertEqual(
            (timer([]), timer.seconds_without_worse("healthy"), timer.seconds_without_worse("down")), ([], 9, 40)
        )
        self.assertEqual(timer(held(0.95)), [])

    def test_missing_metrics_are_no_recovery(self) -> None:
        now = [0.0]
        timer = FaultTimer(lambda: now[0])
        for part, without_outage in (("disk", 100), ("server", 0)):
            now[0] += 100
            unknown = Sample("postgres_cluster_unknown_seconds", {"part": part}, 100)
            self.assertEqual(timer(find_faults({"a": node(1, unknown)}, config("a"))), [])
            self.assertEqual(timer.seconds_without_worse("healthy"), 0)
            self.assertEqual(timer.seconds_without_worse("degraded"), without_outage)


class Sharing(unittest.TestCase):
    def setUp(self) -> None:
        self.kept, self.has_etcd, self.now = dict[str, str](), True, 0.0
        self.hosts = {name: HostReports(self.call_etcd, lambda: self.now) for name in "ab"}

    def call_etcd(self, path: str, body: Any) -> Any:
        if not self.has_etcd:
            raise OSError("there is no etcd")
        if path == "put":
            self.kept[body["key"]] = body["value"]
        return {"kvs": [{"key": key, "value": value} for key, value in self.kept.items()]}

    def share(self, name: str, *own: Fault) -> list[str]:
        others = [each for each in self.hosts if each != name]
        return [each.text for each in self.hosts[name].share(name, own, others, "start it")]

    def test_each_host_knows_what_the_others_have_found(self) -> None:
        self.share("b", fault("degraded", "backups fail"))
        self.assertEqual(self.share("a"), ["backups fail"])
        self.assertEqual(self.hosts["a"].share("a", [], [], ""), [])  # b is no longer declared
        self.has_etcd = False
        self.assertEqual(self.share("a"), ["backups fail"])
        self.has_etcd = True
        self.assertEqual(self.share("b") + self.share("a"), [])

    def test_a_missing_or_stale_report_is_a_fault(self) -> None:
        silent = ["b does not report on the containers of its host"]
        self.assertEqual(self.share("a"), silent)
        self.assertEqual(self.share("b") + self.share("a"), [])
        self.now = 50
        self.assertEqual(self.share("a"), silent)
        self.share("b")
        self.assertEqual(self.share("a"), [])


class Etcd:
    def __init__(self) -> None:
        self.sent: Notification | None = None

    def read(self) -> Notification | None:
        return self.sent

    def claim(self, before: Notification | None, after: Notification | None) -> bool:
        if self.sent != before:
            return False
        self.sent = after
        return True

    def release(self, before: Notification | None, after: Notification) -> None:
        self.claim(after, before)


class Host:
    """With a webhook that it reaches or not."""

    def __init__(self, etcd: Etcd) -> None:
        self.now, self.reaches, self.heard = 0.0, True, list[str]()
        self.webhook = Webhook(lambda: self.now, self.send)
        self.webhook.configure("https://example.com")
        self.notifier = Notifier(etcd, self.webhook)

    def send(self, _: str, message: Message, ca: str) -> None:
        if not self.reaches:
            raise OSError("no route to host")
        self.heard.append(f"{message.health}: {'; '.join(message.reasons)}" if message.reasons else message.text)

    def __call__(self, *faults: Fault, quiet: float = 60) -> list[str]:
        self.now += 1000
        self.heard = []
        self.notifier(config(), faults, faults, quiet)
        return self.heard


class Notifications(unittest.TestCase):
    def test_each_change_once_by_one_host(self) -> None:
        etcd = Etcd()
        hosts = [Host(etcd), Host(etcd)]
        sent = lambda *faults, quiet=60: [text for host in hosts for text in host(*faults, quiet=quiet)]
        silent, no_primary = fault("degraded", "b is silent"), fault("down", "no primary")
        # While a cluster is made, nothing has been well for long yet.
        self.assertEqual(sent(silent), [])
        self.assertEqual(sent(quiet=0), [])
        self.assertEqual(sent(), ["shop is healthy. Changes will be reported here"])
        self.assertEqual(sent(), [])
        self.assertEqual(sent(silent), ["degraded: b is silent"])
        self.assertEqual(sent(silent), [])
        self.assertEqual(sent(silent, no_primary), ["down: no primary; b is silent"])
        # A flapping fault is reported once.
        self.assertEqual(sent(quiet=10), [])
        self.assertEqual(sent(silent, no_primary), [])
        self.assertEqual(sent(), ["shop is healthy again"])

    def test_a_cluster_that_was_never_healthy(self) -> None:
        host, old = Host(Etcd()), fault("degraded", "packages are old")
        self.assertEqual(host(fault("down", "no primary"), quiet=300), [])
        self.assertEqual(host(old, quiet=300), ["degraded: packages are old"])

    def test_a_lasting_fault_does_not_hide_later_ones(self) -> None:
        etcd = Etcd()
        host = Host(etcd)
        old, new = fault("degraded", "packages are old"), fault("degraded", "b is silent")
        host()
        host(old)
        self.assertEqual(host(old, new), [])
        assert etcd.sent
        etcd.sent = etcd.sent._replace(at=etcd.sent.at - 3600)
        self.assertEqual(host(old, new), ["degraded: packages are old; b is silent"])

    def test_a_loss_is_sent_at_once_while_the_cluster_is_degraded(self) -> None:
        host = Host(Etcd())
        old, loss = fault("degraded", "b is silent"), fault("degraded", "backups are lost")._replace(min_duration=0)
        host()
        host(old)
        self.assertEqual(host(old, loss), ["degraded: b is silent; backups are lost"])
        self.assertEqual(host(old, loss), [])

    def test_a_new_url_gets_the_current_state(self) -> None:
        host = Host(Etcd())
        host()
        host.webhook.configure("https://example.com/other")
        self.assertEqual(host(), ["shop is healthy. Changes will be reported here"])
        self.assertEqual(host(), [])

    def test_another_host_sends_what_one_cannot_deliver(self) -> None:
        etcd = Etcd()
        cut_off, other = Host(etcd), Host(etcd)
        other()
        cut_off.reaches = False
        silent = fault("degraded", "b is silent")
        self.assertEqual(cut_off(silent), [])
        self.assertEqual([each.labels for each in cut_off.webhook.metrics()], [{"reason": "no route to host"}])
        self.assertEqual(other(silent), ["degraded: b is silent"])
        cut_off.reaches = True
        self.assertEqual(cut_off(silent), [])

    def test_a_first_message_that_comes_late_speaks_of_no_fault(self) -> None:
        host = Host(Etcd())
        host.reaches = False
        host()
        host.reaches = True
        self.assertEqual(host(), ["shop is healthy. Changes will be reported here"])

    def test_an_undelivered_fault_is_reported_later(self) -> None:
        host = Host(Etcd())
        host()
        host.reaches = False
        host(fault("down", "no primary"))
        host()
        host.reaches = True
        (late,) = host()
        self.assertIn("shop is healthy again\nEarlier notification that could not be delivered: shop is down", late)
        self.assertIn("Cause: no primary", late)
        self.assertEqual(host(), [])

    def test_a_new_url_is_not_told_healthy_while_a_fault_is_pending(self) -> None:
        host = Host(Etcd())
        host()
        host.heard.clear()
        host.webhook.configure("https://example.com/other")
        host.notifier(config(), [], [fault("down", "no primary")], 0)
        self.assertEqual(host.heard, [])


class Webserver(BaseHTTPRequestHandler):
    """Responds with the status in its path, and records the requests."""

    heard: ClassVar[list[tuple[str | None, Any]]] = []

    def do_POST(self) -> None:  # noqa: N802, its name in Python's library
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.heard.append((self.headers["Authorization"], json.loads(body)))
        self.send_response(int(self.path[1:4]))
        self.send_header("Location", "/200")
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


class Posting(unittest.TestCase):
    def test_what_arrives(self) -> None:
        with HTTPServer(("127.0.0.1", 0), Webserver) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            address = f"127.0.0.1:{server.server_port}"
            message = Message("shop", "down", ["a"], "text")
            post(f"http://me:p%40ss@{address}/200/ü", message)
            self.assertEqual(
                Webserver.heard, [("Basic bWU6cEBzcw==", message._asdict() | {"reasons": ["a"], "causes": []})]
            )
            # Following a redirect would drop the message.
            with self.assertRaises(urllib.error.HTTPError):
                post(f"http://{address}/301", message)
            server.shutdown()

    def test_each_service_gets_its_form(self) -> None:
        message = Message("shop", "down", ["a"], "shop is down: slot <!channel> of @everyone & *b*")
        self.assertEqual(
            payload("hooks.slack.com", message), {"text": "shop is down: slot &lt;!channel&gt; of @everyone &amp; *b*"}
        )
        discord = payload("discord.com", message)
        self.assertEqual(discord["content"], r"shop is down: slot <!channel\> of @everyone & \*b\*")
        self.assertEqual(discord["allowed_mentions"], {"parse": []})
        self.assertEqual(payload("example.com", message)["reasons"], ["a"])

    def test_teams_gets_a_card(self) -> None:
        message = Message("shop", "down", ["a"], "shop is down: a\nmore")
        sent = payload("example.com", message, "/workflows/1/triggers/manual/paths/invoke")
        card = sent["attachments"][0]["content"]
        self.assertEqual((sent["type"], card["type"], sent["reasons"]), ("message", "AdaptiveCard", ["a"]))
        self.assertEqual([each["inlines"][0]["text"] for each in card["body"]], ["shop is down: a", "more"])

    def test_the_address_stays_secret(self) -> None:
        url = "https://hooks.slack.com/services/T0/secret"
        refused = urllib.error.HTTPError(url, 404, "Not Found", {}, BytesIO(b"no_service"))  # type: ignore[arg-type]
        self.assertEqual(redacted_reason(refused, url), "HTTP Error 404: Not Found no_service")
        self.assertNotIn("secret", redacted_reason(ValueError(f"unknown url type: {url!r}"), url))

    def test_no_part_of_the_url_is_reported(self) -> None:
        url = "https://me:hunter2@example.com/hook/s3cretpath?key=s3cretkey"
        answers = [
            "Cannot POST /hook/s3cretpath?key=s3cretkey",
            "no such hook: s3cretpath, of me:hunter2",
            "see /login?next=%2Fhook%2Fs3cretpath%3Fkey%3Ds3cretkey",
            f"{'-' * 193} s3cretkey",  # only the beginning of an answer is read
        ]
        for answer in answers:
            refused = urllib.error.HTTPError(url, 404, "Not Found", {}, BytesIO(answer.encode()))  # type: ignore[arg-type]
            self.assertNotRegex(redacted_reason(refused, url), "s3cret|hunter2")

    def test_an_address_with_a_typo_is_called_that(self) -> None:
        for url in ("example.com/s3cret", "me:s3cret@example.com/", '"https://example.com/s3cret"', "https://[/s3cret"):
            webhook = Webhook(lambda: 1)
            webhook.configure(url)
            self.assertFalse(webhook.deliver(Message("shop", "down", ["a"], "text")))
            self.assertRegex(webhook.reason, "does not begin with https://|Invalid IPv6 URL")
