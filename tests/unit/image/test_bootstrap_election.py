"""Run by image.test.ts."""

import sys
import unittest
from types import SimpleNamespace
from unittest import mock

ABSENT = ("patroni", "patroni.dcs", "patroni.exceptions")  # only the image has them
with mock.patch.dict(sys.modules, {name: mock.MagicMock() for name in ABSENT}):
    import bootstrap_election

NODES = ["pg-1", "pg-2", "pg-3"]


class MostWal(unittest.TestCase):
    """Three nodes in mode quorum, whose etcd knows nothing: pg-3 was the primary, and has extra WAL."""

    def setUp(self) -> None:
        self.patroni = mock.Mock(config={"scope": "shop"})
        self.patroni.postgresql.configure_mock(name="pg-2", data_dir="/data")
        self.election = bootstrap_election.BootstrapElection(self.patroni)
        self.now = 100.0
        for target, name, value in (
            (bootstrap_election, "declared_nodes", lambda _scope: NODES),
            (bootstrap_election.time, "monotonic", lambda: self.now),
            (self.election, "tolerated_missing", lambda: 1),
            (self.election, "wal_extent", lambda: (1, False, 500)),
        ):
            patch = mock.patch.object(target, name, value)
            patch.start()
            self.addCleanup(patch.stop)

    def reported(self, **positions: int) -> None:
        members = [SimpleNamespace(name=name.replace("_", "-"), data={"has_data": True}) for name in positions]
        self.patroni.ha.cluster.members = members
        self.patroni.ha.fetch_nodes_statuses = lambda members: [
            SimpleNamespace(
                member=each,
                reachable=True,
                timeline=1,
                in_recovery=True,
                wal_position=positions[each.name.replace("-", "_")],
            )
            for each in members
        ]

    def test_a_node_that_is_not_required_gets_a_grace_period(self) -> None:
        self.reported(pg_1=500, pg_2=500)
        self.assertFalse(self.election.has_most_wal())
        self.assertEqual(self.election.missing, ["pg-3"])
        self.now += 1
        self.reported(pg_1=500, pg_2=500, pg_3=600)
        self.assertFalse(self.election.has_most_wal())
        self.assertEqual(self.election.missing, [])

    def test_a_missing_node_is_not_waited_for_after_the_grace_period(self) -> None:
        self.reported(pg_1=500, pg_2=500)
        self.assertFalse(self.election.has_most_wal())
        self.now += bootstrap_election.GRACE_SECONDS
        self.assertTrue(self.election.has_most_wal())

    def test_a_node_that_is_being_cloned_does_not_stand_in_for_a_missing_one(self) -> None:
        self.reported(pg_1=0, pg_2=500)
        self.patroni.ha.cluster.members[0].data["has_data"] = False
        for self.now in (100, 200):
            self.assertFalse(self.election.has_most_wal())
        self.assertEqual(self.election.missing, ["pg-3"])
