"""Kills a primary whose disk or postmaster hangs, so that a standby takes over. Patroni would keep renewing its lease."""

import contextlib
import os
import socket
import struct
import threading
import time
from typing import Any

import psutil
from local_server import children

SOCKET = "/run/postgresql/.s.PGSQL.5432"
# PostgreSQL responds to this even when all connections are in use, and logs nothing.
SSL_REQUEST = struct.pack("!ii", 8, 80877103)


class HangWatchdog:
    # Seconds between checks, and checks that a probe may take. Checks are counted, not timed: the whole machine may have been suspended.
    interval, max_checks = 5, 12

    def __init__(self, patroni: Any) -> None:
        self.ha, self.server = patroni.ha, patroni.postgresql
        self.probing = threading.Event()
        self.checks = 0

    def watch(self) -> None:
        # One thread for all probes: starting another may fail or hang (see `thread_watchdog`).
        threading.Thread(target=self.probe_on_request, daemon=True).start()
        while not self.hangs():
            time.sleep(self.interval)
        seconds = self.interval * self.max_checks
        print(f"FATAL: the disk or PostgreSQL has not responded for {seconds} s: exiting for a failover", flush=True)
        server = self.server.is_running()
        for process in filter(None, [server, *(each for each, _ in children(server))]):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()
        os._exit(1)  # a clean exit would wait for the hung processes

    def hangs(self) -> bool:
        if not self.can_be_replaced():
            self.checks = 0
        elif self.probing.is_set():
            self.checks += 1
        else:
            self.checks = 0
            self.probing.set()
        return self.checks >= self.max_checks

    def can_be_replaced(self) -> bool:
        if self.server.role != "primary" or self.server.state != "running" or self.ha.is_paused():
            return False
        return any(each.name != self.server.name and each.state == "running" for each in self.ha.cluster.members)

    def probe_on_request(self) -> None:
        while self.probing.wait():
            self.probe()
            self.probing.clear()

    def probe(self) -> None:
        """Writes to the disk and connects to the server. An error counts as a response: on a full or broken disk, PostgreSQL exits by
        itself."""
        with contextlib.suppress(OSError), open(f"{self.server.data_dir}.answers", "wb", buffering=0) as file:
            file.write(b"\n")
            os.fsync(file.fileno())
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
            connection.connect(SOCKET)
            connection.sendall(SSL_REQUEST)
            connection.recv(1)
