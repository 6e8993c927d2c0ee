"""Wrappers for Patroni's etcd client, applied by `patches`."""

import contextlib
import socket
import time
from collections.abc import Callable
from typing import Any

from leader_keys import LeaderKeys
from urllib3 import Timeout


def await_etcd(config: Any) -> None:
    """Waits up to 10 s for an etcd that starts together with this node. Patroni would retry only every 5 s."""
    keys, deadline = LeaderKeys(lambda: config["hosts"], "leader", "sync"), time.monotonic() + 10
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):  # Patroni logs the error if it persists
            keys.read()
            return
        time.sleep(0.1)


def nearest_first(get_machines: Callable[..., list[str]], self: Any, machines: Any) -> list[str]:
    """Orders the etcd members as in the node's configuration, which lists the one on its own host first. Patroni would pick any."""
    order = self._config.get("hosts", [])
    return sorted(get_machines(self, machines), key=lambda each: order.index(each) if each in order else len(order))


def with_short_timeout(prepare: Callable[..., Any], self: Any, etcd_nodes: int, timeout: float | None = None) -> Any:
    """Gives each of several members one second, rather than waiting for a dead host. Patroni's total retry time is unchanged."""
    parameters = prepare(self, etcd_nodes, timeout)
    if timeout is None and etcd_nodes > 1:
        # A member that has just lost its Raft leader holds requests for three seconds.
        parameters["timeout"] = Timeout(connect=0.2, total=1.0)
    return parameters


def retry_failed_renewal(
    request: Callable[..., Any],
    self: Any,
    retry: Any,
    members: list[str],
    send: Callable[..., Any],
    method: str,
    path: str,
    *arguments: Any,
    **options: Any,
) -> Any:
    """An etcd member that is stopping, or has no Raft leader, answers a lease renewal with an error, on which Patroni demotes a healthy
    primary at once (patroni#3407, #3572). Such an error says nothing about the lease: an expired one gets a response without a TTL.
    After a timeout, Patroni retries for `retry_timeout`, and then tries failsafe mode."""

    def send_renewal(*arguments: Any, **options: Any) -> Any:
        response = send(*arguments, **options)
        try:
            self._handle_server_response(response)
        except Exception as error:
            raise TimeoutError(error) from error
        return response

    is_renewal = path.endswith("/lease/keepalive")
    return request(self, retry, members, send_renewal if is_renewal else send, method, path, *arguments, **options)


def set_tcp_nodelay(set_options: Callable[..., None], self: Any, connection: socket.socket, options: Any) -> None:
    """Patroni's socket options replace urllib3's, including TCP_NODELAY. Without it, the kernel delays the body of each request by 40 ms."""
    set_options(self, connection, options)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
