"""Run by image.test.ts."""

import itertools
import sys
import unittest
from collections.abc import Iterable
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock()):  # which only the image has
    import reconnect

HOLD = "set default_pool_size = 1"


class Renewing(unittest.TestCase):
    def renew(self, known: str | None, logins: Iterable[int] = (0,)) -> tuple[str, list[str]]:
        """What it goes by afterwards, and what PgBouncer was told. The server has the zone of Tokyo, and each look takes a second."""
        under_way, told = iter(logins), []

        def command(_console: object, text: str) -> list[dict[str, int]]:
            told.append(text)
            return [{"sv_login": 0}, {"sv_login": next(under_way)}] if text == "show pools" else []

        with (
            mock.patch.object(reconnect, "read_beginnings", return_value="Tokyo"),
            mock.patch.object(reconnect, "command", command),
            mock.patch.object(reconnect, "time", mock.Mock(monotonic=lambda: len(told))),
        ):
            return reconnect.renew(known), told

    def test_only_a_change_ends_connections(self) -> None:
        self.assertEqual(self.renew(None), ("Tokyo", []))
        self.assertEqual(self.renew("Tokyo"), ("Tokyo", []))
        self.assertEqual(self.renew("UTC"), ("Tokyo", [HOLD, "show pools", "reconnect", "reload"]))

    def test_it_waits_for_a_login_that_is_under_way(self) -> None:
        self.assertEqual(self.renew("UTC", [1, 1, 0]), ("Tokyo", [HOLD, *3 * ["show pools"], "reconnect", "reload"]))

    def test_it_is_left_for_later_if_logins_do_not_end(self) -> None:
        known, told = self.renew("UTC", itertools.repeat(1))
        self.assertEqual((known, [each for each in told if each != "show pools"]), ("UTC", [HOLD, "reload"]))
