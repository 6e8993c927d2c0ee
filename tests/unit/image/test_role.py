"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock()):  # which only the image has
    import role


class Certainty(unittest.TestCase):
    """A primary in mode quorum, 100 s after the epoch."""

    def setUp(self) -> None:
        self.patroni = mock.MagicMock()
        self.patroni.dcs.ttl = 20
        self.server = mock.MagicMock(notices=[])
        self.lead = role.Lead(self.patroni)

    def is_certain(self, renewed: float, at: float = 100) -> bool:
        self.patroni.ha._leader_expiry = renewed + 20
        with mock.patch.object(role.steady, "time", return_value=at):
            return self.lead.is_certain(self.server)

    def test_a_lease_that_was_just_renewed_is_enough(self) -> None:
        self.assertTrue(self.is_certain(renewed=99))
        self.server.cursor.assert_not_called()

    def test_without_etcd_an_acknowledgement_proves_it_for_a_while(self) -> None:
        self.assertTrue(self.is_certain(renewed=90))
        self.assertTrue(self.is_certain(renewed=90, at=101))
        self.server.cursor.assert_called_once()

    def test_a_wait_that_was_cancelled_is_none(self) -> None:
        self.server.cursor.return_value.__enter__.return_value.execute = lambda _: self.server.notices.append("WARNING")
        self.assertFalse(self.is_certain(renewed=90))

    def test_in_mode_async_the_lease_decides(self) -> None:
        self.patroni.ha.sync_mode_is_active.return_value = False
        self.assertTrue(self.is_certain(renewed=81))
        self.patroni.ha.is_leader.return_value = False
        self.assertFalse(self.is_certain(renewed=79))


class Staleness(unittest.TestCase):
    def test_only_a_standby_that_gets_nothing_of_what_there_is_has_stopped(self) -> None:
        progress, cluster = role.Progress(), mock.MagicMock()
        with mock.patch.object(role.time, "monotonic") as now:
            for now.return_value, cluster.leader, cluster.status.last_lsn, received, has_stopped in (
                (0, "a", 5, 5, False),
                (100, "a", 5, 5, False),
                (150, "a", 9, 5, False),
                (161, "a", 9, 5, True),
                (162, "a", 9, 6, False),
                (300, None, 9, 6, False),
            ):
                self.assertEqual(progress.has_stopped(received, cluster), has_stopped, now.return_value)


class Answer(unittest.TestCase):
    def test_what_was_seen_a_while_ago_is_not_told(self) -> None:
        told = role.Role(mock.MagicMock())
        told.seen, told.seen_at = "primary", 100
        with mock.patch.object(role.time, "monotonic") as now:
            for now.return_value, said in ((100.5, "primary"), (101.5, "")):
                self.assertEqual(told.now(), said)

    def test_during_an_upgrade_a_node_of_the_other_cluster_is_nobodys_primary(self) -> None:
        patroni = mock.MagicMock()
        told = role.Role(patroni)
        told.server = mock.MagicMock()
        told.follows = True
        answer = told.server.cursor.return_value.__enter__.return_value.fetchall
        for follows, entrance, said in (
            (None, None, "primary"),
            (True, None, "follower"),
            (True, "open", "primary"),
            (None, "closed", "follower"),
        ):
            patroni.config.get.side_effect = {"follows": follows}.get
            answer.return_value = [(False, entrance, None)]
            told.seen, told.seen_at = told.look(), role.time.monotonic()
            self.assertEqual(told.now(), said, (follows, entrance))

    def test_the_server_is_asked_again_soon_while_it_may_get_another_role_or_the_writes(self) -> None:
        patroni = mock.MagicMock()
        told = role.Role(patroni)
        for patroni.postgresql.state, patroni.ha.is_leader.return_value, told.seen, told.is_entrance, pause in (
            ("running", False, "standby", True, 1),
            ("running", False, "standby", False, 1),
            ("running", True, "primary", True, 0.25),
            ("running", True, "primary", False, 0.04),
            ("running", True, "standby", True, 0.04),
            ("running", False, "primary", True, 0.04),
            ("stopping", True, "primary", True, 0.04),
            ("stopped", False, "", True, 0.04),
        ):
            self.assertEqual(told.pause(), pause)

    def test_to_get_the_lead_ends_the_pause_and_to_renew_it_does_not(self) -> None:
        patroni = mock.MagicMock()
        patroni.postgresql.state = "running"
        told = role.Role(patroni)
        for patroni.ha.is_leader.return_value, wakes in ((True, False), (False, True)):
            told.set_and_wake(lambda leads: patroni.ha.is_leader.configure_mock(return_value=leads), True)
            self.assertEqual(told.changed.is_set(), wakes)
