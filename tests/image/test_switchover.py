"""pg-1 was the primary, and pg-2 is at position 100."""

import unittest
from typing import Any
from unittest import mock

from patroni.dcs import Failover, Member, SyncState
from patroni.ha import _MemberStatus
from switchover import Switchover

DOWN: dict[str, Any] = {}


def standby(position: int) -> dict[str, Any]:
    return {"role": "replica", "state": "running", "xlog": {"received_location": position}}


def create_ha(leader: str | None, *answers: dict[str, Any]) -> Any:
    """`answers`: those of pg-1, pg-3, and pg-4, which is not in the quorum."""
    by_name = dict(zip(("pg-1", "pg-3", "pg-4"), answers, strict=False))
    ha = mock.Mock(is_paused=lambda: False, state_handler=mock.Mock(last_operation=lambda: 100))
    ha.state_handler.name = "pg-2"
    ha.cluster.failover = Failover(7, leader, "pg-2", None)
    ha.cluster.sync = SyncState(1, "pg-1", "pg-2,pg-3", 1)
    ha.cluster.members = [Member(1, name, None, {}) for name in ("pg-2", *by_name)]
    ha.fetch_nodes_statuses = lambda members: [
        _MemberStatus.unknown(each)
        if by_name[each.name] is DOWN
        else _MemberStatus.from_api_response(each, by_name[each.name])
        for each in members
    ]
    return ha


class Candidate(unittest.TestCase):
    def is_promoted(self, *answers: dict[str, Any], leader: str | None = "pg-1") -> bool | None:
        return Switchover(create_ha(leader, *answers)).require_votes(lambda: True)

    def test_is_promoted_with_the_vote_of_a_standby_or_of_the_old_primary(self) -> None:
        self.assertTrue(self.is_promoted(DOWN, standby(100)))
        self.assertTrue(self.is_promoted(standby(100), DOWN))

    def test_is_not_promoted_if_another_standby_may_have_acknowledged_more(self) -> None:
        self.assertFalse(self.is_promoted(DOWN, standby(101)))
        self.assertFalse(self.is_promoted(DOWN, DOWN, standby(100)))

    def test_is_not_promoted_beside_a_running_primary(self) -> None:
        self.assertFalse(
            self.is_promoted({"role": "primary", "state": "running", "xlog": {"location": 100}}, standby(100))
        )

    def test_of_a_manual_failover_needs_no_vote(self) -> None:
        self.assertTrue(self.is_promoted(DOWN, standby(101), leader=None))


class Timeout(unittest.TestCase):
    def is_cancelled(self, ha: Any, *cycles: tuple[int, int]) -> bool:
        """Each cycle of the HA loop has its time, and the version of /failover."""
        switchover = Switchover(ha)
        for now, version in cycles:
            ha.cluster.failover = Failover(version, ha.cluster.failover.leader, "pg-2", None)
            with mock.patch("time.monotonic", return_value=now):
                switchover.cancel_if_stalled(lambda: "")
        return ha.dcs.manual_failover.called

    def test_each_switchover_gets_ten_seconds(self) -> None:
        self.assertTrue(self.is_cancelled(create_ha("pg-1"), (100, 7), (111, 7)))
        self.assertFalse(self.is_cancelled(create_ha("pg-1"), (100, 7), (111, 8), (120, 8)))

    def test_a_manual_failover_is_not_cancelled(self) -> None:
        self.assertFalse(self.is_cancelled(create_ha(None), (100, 7), (111, 7)))
