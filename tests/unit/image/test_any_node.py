"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(
    sys.modules, {"patroni": mock.MagicMock(), "patroni.dcs": mock.MagicMock()}
):  # which only the image has
    import any_node


def written(names: str, declared: list[str] | OSError) -> str:
    write, config = mock.Mock(), mock.Mock(_server_parameters={any_node.SETTING: names})
    with mock.patch.object(any_node, "declared", side_effect=[declared]):
        any_node.write_nodes(write, config)
    return write.call_args.args[1][any_node.SETTING]


class AnyNode(unittest.TestCase):
    def test_the_server_gets_nodes_and_patroni_what_it_has_set(self) -> None:
        for patronis, servers in {
            "ANY 2 (*)": 'ANY 2 ("any node","pg-1","pg-2")',
            "*": '"any node","pg-1","pg-2"',
            'ANY 1 ("pg-2")': 'ANY 1 ("pg-2")',
            "": "",
        }.items():
            self.assertEqual(written(patronis, ["pg-1", "pg-2"]), servers)
            self.assertEqual(any_node.read_star(mock.Mock(return_value=servers), None), patronis)

    def test_commits_wait_also_while_the_nodes_are_unknown(self) -> None:
        self.assertEqual(written("ANY 1 (*)", OSError()), 'ANY 1 ("any node")')
