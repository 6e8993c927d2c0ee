import os
from unittest import mock

import standby_site
from files import read_text
from patched_patroni import PRIMARY, PatchTest, fails_without
from patroni import global_config


class Sites(PatchTest):
    def setUp(self) -> None:
        super().setUp()
        self.stub(standby_site, topology=mock.Mock(remote={"pg-9": None}, remote_addresses={"192.0.2.9"}))

    @fails_without("Ha._get_node_to_follow", "Ha.get_remote_member")
    def test_each_node_of_the_standby_site_streams_from_the_primary_through_its_own_slot(self) -> None:
        self.set_cluster(leader=PRIMARY)
        self.stub(global_config, get_standby_cluster_config={"host": "192.0.2.9"})
        self.stub(self.ha, is_standby_cluster=True)
        self.assertEqual(self.ha._get_node_to_follow(self.ha.cluster).data.get("primary_slot_name"), "check")

    @fails_without("Cluster.get_replication_slots")
    def test_the_primary_site_has_that_slot(self) -> None:
        self.assertIn("pg_9", self.ha.cluster.get_replication_slots(self.server, self.patroni))

    @fails_without("ConfigHandler.format_dsn")
    def test_only_a_stream_between_the_sites_has_a_short_timeout(self) -> None:
        for host in ("192.0.2.9", "pg-1"):
            dsn = self.server.config.format_dsn({"host": host, "application_name": "check"})
            self.assertEqual("wal_sender_timeout=10s" in dsn, host != "pg-1")

    @fails_without("Ha.reinitialize")
    def test_a_standby_site_without_a_leader_is_cloned_but_only_while_the_primary_site_answers(self) -> None:
        self.stub(self.ha, is_standby_cluster=True)
        for answers in (False, True):
            self.stub(self.hooks.link, has_clone_source=answers)
            self.ha.reinitialize()
            self.assertEqual(self.ha._async_executor.try_run_async.called, answers)

    @fails_without("Ha.enforce_primary_role")
    def test_a_site_that_may_have_been_replaced_is_not_promoted(self) -> None:
        self.stub(self.ha, process_sync_replication_prepromote=True)
        for may_write in (False, True):
            self.stub(self.hooks.link, may_write=may_write)
            self.ha.enforce_primary_role("", "")
            self.assertEqual(self.ha._async_executor.try_run_async.called, may_write)

    @fails_without("Ha._run_cycle")
    def test_its_primary_is_demoted(self) -> None:
        self.assign(self.server, _role="primary")
        self.assign(self.server, bootstrapping=True)  # ends Patroni's own cycle early
        self.stub(self.hooks.link, may_write=False)
        self.stub(self.dcs, set_config_value=False)
        demote = self.stub(self.ha, load_cluster_from_dcs=None, touch_member=True, post_bootstrap="", demote=None)
        self.ha.run_cycle()
        demote.assert_called_once_with("immediate-nolock")

    @fails_without("Config.save_cache")
    def test_the_role_of_a_site_is_synced_to_disk(self) -> None:
        self.assign(self.patroni.config, _cache_needs_saving=True, _dynamic_configuration={"site": {"term": 3}})
        fsync = self.stub(os, fsync=None)
        self.patroni.config.save_cache()
        self.assertEqual(read_text(f"{self.server.data_dir}/patroni.dynamic.json"), '{"site": {"term": 3}}')
        self.assertEqual(fsync.call_count, 2)  # the file and its folder
