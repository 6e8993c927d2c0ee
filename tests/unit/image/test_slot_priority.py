"""Run by image.test.ts."""

import unittest
from unittest import mock

import slot_priority


class Priority(unittest.TestCase):
    def priorities(self, copies: int, *moments: tuple[float, str | None]) -> list[int]:
        """Of pg-2, at each second with the primary at that time."""
        patroni = mock.Mock(tags={}, postgresql=mock.Mock(state="running"))
        patroni.postgresql.name = "pg-2"
        patroni.postgresql.slots_handler._query = lambda query: [(copies,)] if query == slot_priority.COPIES else []
        found = []
        with mock.patch.object(slot_priority.time, "monotonic", return_value=0) as now:
            node = slot_priority.SlotPriority(patroni)
            for now.return_value, name in moments:
                cluster = mock.Mock(config=None, leader=name and mock.Mock())
                if name:
                    cluster.leader.name = name
                node.update(cluster)
                found.append(patroni.tags.get("failover_priority", 1))
        return found

    def test_it_is_the_higher_the_more_copies_a_standby_has(self) -> None:
        self.assertEqual([self.priorities(copies, (1, "pg-1"), (2, None)) for copies in (0, 2)], [[1, 1], [3, 3]])

    def test_no_node_yields_for_long(self) -> None:
        moments = [(100, "pg-1"), (104, None), (106, None), (107, "pg-3")]
        self.assertEqual(self.priorities(0, *moments), [1, 1, 10_001, 1])

    def test_a_leader_has_none(self) -> None:
        self.assertEqual(self.priorities(2, (1, "pg-1"), (2, "pg-2")), [3, 1])


if __name__ == "__main__":
    unittest.main()
