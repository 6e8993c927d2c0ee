"""Run by image.test.ts."""

import sys
import tempfile
import unittest
from unittest import mock

from programs import Failure

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), yaml=mock.MagicMock()):  # which only the image has
    import attempts
    from attempts import Interrupted, attempt, read_state


class Attempts(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        state = mock.patch.object(attempts, "STATE", f"{folder.name}/backups")
        state.start()
        self.addCleanup(state.stop)

    def fail(
        self, start_times: list[dict[str, str]], message: str = "client state is 'response'", code: str | None = None
    ):
        """`start_times`: since when servers run, before and after."""
        with mock.patch.object(attempts, "start_times", side_effect=start_times), self.assertRaises(Failure) as raised:
            with attempt("shop", lambda _: None):
                raise Failure(message, code)
        return raised.exception

    def test_an_attempt_that_a_stopping_server_interrupts_is_no_fault(self) -> None:
        both = {"pg-1": "10:00", "pg-2": "10:00"}
        for after in ({"pg-1": "10:00"}, {"pg-1": "10:00", "pg-2": "10:05"}, {}):
            with self.subTest(after=after):
                self.assertIsInstance(self.fail([both, after]), Interrupted)
                self.assertEqual(list(read_state("shop")), ["doing"])
                self.assertIn("waiting for the cluster: a server stopped", read_state("shop")["doing"])

    def test_a_lost_connection_is_no_fault_only_while_a_node_is_down(self) -> None:
        one, lost = {"pg-1": "10:00"}, "TLS error [1:167772454] unexpected eof while reading"
        for nodes, is_interrupted in ((["pg-1", "pg-2"], True), (["pg-1"], False)):
            with self.subTest(nodes=nodes), mock.patch.object(attempts, "addresses", return_value=nodes):
                self.assertEqual(isinstance(self.fail([one, one], lost), Interrupted), is_interrupted)

    def test_other_failures_count_even_if_a_server_was_down_before(self) -> None:
        for failures in (1, 2):
            self.fail([{"pg-1": "10:00"}, {"pg-1": "10:00", "pg-2": "10:05"}], "no disk space")
            self.assertEqual(read_state("shop"), {"fault": "no disk space", "code": None, "failures": failures})

    def test_a_permanent_fault_is_reported_at_once(self) -> None:
        self.fail([{}, {}], code=attempts.TIMELINE_CONFLICT)
        self.assertEqual(read_state("shop")["failures"], 3)


if __name__ == "__main__":
    unittest.main()
