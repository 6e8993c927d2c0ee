"""The patches as a whole, and those of etcd, the REST API and the clock. The others are in `test_patched_*.py`."""

import logging
import socket
import sys
import time
from typing import Any
from unittest import mock

import certificate
import patches
from assumptions import ASSUMPTIONS
from metrics import Metric
from metrics_endpoint import MetricsEndpoint
from patched_patroni import PatchTest, fails_without, tested_sites
from patching import IncompatiblePatroni, applied
from patroni import __main__ as program
from patroni import ha, psycopg, utils
from patroni.api import RestApiHandler, RestApiServer
from patroni.dcs import etcd, etcd3
from urllib3 import HTTPResponse


class Sites(PatchTest):
    def test_there_are_at_most_60_and_each_has_a_test_that_fails_without_it(self) -> None:
        self.assertLessEqual(len(applied), 60)
        self.assertEqual(sorted(each.name for each in applied), sorted(ASSUMPTIONS))
        self.assertEqual(tested_sites, set(ASSUMPTIONS))

    @fails_without("Patroni.run")
    def test_the_ha_loop_does_not_start_unless_the_patches_apply(self) -> None:
        self.stub(patches, expect_internals=None).side_effect = IncompatiblePatroni()
        with self.assertRaises(IncompatiblePatroni):
            program.Patroni.run(self.patroni)


class Time(PatchTest):
    @fails_without("__main__.time", "ha.time", "utils.time", "etcd.time", "etcd3.time")
    def test_leases_retries_and_the_ha_loop_ignore_a_clock_that_is_set_back(self) -> None:
        for module in (program, ha, utils, etcd, etcd3):
            before = module.time.time()
            with mock.patch("time.time", return_value=before - 3600):
                self.assertGreaterEqual(module.time.time(), before)

    def test_patroni_can_use_all_of_the_module_time(self) -> None:
        modules = [each for name, each in sys.modules.items() if name.startswith("patroni") and hasattr(each, "time")]
        self.assertIn(etcd3, modules)
        for module in modules:
            for name in ("monotonic", "time_ns", "strftime"):
                self.assertIs(getattr(module.time, name), getattr(time, name), module)


class Etcd(PatchTest):
    @fails_without("Etcd3Client._get_machines_list")
    def test_the_members_are_tried_in_the_order_of_the_configuration(self) -> None:
        hosts = list("zabcdefghijklmn")
        client = mock.Mock(_config={"hosts": hosts}, _prepare_get_members=lambda _: {})
        client._get_members.return_value = ["new", *sorted(hosts)]
        self.assertEqual(etcd3.Etcd3Client._get_machines_list(client, ["a"]), [*hosts, "new"])

    @fails_without("Etcd3Client._prepare_common_parameters")
    def test_one_of_several_gets_a_second_to_answer_unless_it_is_watched(self) -> None:
        timeout = lambda *arguments: self.dcs._client._prepare_common_parameters(*arguments)["timeout"]
        self.assertEqual((timeout(3).total, timeout(3, 30)), (1.0, 30))
        self.assertGreater(timeout(1).total, 1)

    @fails_without("Etcd3.set_socket_options")
    def test_the_kernel_does_not_delay_a_request(self) -> None:
        with etcd.urllib3.util.connection.create_connection(("127.0.0.1", 2379)) as connection:
            self.assertTrue(connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))

    def request(self, path: str, status: int, body: bytes) -> Any:
        """The first of two members gives this response, and the second renews the lease.
        The responses have no URL, as after urllib3 has retried a connection."""
        client = mock.Mock()
        client._handle_server_response = lambda response: etcd3.Etcd3Client._handle_server_response(client, response)
        responses = [(status, body), (200, b'{"result": {"TTL": "20"}}')]
        send = mock.Mock(side_effect=[HTTPResponse(data, status=code) for code, data in responses])
        return etcd3.Etcd3Client._do_http_request(client, mock.Mock(), ["one", "two"], send, "POST", path)

    @fails_without("Etcd3Client._do_http_request")
    def test_a_failed_lease_renewal_is_retried(self) -> None:
        for status, body in (
            (503, b'{"error":{"code":14,"message":"the connection is draining"}}'),
            (500, b'{"error":{"code":2,"message":"malformed header: missing HTTP content-type"}}'),
            (500, b'{"error":{"grpc_code":2,"http_code":500,"message":"not a primary lessor"}}'),
            (200, b'{"result":{"TTL":"20"}}\n{"error":{"code":13,"message":"server closed the stream"}}'),
        ):
            try:
                self.assertEqual(self.request("/v3/lease/keepalive", status, body), {"result": {"TTL": "20"}})
            except Exception as error:
                self.fail(f"Patroni would demote the primary: {error!r}")

    def test_an_expired_lease_and_errors_of_other_requests_are_not_retried(self) -> None:
        self.assertEqual(self.request("/v3/lease/keepalive", 200, b'{"result":{"ID":"7"}}'), {"result": {"ID": "7"}})
        with self.assertRaises(etcd3.NotFound):
            self.request("/v3/kv/put", 404, b'{"code":5,"message":"etcdserver: requested lease not found"}')


class Connections(PatchTest):
    def start_api(self) -> RestApiServer:
        api = RestApiServer(self.patroni, {"listen": "127.0.0.1:0"})
        self.stubs.callback(api.server_close)
        return api

    @fails_without("RestApiServer.get_request")
    def test_each_connection_gets_the_current_certificate(self) -> None:
        api = self.start_api()
        for renewal in ("first", "second"):
            self.stub(certificate, server_context=mock.Mock(wrap_socket=mock.Mock(return_value=renewal)))
            with socket.create_connection(api.socket.getsockname()):
                self.assertEqual(api.get_request()[0], renewal)

    @fails_without("RestApiServer.shutdown")
    def test_a_node_that_shuts_down_refuses_requests_at_once(self) -> None:
        api = self.start_api()
        address = api.socket.getsockname()
        api.start()
        api.shutdown()
        with self.assertRaises(ConnectionRefusedError):
            socket.create_connection(address).close()

    @fails_without("RestApiHandler.do_GET_metrics")
    def test_the_nodes_metrics_follow_those_of_patroni(self) -> None:
        self.stub(MetricsEndpoint, collect=[Metric("memory_kills_recent", 3)])
        status = {"state": "running", "role": "replica"}
        write = self.stub(RestApiHandler, get_postgresql_status=status, write_response=None)
        handler = RestApiHandler.__new__(RestApiHandler)
        handler.server = self.patroni.api
        handler.do_GET_metrics()
        self.assertRegex(write.call_args.args[-1], r"(?s)patroni_version.*memory_kills_recent\S* 3")

    @fails_without("psycopg.connect")
    def test_patronis_sessions_ignore_the_defaults_of_users(self) -> None:
        connect = self.stub(psycopg, _connect=mock.Mock())
        psycopg.connect(user="postgres", options="-c statement_timeout=2000")
        self.assertRegex(connect.call_args.kwargs["options"], "default_transaction_isolation.*statement_timeout=2000")


class Log(PatchTest):
    def test_a_message_that_is_repeated_is_logged_once(self) -> None:
        with self.assertLogs("patroni.ha") as log:
            for message in ("no action", "no action", "promoted", "no action"):
                logging.getLogger("patroni.ha").info(message)
        self.assertEqual([record.message for record in log.records], ["no action", "promoted", "no action"])
