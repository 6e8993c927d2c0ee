"""Runs `slot_copier` on a standby that lacks a copy of one of the primary's failover slots."""

import logging
import threading
import time
from typing import Any

import psycopg2
from programs import Failure
from slot_copier import SlotCopier
from upstream_member import upstream_member

logger = logging.getLogger(__name__)

# A copy is temporary until it is finished.
COPIES = "select slot_name::text, temporary from pg_replication_slots where synced order by 1"


class SlotSync:
    """Makes an attempt when this server starts to stream from a primary, and when PostgreSQL has begun or finished a copy."""

    def __init__(self, patroni: Any) -> None:
        self.ha, self.server = patroni.ha, patroni.postgresql
        self.attempt = threading.Thread()
        self.tried_for: object = None
        self.done_for: object = None
        self.retry_at, self.pause = 0.0, 1.0

    def start_if_needed(self) -> None:
        if self.server.role == "primary" or self.server.state != "running" or self.attempt.is_alive():
            return
        leader = upstream_member(self.ha)
        if not leader or self.server.replication_state() != "streaming":
            return
        upstream = (self.server.is_running(), leader.conn_url)
        if upstream != self.tried_for:
            self.tried_for, self.retry_at, self.pause = upstream, 0.0, 1.0
        state = (upstream, self.server.slots_handler._query(COPIES))
        if state != self.done_for and time.monotonic() >= self.retry_at:
            self.attempt = threading.Thread(target=self.copy_missing, args=(state,), daemon=True)
            self.attempt.start()

    def copy_missing(self, state: object) -> None:
        try:
            with self.connect() as copier:
                for name in copier.copy_missing():
                    logger.info("slot %s is synchronized from the primary", name)
                copier.align_catalog_xmin()
            self.done_for, self.pause = state, 1.0
        except (psycopg2.Error, OSError, Failure) as error:
            logger.warning("cannot synchronize slots yet, next attempt in %d s: %s", self.pause, str(error).strip())
            self.retry_at, self.pause = time.monotonic() + self.pause, min(2 * self.pause, 600)

    def missing(self) -> dict[str, Any]:
        """`GET /missing_slots`, for a rolling update, which must not stop the primary before this node could take over with all slots."""
        try:
            with self.connect() as copier:
                names = [] if self.server.role == "primary" else [each.name for each in copier.missing()]
                return {"slots": names}
        except (psycopg2.Error, Failure) as error:
            return {"error": str(error).strip()}

    def connect(self) -> SlotCopier:
        leader = upstream_member(self.ha)
        if not leader:
            raise Failure("there is no primary")
        return SlotCopier(leader.conn_kwargs(self.server.config.rewind_credentials))
