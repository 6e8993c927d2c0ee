"""Lets Patroni fall back to the server's last known role when its monitoring query times out, as it does since 4.0.10.

Older releases abandon the HA cycle instead. While the timeouts last, a primary that has lost its lease is then not demoted.
"""

from typing import Any

from patroni.utils import RetryFailedError
from psycopg2.extensions import QueryCanceledError, cursor

# The application_name of the HA loop's session.
HEARTBEAT = "Patroni heartbeat"
# In that session, only the monitoring query calls this function.
MARK = b"pg_catalog.pg_stat_get_wal_receiver()"


class HeartbeatCursor(cursor):
    def execute(self, query: Any, vars: Any = None) -> None:
        try:
            super().execute(query, vars)
        except QueryCanceledError as error:
            if MARK in (self.query or b""):
                raise RetryFailedError(str(error)) from error  # the error that Patroni handles
            raise
