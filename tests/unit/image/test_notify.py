"""Run by image.test.ts."""

import json
import threading
import unittest
import urllib.error
from http.server import BaseHTTPRequestHandler, HTTPServer
from io import BytesIO
from typing import Any, ClassVar

from faults import Fault, Lasting, Measure, health_of, judge, measures_in
from notify import Teller
from told import Memory, Told
from webhook import Message, Webhook, payload, post, reason_of

SLOT = {
    "metric": "postgres_cluster_slot_kept_ratio",
    "above": 0.8,
    "unit": "share",
    "health": "degraded",
    "says": "slot {slot} holds back {value}",
}


def node(leads: int, *more: Measure) -> list[Measure]:
    return [Measure("patroni_primary", {}, leads), *more]


def config(*nodes: str, **more: Any) -> dict[str, Any]:
    return {"cluster": "shop", "more": "more", "nodes": nodes, "entrances": [], "limits": [], **more}


def fault(health: str, what: str) -> Fault:
    return Fault(health, what, what)


class Judging(unittest.TestCase):
    def test_who_is_silent_and_who_leads(self) -> None:
        self.assertEqual(judge({"a": node(1), "b": node(0)}, config("a", "b")), [])
        found = judge({"a": None, "b": node(0)}, config("a", "b"))
        self.assertEqual([each.what for each in found], ["a does not answer", "no node accepts writes"])
        self.assertEqual(health_of(found), "down")
        self.assertEqual(judge({"a": None}, config("a"))[-1].what, "no node answers")
        found = judge({"a": node(1), "proxy": None}, config("a", entrances=["proxy"]))
        self.assertEqual(found[-1].what, "no client gets in")

    def test_limits_of_alerts(self) -> None:
        told = list(measures_in('postgres_cluster_slot_kept_ratio{slot="cdc"} 0.91\npatroni_primary{scope="x"} 1\n'))
        found = judge({"a": told}, config("a", limits=[SLOT]))
        self.assertEqual([each.what for each in found], ["slot cdc holds back 91%"])

    def test_a_fault_lasts_while_its_figures_change(self) -> None:
        now = [0.0]
        lasting = Lasting(lambda: now[0])
        held = lambda share: judge(
            {"a": node(1, Measure(SLOT["metric"], {"slot": "cdc"}, share))}, config("a", limits=[SLOT])
        )
        self.assertEqual(lasting(held(0.81)), [])
        now[0] = 31
        self.assertEqual([each.what for each in lasting(held(0.92))], ["slot cdc holds back 92%"])
        now[0] = 40
        self.assertEqual((lasting([]), lasting.quiet("healthy"), lasting.quiet("down")), ([], 9, 40))
        self.assertEqual(lasting(held(0.95)), [])


class Sharing(unittest.TestCase):
    def test_each_host_knows_what_the_others_have_found(self) -> None:
        kept, answers = dict[str, str](), [True]

        class Shared(Memory):
            def ask(self, path: str, body: Any) -> Any:
                if not answers[0]:
                    raise OSError("there is no etcd")
                if path == "put":
                    kept[body["key"]] = body["value"]
                return {"kvs": [{"key": key, "value": value} for key, value in kept.items()]}

        a, b, failed = Shared(), Shared(), fault("degraded", "backups fail")
        self.assertEqual((a.share("a", [], ["b"]), kept), ([], {}))
        self.assertEqual(b.share("b", [failed], ["a"]), [failed])
        self.assertEqual(a.share("a", [], ["b"]), [failed])
        self.assertEqual(a.share("a", [], ["c"]), [])  # b is no longer declared
        answers[0] = False
        self.assertEqual(a.share("a", [], ["b"]), [failed])
        answers[0] = True
        self.assertEqual(b.share("b", [], ["a"]) + a.share("a", [], ["b"]), [])


class Etcd:
    def __init__(self) -> None:
        self.told: Told | None = None

    def read(self) -> Told | None:
        return self.told

    def claim(self, before: Told | None, after: Told | None) -> bool:
        if self.told != before:
            return False
        self.told = after
        return True

    def give_back(self, before: Told | None, after: Told) -> None:
        self.claim(after, before)


class Host:
    """With a webhook that it reaches or not."""

    def __init__(self, etcd: Etcd) -> None:
        self.now, self.reaches, self.heard = 0.0, True, list[str]()
        self.webhook = Webhook(lambda: self.now, self.send)
        self.webhook.use("https://example.com")
        self.teller = Teller(etcd, self.webhook)

    def send(self, _: str, message: Message, authority: str) -> None:
        if not self.reaches:
            raise OSError("no route to host")
        self.heard.append(message.text)

    def __call__(self, *faults: Fault, quiet: float = 60) -> list[str]:
        self.now += 1000
        self.heard = []
        self.teller(config(), faults, quiet)
        return self.heard


class Telling(unittest.TestCase):
    def test_each_change_once_by_one_host(self) -> None:
        etcd = Etcd()
        hosts = [Host(etcd), Host(etcd)]
        told = lambda *faults, quiet=60: [text for host in hosts for text in host(*faults, quiet=quiet)]
        silent, nobody = fault("degraded", "b is silent"), fault("down", "nobody leads")
        # While a cluster is made, nothing has been well for long yet.
        self.assertEqual(told(silent), [])
        self.assertEqual(told(quiet=0), [])
        self.assertEqual(told(), ["shop is healthy. It is told here when that changes"])
        self.assertEqual(told(), [])
        self.assertEqual(told(silent), ["shop is degraded: b is silent\nmore"])
        self.assertEqual(told(silent), [])
        self.assertEqual(told(silent, nobody), ["shop is down: nobody leads; b is silent\nmore"])
        # What comes and goes is told once.
        self.assertEqual(told(quiet=10), [])
        self.assertEqual(told(silent, nobody), [])
        self.assertEqual(told(), ["shop is healthy again"])

    def test_a_cluster_that_was_never_healthy(self) -> None:
        host, old = Host(Etcd()), fault("degraded", "packages are old")
        self.assertEqual(host(fault("down", "nobody leads"), quiet=300), [])
        self.assertEqual(host(old, quiet=300), ["shop is degraded: packages are old\nmore"])

    def test_a_lasting_fault_does_not_hide_later_ones(self) -> None:
        etcd = Etcd()
        host = Host(etcd)
        old, new = fault("degraded", "packages are old"), fault("degraded", "b is silent")
        host()
        host(old)
        self.assertEqual(host(old, new), [])
        assert etcd.told
        etcd.told = etcd.told._replace(at=etcd.told.at - 3600)
        self.assertEqual(host(old, new), ["shop is degraded: packages are old; b is silent\nmore"])

    def test_another_address_is_told_how_it_is(self) -> None:
        host = Host(Etcd())
        host()
        host.webhook.use("https://example.com/other")
        self.assertEqual(host(), ["shop is healthy. It is told here when that changes"])
        self.assertEqual(host(), [])

    def test_another_host_tells_what_one_can_not(self) -> None:
        etcd = Etcd()
        cut_off, other = Host(etcd), Host(etcd)
        other()
        cut_off.reaches = False
        silent = fault("degraded", "b is silent")
        self.assertEqual(cut_off(silent), [])
        self.assertEqual([each.labels for each in cut_off.webhook.metrics()], [{"reason": "no route to host"}])
        self.assertEqual(other(silent), ["shop is degraded: b is silent\nmore"])
        cut_off.reaches = True
        self.assertEqual(cut_off(silent), [])

    def test_a_first_message_that_comes_late_speaks_of_no_fault(self) -> None:
        host = Host(Etcd())
        host.reaches = False
        host()
        host.reaches = True
        self.assertEqual(host(), ["shop is healthy. It is told here when that changes"])

    def test_what_nobody_could_tell_is_told_late(self) -> None:
        host = Host(Etcd())
        host()
        host.reaches = False
        host(fault("down", "nobody leads"))
        host()
        host.reaches = True
        late = "shop is healthy again\nThis could not be told here before: shop is down: nobody leads\nmore"
        self.assertEqual([host(), host()], [[late], []])


class Webserver(BaseHTTPRequestHandler):
    """Answers what its path says, and remembers what it was told."""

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
            place = f"127.0.0.1:{server.server_port}"
            message = Message("shop", "down", ["a"], "text")
            post(f"http://me:p%40ss@{place}/200/ü", message)
            self.assertEqual(Webserver.heard, [("Basic bWU6cEBzcw==", message._asdict() | {"reasons": ["a"]})])
            # Whoever follows a redirect asks without telling anything.
            with self.assertRaises(urllib.error.HTTPError):
                post(f"http://{place}/301", message)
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
        self.assertEqual(reason_of(refused, url), "HTTP Error 404: Not Found no_service")
        self.assertNotIn("secret", reason_of(ValueError(f"unknown url type: {url!r}"), url))

    def test_no_part_of_the_address_is_told(self) -> None:
        url = "https://me:hunter2@example.com/hook/s3cretpath?key=s3cretkey"
        answers = [
            "Cannot POST /hook/s3cretpath?key=s3cretkey",
            "no such hook: s3cretpath, of me:hunter2",
            "see /login?next=%2Fhook%2Fs3cretpath%3Fkey%3Ds3cretkey",
            f"{'-' * 193} s3cretkey",  # only the beginning of an answer is read
        ]
        for answer in answers:
            refused = urllib.error.HTTPError(url, 404, "Not Found", {}, BytesIO(answer.encode()))  # type: ignore[arg-type]
            self.assertNotRegex(reason_of(refused, url), "s3cret|hunter2")

    def test_an_address_with_a_typo_is_called_that(self) -> None:
        for url in ("example.com/s3cret", "me:s3cret@example.com/", '"https://example.com/s3cret"', "https://[/s3cret"):
            webhook = Webhook(lambda: 1)
            webhook.use(url)
            self.assertFalse(webhook.takes(Message("shop", "down", ["a"], "text")))
            self.assertRegex(webhook.reason, "does not begin with https://|Invalid IPv6 URL")
