"""Calls a function in the container on `backups.restoreTest.host`, over TLS with the cluster's certificate.

The request is one line of JSON, and so is each line of progress, and the result.
"""

import contextlib
import json
import socket
from collections.abc import Callable, Mapping
from typing import Any, TextIO

import certificate
from programs import Failure, Log

PORT = 8432
TIMEOUT = 10  # seconds to connect, and to send the request


def send(stream: TextIO, message: object) -> None:
    print(json.dumps(message), file=stream, flush=True)


def call(address: Mapping[str, Any], log: Log, name: str, *arguments: object) -> None:
    """Raises the function's Failure."""
    try:
        with socket.create_connection((address["host"], address["port"]), TIMEOUT) as plain:
            # The work takes as long as the data needs. Keepalives notice a dead host.
            plain.settimeout(None)
            plain.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            secure = certificate.client_context().wrap_socket(plain, server_hostname=address["host"])
        with secure, secure.makefile("rw") as stream:
            send(stream, [name, *arguments])
            for message in map(json.loads, iter(stream.readline, "")):
                if "fault" in message:
                    raise Failure(message["fault"], message["code"])
                if "done" in message:
                    return
                log(message["log"])
        raise ConnectionError("the connection was closed")
    except OSError as error:
        raise Failure(
            f"the restore test container on {address['host']} does not answer: {error}", "test host"
        ) from error


def serve_calls(functions: Mapping[str, Callable[..., None]]) -> None:
    """Runs one call at a time, and never returns. Each function gets a Log as its last argument."""
    listener = socket.create_server(("", PORT))
    while True:
        plain, (peer, _port) = listener.accept()
        plain.settimeout(TIMEOUT)
        try:
            with (
                certificate.server_context().wrap_socket(plain, server_side=True) as secure,
                secure.makefile("rw") as stream,
            ):
                answer(stream, functions)
        except OSError as error:
            print(f"connection from {peer}: {error}", flush=True)


def answer(stream: TextIO, functions: Mapping[str, Callable[..., None]]) -> None:
    def log(line: str) -> None:
        print(line, flush=True)
        with contextlib.suppress(OSError):  # without its caller, the work still ends in order
            send(stream, {"log": line})

    try:
        name, *arguments = json.loads(stream.readline())
        functions[name](*arguments, log)
        send(stream, {"done": True})
    except Exception as error:  # the caller records every error
        send(stream, {"fault": str(error), "code": getattr(error, "code", None)})
