#!/usr/bin/python3
"""Fails the image build if Patroni's version is not supported, or if a patch does not apply (see `patching`).

Creates a patched Patroni with its own etcd, as a node does, and exits where the HA loop would start.
"""

import faulthandler
import logging
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.request

import yaml
from files import write_text
from patching import IncompatiblePatroni, replace
from patroni.version import __version__

# From the first version up to, but excluding, the second. docs/reference/patroni-patches.md says how to extend the range.
SUPPORTED = ("4.0.7", "4.2")
ETCD = "127.0.0.1:2379"
TIMEOUT = 120  # seconds for the whole check


def is_supported(version: str) -> bool:
    first, found, end = (
        [int(part) for part in re.findall(r"\d+", each)] for each in (SUPPORTED[0], version, SUPPORTED[1])
    )
    return first <= found < end


def configure(folder: str) -> str:
    server = {"listen": "127.0.0.1:5432", "connect_address": "127.0.0.1:5432", "data_dir": f"{folder}/data"}
    roles = {name: {"username": name} for name in ("superuser", "replication", "rewind")}
    settings = {
        "name": "check",
        "scope": "check",
        "etcd3": {"host": ETCD},
        "restapi": {"listen": "127.0.0.1:8008", "connect_address": "127.0.0.1:8008"},
        "succession": {"silence": 2},
        "postgresql": {**server, "authentication": roles},
    }
    write_text(f"{folder}/patroni.yml", yaml.safe_dump(settings))
    return f"{folder}/patroni.yml"


def await_etcd(etcd: subprocess.Popen[bytes]) -> None:
    while etcd.poll() is None:
        try:
            urllib.request.urlopen(f"http://{ETCD}/health", timeout=1).close()
            return
        except OSError:
            time.sleep(0.05)
    sys.exit(f"etcd exited with code {etcd.returncode}")


def start_patroni(path: str) -> None:
    """Applies all patches. Raises any error that would keep a node from starting."""
    import patches
    from fast_failover import check_sync_condition
    from patroni.__main__ import Patroni, patroni_main

    replace(Patroni, "run", check_sync_condition)
    replace(Patroni, "shutdown", lambda _: None)
    patches.apply(lambda _pipe, _command, _environment: None)
    patroni_main(path)


def main() -> int:
    if not is_supported(__version__):
        needed = f"the patches need at least {SUPPORTED[0]} and less than {SUPPORTED[1]}"
        advice = "Update postgres-cluster, or use a base image with a supported Patroni"
        print(f"Patroni {__version__} is not supported: {needed}. {advice}.", file=sys.stderr, flush=True)
        return 1
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        etcd = subprocess.Popen(["etcd", "--data-dir", f"{folder}/etcd", "--log-level", "error"])
        try:
            await_etcd(etcd)
            start_patroni(configure(folder))
        except (IncompatiblePatroni, AttributeError, ImportError, TypeError) as error:
            print(f"Patroni {__version__} is incompatible with a patch: {error}", file=sys.stderr, flush=True)
            return 1
        finally:
            etcd.kill()
            etcd.wait()
    return 0


if __name__ == "__main__":
    faulthandler.dump_traceback_later(TIMEOUT, exit=True)
    logging.disable()  # Patroni would log errors, since there is no cluster
    os._exit(main())  # Patroni's threads would keep the process alive
