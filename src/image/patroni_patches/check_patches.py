#!/usr/bin/python3
"""Fails the image build if Patroni is not the pinned release, or if a patch does not apply (see `patching` and `assumptions`).

Creates a patched Patroni with its own etcd, as a node does, and exits where the HA loop would start.
"""

import faulthandler
import inspect
import pkgutil
from collections.abc import Callable
from typing import Any
import logging
import os
import re
import subprocess
import sys
import tempfile

import yaml
from assumptions import ASSUMPTIONS
from fast_failover import check_sync_condition
from files import read_text, write_text
from patching import IncompatiblePatroni, applied
from patroni.version import __version__

ETCD = "127.0.0.1:2379"
TIMEOUT = 120  # seconds for the whole check


def check_assumptions() -> None:
    """Reads Patroni's source, so it must run before the patches are applied."""
    for site, assumption in ASSUMPTIONS.items():
        name, expected = assumption.split(": ")
        source = inspect.getsource(pkgutil.resolve_name(f"patroni.{name}"))
        words = iter(re.findall(r"\w+", re.sub(r'(?s)""".*?"""|# [^\n]*', "", source)))
        if not all(word in words for word in expected.split()):
            raise IncompatiblePatroni(f"the patch of {site} assumes that {name} has, in this order: {expected}")


def configure(folder: str) -> str:
    server = {"listen": "127.0.0.1:5432", "connect_address": "127.0.0.1:5432", "data_dir": f"{folder}/data"}
    roles = {name: {"username": name} for name in ("superuser", "replication", "rewind")}
    settings = {
        "name": "check",
        "scope": "check",
        "etcd3": {"hosts": [ETCD]},
        "restapi": {"listen": "127.0.0.1:8008", "connect_address": "127.0.0.1:8008"},
        "succession": {"silence": 2},
        "postgresql": {**server, "authentication": roles},
    }
    write_text(f"{folder}/patroni.yml", yaml.safe_dump(settings))
    return f"{folder}/patroni.yml"


def await_etcd() -> None:
    subprocess.run(["etcdctl", "get", "anything", f"--command-timeout={TIMEOUT}s"], check=True)


def start_patroni(path: str, run: Callable[[Any], None]) -> None:
    """Applies all patches, and calls `run` instead of the HA loop. Raises what would keep a node from starting."""
    import patches
    from patroni.__main__ import Patroni, patroni_main

    for name, function in (("run", run), ("shutdown", lambda _: None)):
        setattr(Patroni, name, function)
    patches.apply(lambda _pipe, _command, _environment: None)
    patroni_main(path)
    sites = [each.name for each in applied]
    if wrong := [name for name in {*sites, *ASSUMPTIONS} if sites.count(name) != 1 or name not in ASSUMPTIONS]:
        raise IncompatiblePatroni(f"not patched exactly once, or without an assumption: {', '.join(wrong)}")


def main() -> int:
    if __version__ != (pinned := read_text("/usr/local/share/patroni-version").strip()):
        print(f"Patroni {__version__} is installed, but the patches need {pinned}.", file=sys.stderr, flush=True)
        return 1
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        etcd = subprocess.Popen(["etcd", "--data-dir", f"{folder}/etcd", "--log-level", "error"])
        try:
            await_etcd()
            check_assumptions()
            start_patroni(configure(folder), check_sync_condition)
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
