"""Bugs that later releases of Patroni have fixed."""

import contextlib
import errno
import os
import shutil
import subprocess
import tempfile
from typing import Any

from files import read_text
from patched_patroni import PRIMARY, PatchTest, fails_without
from patroni import psycopg
from patroni.postgresql import Postgresql, config
from patroni.version import __version__

SETTING = "synchronous_standby_names"


def in_4_0_7(site: str) -> list[str]:
    """For a bug that the other pinned release does not have."""
    return [site] if __version__ == "4.0.7" else []


class Configuration(PatchTest):
    def setUp(self) -> None:
        super().setUp()
        self.path = f"{self.stubs.enter_context(tempfile.TemporaryDirectory())}/postgresql.conf"
        self.assign(config, transform_postgresql_parameter_value=lambda _, __, value, *___: value)
        local = {**self.server.config._config, "custom_conf": "base.conf"}
        self.assign(self.server.config, _postgresql_conf=self.path, _config=local)
        self.server.config.write_postgresql_conf({SETTING: "old"})

    @fails_without("ConfigHandler.write_postgresql_conf")
    def test_a_reload_during_a_write_finds_the_synchronous_standbys(self) -> None:
        seen: list[str] = []
        self.assign(self.server.config, _sanitize_auto_conf=lambda: seen.append(read_text(self.path)))
        self.server.config.write_postgresql_conf({SETTING: "new"})
        self.assertIn(f"{SETTING} = 'old'", seen[0])
        self.assertIn(f"{SETTING} = 'new'", read_text(self.path))
        self.assertEqual(os.listdir(os.path.dirname(self.path)), ["postgresql.conf"])

    @fails_without(*in_4_0_7("ConfigHandler.write_postgresql_conf"))
    def test_a_standby_that_is_still_starting_follows_a_leader_that_appears(self) -> None:
        handler, folder = self.server.config, os.path.dirname(self.path)
        self.assign(self.server, _state="starting")
        self.assign(handler, _standby_signal=f"{folder}/standby.signal", _pgpass=f"{folder}/pgpass")
        self.assign(handler, _recovery_params={}, _current_recovery_params=None)
        self.stub(self.server, is_running=True, reload=True, call_nowait=None)
        self.server.follow(None, do_reload=True)
        self.assertEqual(handler.check_recovery_conf(None), (False, False))
        self.assertEqual(handler.check_recovery_conf(PRIMARY.member), (True, False), "a reload, and no restart")
        self.server.follow(PRIMARY.member, do_reload=True)
        self.assertIn("host=pg-1", read_text(self.path))
        self.assertEqual(handler.check_recovery_conf(PRIMARY.member), (False, False))

    def test_on_a_full_disk_the_file_is_written_in_place(self) -> None:
        self.stub(os, replace=None).side_effect = OSError(errno.ENOSPC, "No space left on device")
        self.server.config.write_postgresql_conf({SETTING: "new"})
        self.assertIn(f"{SETTING} = 'new'", read_text(self.path))


class MonitoringQuery(PatchTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        data = shutil.copytree("/usr/local/share/trial", f"{cls.folder}/data")
        pg_ctl = ["pg_ctl", "--silent", "-D", data, "-l", f"{cls.folder}/log"]
        subprocess.run([*pg_ctl, "start", "-o", f"-h '' -k {cls.folder}"], check=True)
        cls.addClassCleanup(subprocess.run, [*pg_ctl, "stop", "-m", "immediate"])

    def setUp(self) -> None:
        self.set_cluster(leader=PRIMARY)
        self.assign(self.server, _major_version=170000, _role="primary", _state="running", _cluster_info_state={})
        self.stub(self.server, is_running=True, pg_isready="running")
        address: dict[str, Any] = {"host": self.folder, "user": "postgres", "options": "-c statement_timeout=200"}
        self.assign(self.server.connection_pool, _conn_kwargs=address)
        self.stubs.callback(self.server.connection_pool.close)

    @fails_without(*in_4_0_7("psycopg.connect"))
    def test_a_replaced_primary_is_demoted_although_the_query_times_out(self) -> None:
        self.assign(Postgresql, cluster_info_query=f"{self.server.cluster_info_query}, pg_sleep(60)")
        demote = self.stub(self.ha, demote=None)
        with contextlib.suppress(psycopg.Error):  # as in the HA loop
            self.ha.process_healthy_cluster()
        demote.assert_called_once_with("immediate-nolock")

    def test_the_timeout_of_another_query_remains_a_database_error(self) -> None:
        self.assertTrue(self.server.is_primary())
        self.assertRaises(psycopg.Error, self.server.query, "select pg_sleep(60)")
