"""Run by image.test.ts."""

import sys
import unittest
from collections.abc import Callable
from unittest import mock

with mock.patch.dict(
    sys.modules, psycopg2=mock.MagicMock(Error=OSError), psutil=mock.MagicMock(NoSuchProcess=OSError)
):  # which only the image has
    import draining
    import primary_shutdown


class Draining(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 0.0
        clock = mock.patch.object(draining, "time", mock.Mock(monotonic=lambda: self.now, sleep=self.sleep))
        clock.start()
        self.addCleanup(clock.stop)

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def wait(self, *found: list[str], seconds: float = 5, minimum: float = 0) -> list[str]:
        """What it finds one time after another; the last goes on."""
        left = list(found)
        return draining.wait_until_empty(seconds, lambda: left.pop(0) if len(left) > 1 else left[0], minimum)

    def test_it_waits_until_no_session_is_left_and_none_can_arrive(self) -> None:
        self.assertEqual(self.wait(["a"], [], ["b"], []), [])
        self.assertAlmostEqual(self.now, 0.05)
        self.assertEqual(self.wait(["a"], [], ["b"], [], minimum=0.15), [])
        self.assertAlmostEqual(self.now, 0.05 + 0.15)

    def test_a_session_that_does_not_end_is_returned_after_the_timeout(self) -> None:
        self.assertEqual(self.wait(["a", "b"], ["a"]), ["a"])
        self.assertGreaterEqual(self.now, 5)
        self.assertLess(self.now, 5.1)

    def test_without_time_it_polls_once(self) -> None:
        self.assertEqual(self.wait(["a"], [], seconds=0), ["a"])
        self.assertEqual(self.now, 0)

    def stop(self, *callbacks: str) -> list[bool]:
        """Whether a server that stops is still the primary to new clients, at each of these points: while it writes a checkpoint, each
        time that it lists the sessions, and at its end."""
        is_primary: list[bool] = []
        record = lambda *_: is_primary.append(draining.still_primary.is_set()) or []

        def stop(_server: object, before_shutdown: Callable[[], None]) -> None:
            record()
            before_shutdown()
            record()

        options = {name: mock.Mock() for name in callbacks}
        with mock.patch.object(draining, "pooled_sessions", record), mock.patch.object(draining, "LATE_CONNECT", 0):
            primary_shutdown.drain_and_stop(stop, mock.Mock(is_running=lambda: None), **options)
        self.assertFalse(draining.still_primary.is_set())
        return is_primary

    def test_a_primary_is_one_to_new_clients_until_no_long_transaction_is_left(self) -> None:
        self.assertEqual(self.stop("before_shutdown"), [True, True, False, False])

    def test_a_server_that_stops_at_once_is_no_primary(self) -> None:
        self.assertEqual(self.stop(), [False, False])

    def test_a_client_that_is_logging_in_is_waited_for(self) -> None:
        titles = [
            "postgres: shop: startup recovering 01",
            "postgres: shop: app app 10.0.0.2(5432) authentication",
            "postgres -D data",
        ]
        ended = mock.Mock(cmdline=mock.Mock(side_effect=OSError("no such process")))
        there = [mock.Mock(cmdline=lambda title=title: [title]) for title in titles]
        self.assertEqual(draining.logging_in(mock.Mock(children=lambda: [ended, *there])), titles[1:2])

    def test_a_server_that_does_not_answer_stops_all_the_same(self) -> None:
        server, before = mock.Mock(is_running=lambda: None), mock.Mock()
        with (
            mock.patch.object(primary_shutdown, "connect_local", side_effect=OSError("gone")),
            mock.patch("builtins.print"),
        ):
            primary_shutdown.drain_and_stop(
                lambda _, before_shutdown: before_shutdown(), server, before_shutdown=before
            )
        before.assert_called_once_with()


class Stopping(unittest.TestCase):
    def ask(self, answers: list[bool], runs: list[bool]) -> bool:
        """What Patroni says one time after another, and whether the server still runs then."""
        server = mock.Mock(is_running=mock.Mock(side_effect=runs))
        with (
            mock.patch.object(primary_shutdown.time, "sleep"),
            mock.patch.object(primary_shutdown, "await_senders"),
            mock.patch.object(primary_shutdown.threading, "Thread") as end,
        ):
            possible = primary_shutdown.await_successor(server, mock.Mock(side_effect=answers))
        self.ended = end.called
        return possible

    def test_another_node_may_be_promoted_as_soon_as_it_has_the_last_of_the_wal(self) -> None:
        self.assertTrue(self.ask([False, False, True], [True, True, True]))
        self.assertTrue(self.ended)

    def test_it_asks_no_longer_than_the_server_runs(self) -> None:
        self.assertFalse(self.ask([False, False], [True, False]))
        self.assertFalse(self.ended)

    def test_it_waits_for_the_standbys_and_for_no_subscriber(self) -> None:
        titles = [
            "postgres: shop: walsender replicator 10.0.0.2(5432) streaming 0/9000000",
            "postgres: shop: walsender subscriber app 10.0.0.3(5432) START_REPLICATION",
            "postgres: shop: checkpointer",
        ]
        processes = [mock.Mock(cmdline=lambda title=title: [title]) for title in titles]
        server = mock.Mock(is_running=lambda: mock.Mock(children=lambda: processes))
        with mock.patch.object(primary_shutdown, "wait_for_exit") as wait:
            primary_shutdown.await_senders(server)
        wait.assert_called_once_with(processes[:1], primary_shutdown.SEND_TIMEOUT)

    def test_a_cdc_client_that_confirms_nothing_is_ended_and_no_standby_with_it(self) -> None:
        titles = [f"postgres: shop: {each} app" for each in ("walsender replicator", "walsender debezium", "app")]
        processes = [mock.Mock(cmdline=lambda title=title: [title]) for title in titles]
        server = mock.Mock(is_running=lambda: mock.Mock(children=lambda: processes))
        at_once = lambda target, args, daemon: mock.Mock(start=lambda: target(*args))
        with mock.patch.multiple(
            primary_shutdown,
            wait_for_exit=lambda left, _: left,
            threading=mock.Mock(Thread=at_once),
            abort_crash_recovery=mock.Mock(),
        ):
            primary_shutdown.drain_and_stop(lambda _, before_shutdown: before_shutdown(), server)
        self.assertEqual([each.terminate.called for each in processes], [False, True, False])
