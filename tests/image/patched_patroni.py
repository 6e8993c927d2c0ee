"""A real, patched Patroni with its own etcd, but without PostgreSQL and without its HA loop."""

import atexit
import contextlib
import functools
import gc
import os
import subprocess
import tempfile
import threading
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import check_patches
from patching import applied
from patroni.dcs import Cluster, Leader, Member
from shared_hooks import SharedHooks

tested_sites: set[str] = set()


@functools.cache
def start() -> Any:
    folder, started, start_thread = tempfile.mkdtemp(), [], threading.Thread.start
    quiet: dict[str, Any] = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    etcd = subprocess.Popen(["etcd", "--data-dir", f"{folder}/etcd"], **quiet)
    atexit.register(etcd.kill)
    check_patches.await_etcd()

    def start_patronis_own(thread: Any) -> None:
        """The threads of the patches would call the stubs of the tests."""
        if getattr(thread._target or thread, "__module__", "").startswith(("patroni", "socketserver", "concurrent")):
            thread.daemon = True
            start_thread(thread)

    with mock.patch.object(threading.Thread, "start", start_patronis_own):
        check_patches.start_patroni(check_patches.configure(folder), started.append)
    os.makedirs(f"{folder}/data/pg_wal/archive_status")
    return started[0]


def fails_without(*names: str) -> Callable[[Callable[[Any], None]], Callable[[Any], None]]:
    """Runs a test with all patches, and then without each of these, where one of its assertions must fail."""
    tested_sites.update(names)

    def decorate(test: Callable[[Any], None]) -> Callable[[Any], None]:
        @functools.wraps(test)
        def run(self: PatchTest) -> None:
            test(self)
            for name in names:
                self.stubs.close()
                ((_, owner, attribute, original),) = (each for each in applied if each.name == name)
                if isinstance(owner, dict):
                    self.stubs.enter_context(mock.patch.dict(owner))
                    del owner[attribute]
                else:
                    self.stubs.enter_context(mock.patch.object(owner, attribute, original))
                self.setUp()
                with self.assertRaises(AssertionError, msg=f"the test passes without the patch of {name}"):
                    test(self)

        return run

    return decorate


def member(name: str, session: str = "7", **data: Any) -> Member:
    urls = {"api_url": f"https://{name}:8008/patroni", "conn_url": f"postgres://{name}:5432/postgres"}
    return Member(1, name, session, {**urls, **data})


PRIMARY = Leader(5, "7", member("pg-1"))


class PatchTest(unittest.TestCase):
    """The node's name is `check`."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.patroni = start()
        cls.ha, cls.server, cls.dcs = cls.patroni.ha, cls.patroni.postgresql, cls.patroni.dcs
        (cls.hooks,) = (each for each in gc.get_objects() if type(each) is SharedHooks)
        cls.stubs = contextlib.ExitStack()

    def setUp(self) -> None:
        self.set_cluster()
        self.assign(self.server, _major_version=170000, _role="replica", _state="running")
        self.stub(self.server, is_primary=False, last_operation=100, replication_state=None, controldata={})
        self.stub(self.ha._async_executor, try_run_async=None)

    def tearDown(self) -> None:
        self.stubs.close()

    def assign(self, owner: Any, **values: Any) -> None:
        self.stubs.enter_context(mock.patch.multiple(owner, **values))

    def stub(self, owner: Any, **results: Any) -> mock.Mock:
        """Replaces functions with mocks that return these results. Returns the last mock."""
        mocks = {name: mock.Mock(return_value=result) for name, result in results.items()}
        self.assign(owner, **mocks)
        return list(mocks.values())[-1]

    def set_cluster(self, **fields: Any) -> None:
        cluster = Cluster(**{**Cluster.empty()._asdict(), **fields})
        self.assign(self.ha, cluster=cluster, old_cluster=cluster)
        self.stub(self.dcs, get_cluster=cluster)
