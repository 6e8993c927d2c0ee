"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

ABSENT = ("patroni", "patroni.dcs", "patroni.exceptions", "patroni.postgresql.sync")  # only the image has them
with mock.patch.dict(sys.modules, {name: mock.MagicMock() for name in ABSENT}):
    import synchronous_standbys


def written(names: str, declared_nodes: list[str] | OSError) -> str:
    write, config = mock.Mock(), mock.Mock(_server_parameters={synchronous_standbys.SETTING: names})
    with mock.patch.object(synchronous_standbys, "declared_nodes", side_effect=[declared_nodes]):
        synchronous_standbys.expand_star(write, config)
    return write.call_args.args[1][synchronous_standbys.SETTING]


class Star(unittest.TestCase):
    def test_the_server_gets_nodes_and_patroni_what_it_has_set(self) -> None:
        for patronis, servers in {
            "ANY 2 (*)": 'ANY 2 ("any node","pg-1","pg-2")',
            "*": '"any node","pg-1","pg-2"',
            'ANY 1 ("pg-2")': 'ANY 1 ("pg-2")',
            "": "",
        }.items():
            self.assertEqual(written(patronis, ["pg-1", "pg-2"]), servers)
            self.assertEqual(synchronous_standbys.collapse_star(mock.Mock(return_value=servers), None), patronis)

    def test_commits_wait_also_while_the_nodes_are_unknown(self) -> None:
        self.assertEqual(written("ANY 1 (*)", OSError()), 'ANY 1 ("any node")')
