"""Records in etcd which promotions have lost no acknowledged commit. See ADR 0104.

Only an election with synchronous replication proves that. Any promotion without a record, even a manual one, may have lost
commits, and `diverged_data` then keeps the data of the nodes that have them.
"""

import json
from typing import Any

from etcd_gateway import decode
from wal_directory import local_history

MAX_RECORDED = 1000


class LosslessPromotions:
    def __init__(self, patroni: Any) -> None:
        self.ha, self.dcs, self.server = patroni.ha, patroni.dcs, patroni.postgresql
        self.key = self.dcs.client_path("lossless_promotions")
        # From an election that proves that this node has every acknowledged commit, until that is recorded.
        self.is_pending = False

    def note_election(self, has_won_quorum: bool) -> None:
        """Neither a manual failover nor maintenance mode requires votes, and a running primary needs none."""
        ha, request = self.ha, self.ha.cluster.failover
        is_forced = bool(request and not request.leader) or ha.is_paused()
        self.is_pending = has_won_quorum and not (is_forced or ha.is_standby_cluster() or self.server.is_primary())

    def record_if_promoted(self) -> None:
        """The position is known only after the promotion. A timeline's number alone would not do: if the promotion
        fails, `pg_ctl promote` on another node takes the same number."""
        if self.is_pending and self.server.is_primary():
            history = local_history(self.server.get_primary_timeline(), self.server.wal_dir)
            promotions = [*self.read(), history.starts()[-1]]
            self.dcs._client.put(self.key, json.dumps(promotions[-MAX_RECORDED:]))
            self.is_pending = False

    def read(self) -> list[list[int]]:
        """`GET /lossless_promotions`: the timelines, each with the position at which it starts."""
        found = self.dcs._client.range(self.key, serializable=False).get("kvs", [])
        return json.loads(decode(found[0]["value"])) if found else []
