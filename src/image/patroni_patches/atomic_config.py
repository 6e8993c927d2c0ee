"""Replaces postgresql.conf atomically, as Patroni does since 4.0.12.

Older releases empty the file, and then write it. A server that reloads in between resets `synchronous_standby_names`, and acknowledges
commits that no standby has.
"""

import contextlib
import errno
import os
import threading
from collections.abc import Callable, Iterator
from typing import Any

# pg_basebackup, pg_rewind and pgBackRest skip files with this prefix.
DRAFT = "pgsql_tmp.conf"
draft_lock = threading.Lock()


class DraftingHandler:
    """Stands in for Patroni's `ConfigHandler`, but writes to a draft, which it then renames."""

    def __init__(self, handler: Any) -> None:
        self.handler = handler

    def __getattr__(self, name: str) -> Any:
        return getattr(self.handler, name)

    @contextlib.contextmanager
    def config_writer(self, path: str) -> Iterator[Any]:
        draft = os.path.join(os.path.dirname(path), DRAFT)
        with draft_lock:
            with self.handler.config_writer(draft) as writer:
                yield writer
            os.replace(draft, path)


def write_atomically(write: Callable[..., None], handler: Any, configuration: Any) -> None:
    """`write` is Patroni's `write_postgresql_conf`."""
    try:
        write(DraftingHandler(handler), configuration)
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        # A primary with a full disk must still be able to demote itself. Writing in place reuses the file's space.
        write(handler, configuration)
