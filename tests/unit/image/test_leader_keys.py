"""Run by image.test.ts."""

import json
import unittest
from unittest import mock

import leader_keys
from leader_keys import LeaderKeys


class Members(unittest.TestCase):
    """Each connection shows the certificate that it was made with."""

    def setUp(self) -> None:
        self.certificate = "first"
        self.accepted = "first"
        self.hosts = ["a", "b"]
        self.away: set[str] = set()
        self.asked: list[str] = []
        for name, new in (
            ("HTTPSConnection", self.connect),
            ("certificate", mock.Mock(client_context=lambda: self.certificate)),
        ):
            patch = mock.patch.object(leader_keys, name, new)
            patch.start()
            self.addCleanup(patch.stop)
        self.keys = LeaderKeys(lambda: self.hosts, "/leader", "/sync")

    def connect(self, host: str, timeout: float, context: str) -> mock.Mock:
        connection = mock.Mock(host=host, is_open=False)

        def answer() -> mock.Mock:
            self.asked.append(host)
            if host in self.away:
                raise TimeoutError("timed out")
            if not connection.is_open and context != self.accepted:
                raise OSError("certificate has expired")
            connection.is_open = True
            return mock.Mock(status=200, read=lambda: json.dumps({"by": host}).encode())

        connection.getresponse = answer
        self.last = connection
        return connection

    def request(self) -> str:
        self.asked = []
        return self.keys.request("kv/txn", {})["by"]

    def test_a_new_connection_shows_the_certificate_of_that_moment(self) -> None:
        self.assertEqual(self.request(), "a")
        self.certificate = self.accepted = "second"
        self.assertEqual((self.request(), self.asked), ("a", ["a"]))  # the open one goes on
        self.away = {"a"}
        self.assertEqual((self.request(), self.asked), ("b", ["a", "b"]))
        self.away = {"b"}
        self.assertEqual((self.request(), self.asked), ("a", ["b", "a"]))

    def test_what_is_open_does_not_hide_that_the_next_one_is_refused(self) -> None:
        self.request()
        self.accepted = "second"
        self.assertEqual(self.request(), "a")
        with self.assertRaisesRegex(OSError, "^[ab]: certificate has expired$"):
            self.keys.check_new_connection()

    def test_members_come_and_go(self) -> None:
        self.request()
        self.hosts, self.away = ["c"], {"a", "b"}
        self.assertEqual((self.request(), self.asked), ("c", ["a", "c"]))

    def test_the_member_that_hung_up_is_asked_again_last(self) -> None:
        self.request()
        self.away = {"a", "b"}
        with self.assertRaisesRegex(OSError, "^a: timed out$"):
            self.request()
        self.assertEqual(self.asked, ["a", "b", "a"])
