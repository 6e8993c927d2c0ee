#!/usr/bin/python3
"""The node container: runs Patroni with its patches, and holds the node's liveness lock (see `sentinel`).

The node's name is the container's hostname, and its configuration is the directory of that name.
"""

import contextlib
import fcntl
import os
import shutil
import socket
import subprocess
import sys
import threading
from typing import Any

from container_init import run_as_init
from files import read_text
from programs import NO_TIMEOUTS
from wal import SEGMENT

NAME = socket.gethostname()
CONFIG = f"/etc/postgres-cluster/{NAME}"
DATA = "/var/lib/postgresql/data"
LIVENESS_LOCK = f"/run/postgres-cluster/{NAME}"
PGBACKREST = "/run/postgresql/pgbackrest"
# Links for PATRONICTL_CONFIG_FILE and PGBACKREST_CONFIG_PATH, which are set in the image and cannot contain the node's name.
LINKS = {
    "/run/postgresql/patroni": CONFIG,
    f"{PGBACKREST}/pgbackrest.conf": "/etc/postgres-cluster/archive/pgbackrest.conf",
}
# Seconds. At a reboot, systemd gives Docker 90 s to stop, and the shutdown and the switchover need the rest.
CHECKPOINT_TIMEOUT = 60


def start_server(pipe: Any, command: list[str], environment: dict[str, str]) -> None:
    """Replaces Patroni's `pg_ctl_start`. Patroni runs that function in a new process, which first imports the function's module. Importing
    Patroni's takes half a second, for which writes pause when the primary restarts. So this function is here,
    and this file imports Patroni only as the main program."""
    os.setsid()
    try:
        pipe.send(subprocess.Popen(command, env=environment).pid)
    except OSError as error:
        print(f"cannot start {command[0]}: {error}", flush=True)
        pipe.send(None)


def prepare_data_directory(data: str) -> None:
    """Repairs what would keep PostgreSQL from starting after a power failure, or after the volumes were copied to another disk."""
    for folder in filter(os.path.exists, (os.path.dirname(data), data)):
        # Patroni would mistake an unreadable directory for a node without data.
        if not os.access(folder, os.R_OK | os.X_OK):
            fix = f"docker run --rm --user root --volumes-from CONTAINER IMAGE chown -R postgres: {folder}"
            sys.exit(
                f"FATAL: {folder} belongs to uid {os.stat(folder).st_uid}, not to postgres. Fix it, with the names from `docker ps`: {fix}"
            )
    if os.path.exists(data) and os.stat(data).st_mode & 0o027:
        os.chmod(data, 0o700)
    # PostgreSQL takes an empty postmaster.pid for that of a starting server. In a container that has just started, there is none.
    if not read_text(f"{data}/postmaster.pid", absent="none").strip("\0\n"):
        os.remove(f"{data}/postmaster.pid")


def before_stop() -> None:
    with contextlib.suppress(OSError):
        os.truncate(LIVENESS_LOCK, 1)  # tells the arbiter that this node is stopping
    checkpoint_primary()


def checkpoint_primary() -> None:
    """Flushes the buffers while clients still write. When Patroni is terminated, it leaves that to the shutdown, which blocks them."""
    try:
        if not os.path.exists(f"{DATA}/postmaster.pid") or os.path.exists(f"{DATA}/standby.signal"):
            return
        if shutil.disk_usage(DATA).free < SEGMENT:
            return  # the checkpoint would crash the server
        server = f"dbname=postgres connect_timeout=2 options='{NO_TIMEOUTS}'"
        subprocess.run(["psql", "-Xqc", "checkpoint", server], timeout=CHECKPOINT_TIMEOUT)
    except (OSError, subprocess.TimeoutExpired) as error:
        print(f"stopping without a prior checkpoint: {error}", flush=True)


if __name__ == "__main__":
    if not os.path.isdir(CONFIG):
        sys.exit(f"{CONFIG} does not exist: the container's hostname must be the name of a declared node")
    # The file is never replaced, which would lose the lock of another holder.
    lock_file = open(LIVENESS_LOCK, "wb")  # noqa: SIM115, held until this process exits
    fcntl.flock(lock_file, fcntl.LOCK_SH)
    os.makedirs(f"{PGBACKREST}/conf.d", exist_ok=True)
    for link, target in LINKS.items():
        if not os.path.lexists(link):
            os.symlink(target, link)
    if os.getpid() == 1:
        run_as_init(["env", f"PGOPTIONS={NO_TIMEOUTS}", "nice", "pgbackrest", "server"], before_stop)
    import patches
    from archive_queue import NO_LIMIT, ArchiveQueue
    from machine_limits import MachineLimits
    from temp_file_guard import watch_temp_files
    from wal_directory import split_hard_links

    prepare_data_directory(DATA)
    split_hard_links(f"{DATA}/pg_wal")
    threading.Thread(target=watch_temp_files, args=(DATA,), daemon=True).start()
    limits = MachineLimits(DATA)
    limits.write()
    threading.Thread(target=limits.watch, daemon=True).start()
    os.environ.update(NO_LIMIT)
    threading.Thread(target=ArchiveQueue(DATA).watch, daemon=True).start()
    sys.argv[1:] = [CONFIG]
    patches.run_patroni(CONFIG, start_server)
