"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    import role_endpoint


class Certainty(unittest.TestCase):
    """A primary in mode quorum, 100 s after the epoch."""

    def setUp(self) -> None:
        self.patroni = mock.MagicMock()
        self.patroni.dcs.ttl = 20
        self.server = mock.MagicMock(notices=[])
        self.check = role_endpoint.PrimaryCheck(self.patroni)

    def is_certain(self, renewed: float, at: float = 100) -> bool:
        self.patroni.ha._leader_expiry = renewed + 20
        with mock.patch.object(role_endpoint.clock, "time", return_value=at):
            return self.check.is_certain(self.server)

    def test_a_lease_that_was_just_renewed_is_enough(self) -> None:
        self.assertTrue(self.is_certain(renewed=99))
        self.server.cursor.assert_not_called()

    def test_without_etcd_an_acknowledgement_confirms_it_for_a_while(self) -> None:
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
        detector, cluster = role_endpoint.StallDetector(), mock.MagicMock()
        with mock.patch.object(role_endpoint.time, "monotonic") as now:
            for now.return_value, cluster.leader, cluster.status.last_lsn, received, is_stalled in (
                (0, "a", 5, 5, False),
                (100, "a", 5, 5, False),
                (150, "a", 9, 5, False),
                (161, "a", 9, 5, True),
                (162, "a", 9, 6, False),
                (300, None, 9, 6, False),
            ):
                self.assertEqual(detector.is_stalled(received, cluster), is_stalled, now.return_value)


class Answer(unittest.TestCase):
    def test_an_outdated_role_is_not_reported(self) -> None:
        monitor = role_endpoint.RoleMonitor(mock.MagicMock(), mock.MagicMock())
        monitor.seen, monitor.seen_at = "primary", 100
        with mock.patch.object(role_endpoint.time, "monotonic") as now:
            for now.return_value, answered in ((100.5, "primary"), (101.5, "")):
                self.assertEqual(monitor.current_role(), answered)

    def test_during_an_upgrade_a_node_of_the_other_cluster_is_not_reported_as_primary(self) -> None:
        patroni = mock.MagicMock()
        patroni.ha.is_standby_cluster.return_value = False
        monitor = role_endpoint.RoleMonitor(patroni, mock.MagicMock())
        monitor.server = mock.MagicMock()
        monitor.follows = True
        patroni.ha.sync_mode_is_active.return_value = False
        answer = monitor.server.cursor.return_value.__enter__.return_value.fetchall
        for follows, routing, answered in (
            (None, None, "primary"),
            (True, None, "follower"),
            (True, "open", "primary"),
            (None, "closed", "follower"),
        ):
            patroni.config.get.side_effect = {"follows": follows}.get
            answer.return_value = [(False, routing, None)]
            monitor.seen, monitor.seen_at = monitor.query_role(), role_endpoint.time.monotonic()
            self.assertEqual(monitor.current_role(), answered, (follows, routing))

    def test_the_server_is_asked_again_soon_while_it_may_get_another_role_or_the_writes(self) -> None:
        patroni = mock.MagicMock()
        patroni.ha.is_standby_cluster.return_value = False
        monitor = role_endpoint.RoleMonitor(patroni, mock.MagicMock())
        for (
            patroni.postgresql.state,
            patroni.ha.is_leader.return_value,
            monitor.seen,
            monitor.serves_clients,
            next_interval,
        ) in (
            ("running", False, "standby", True, 1),
            ("running", False, "standby", False, 1),
            ("running", True, "primary", True, 0.25),
            ("running", True, "primary", False, 0.04),
            ("running", True, "standby", True, 0.04),
            ("running", False, "primary", True, 0.04),
            ("stopping", True, "primary", True, 0.04),
            ("stopped", False, "", True, 0.04),
        ):
            self.assertEqual(monitor.next_interval(), next_interval)

    def test_taking_the_leader_key_triggers_a_poll_and_renewing_it_does_not(self) -> None:
        patroni = mock.MagicMock()
        patroni.ha.is_standby_cluster.return_value = False
        patroni.postgresql.state = "running"
        monitor = role_endpoint.RoleMonitor(patroni, mock.MagicMock())
        for monitor.seen, wakes in (("primary", False), ("standby", True)):
            monitor.wake_if_outdated()
            self.assertEqual(monitor.changed.is_set(), wakes)
