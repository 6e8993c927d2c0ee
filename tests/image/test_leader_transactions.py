"""The transactions with which Patroni itself takes and renews the leader key."""

import unittest
from functools import partial
from typing import Any
from unittest import mock

from etcd_gateway import encode
from fast_failover import add_sync_condition
from leader_keys import LeaderKeys
from patching import IncompatiblePatroni
from patroni.dcs.etcd3 import Etcd3, Etcd3Client
from patroni.utils import Retry

KEYS = LeaderKeys(list, "/leader", "/sync")
UNCHANGED = {"key": KEYS.sync, "target": "MOD", "mod_revision": "9"}
REWRITE = {"request_put": {"key": KEYS.sync, "value": encode("{}")}}


def sent_by(method: Any, argument: Any) -> dict[str, Any]:
    client = mock.MagicMock()
    client.handle_auth_errors = lambda call, *arguments, **options: call(client, *arguments, **options)
    client.put, client.txn = partial(Etcd3Client.put, client), partial(Etcd3Client.txn, client)
    dcs = mock.Mock(_client=client, leader_path="/leader", _name="pg-1", _lease="5")
    dcs._run_and_handle_exceptions = lambda call, *arguments, **_options: call(*arguments)
    method(dcs, argument)
    return client.call_rpc.call_args.args[1]


class SyncCondition(unittest.TestCase):
    def setUp(self) -> None:
        self.taking = sent_by(Etcd3._do_attempt_to_acquire_leader, Retry(deadline=10))

    def test_taking_the_key_compares_and_rewrites_sync_once(self) -> None:
        for _ in range(2):
            add_sync_condition(self.taking, KEYS, "9", {})
        self.assertEqual((self.taking["compare"][1:], self.taking["success"][1:]), ([UNCHANGED], [REWRITE]))

    def test_a_renewal_has_the_condition_only_where_the_key_has_expired(self) -> None:
        renewal = sent_by(Etcd3._update_leader, mock.Mock(session="4"))
        add_sync_condition(renewal, KEYS, "9", {})
        self.assertNotIn(UNCHANGED, renewal["compare"])
        self.assertIn(UNCHANGED, renewal["failure"][0]["request_txn"]["compare"])

    def test_other_conditions_do_not_remove_the_safeguard(self) -> None:
        self.taking["compare"] = [{"key": KEYS.leader, "target": "VERSION"}, {"key": "other", "target": "MOD"}]
        add_sync_condition(self.taking, KEYS, "9", {})
        self.assertIn(UNCHANGED, self.taking["compare"])

    def test_a_write_that_cannot_be_guarded_is_refused(self) -> None:
        for transaction in ({"failure": self.taking["success"]}, {"success": [{"requestPut": {}}]}):
            self.assertRaises(IncompatiblePatroni, add_sync_condition, transaction, KEYS, "9", {})
