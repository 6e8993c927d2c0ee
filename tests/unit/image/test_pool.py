"""Run by image.test.ts."""

import resource
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from metrics import render

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    import pool


class OpenFiles(unittest.TestCase):
    def open(self, soft: int, hard: int) -> tuple[int, tuple[int, int]]:
        """How many there are, and what is asked for."""
        with (
            mock.patch.object(resource, "getrlimit", return_value=(soft, hard)),
            mock.patch.object(resource, "setrlimit") as setrlimit,
        ):
            files = pool.raise_file_limit(20_000)
        return files, setrlimit.call_args.args[1]

    def test_it_takes_what_it_may_have(self) -> None:
        self.assertEqual(self.open(1024, 524_288), (20_000, (20_000, 524_288)))
        self.assertEqual(self.open(1024, 4096), (4096, (4096, 4096)))
        self.assertEqual(self.open(1024, resource.RLIM_INFINITY), (20_000, (20_000, resource.RLIM_INFINITY)))

    def test_with_few_files_it_takes_fewer_clients(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            own = Path(folder) / "pgbouncer.ini"
            self.assertEqual(pool.config_path(20_000, own), pool.CONFIG / "pool/pgbouncer.ini")
            self.assertEqual(pool.config_path(4096, own), own)
            self.assertRegex(own.read_text(), r"^%include .*/pool/pgbouncer.ini\nmax_client_conn = 2048\n$")


class Queues(unittest.TestCase):
    def rendered(self, *pools: tuple[str, int, int]) -> list[str]:
        shown = [{"database": "shop", "user": user, "cl_waiting": line, "maxwait": wait} for user, line, wait in pools]
        return [line for line in render(pool.queue_metrics(shown), pool.HELP).splitlines() if not line.startswith("#")]

    def test_only_those_who_wait_are_named(self) -> None:
        self.assertEqual(
            self.rendered(("web", 7, 45), ("crm", 0, 0)),
            [
                'postgres_cluster_pool_waits_seconds{database="shop",user="web"} 45',
                'postgres_cluster_pool_waiting_clients{database="shop",user="web"} 7',
            ],
        )

    def test_a_graph_has_no_holes(self) -> None:
        self.assertEqual(
            self.rendered(("crm", 0, 0)),
            ["postgres_cluster_pool_waits_seconds 0", "postgres_cluster_pool_waiting_clients 0"],
        )
