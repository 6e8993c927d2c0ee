"""Calls a function in the container on `backups.restoreTest.host`, over TLS with the cluster's certificate.

The request is one line of JSON, and so is each line of progress, each heartbeat, and the result.
"""

import json
import queue
import socket
import threading
from collections.abc import Callable, Mapping
from typing import Any, TextIO

import certificate
from programs import Failure, Log

PORT = 8432
TIMEOUT = 10  # seconds to connect, and to send the request
# The work takes as long as the data needs, so only missing heartbeats end a call. In seconds.
HEARTBEAT, MAX_SILENCE = 5, 60

# A request, and the queue for its responses.
Request = tuple[str, queue.SimpleQueue[dict[str, Any]]]


def send(stream: TextIO, message: object) -> None:
    print(json.dumps(message), file=stream, flush=True)


def call(address: Mapping[str, Any], log: Log, name: str, *arguments: object) -> None:
    """Raises the function's Failure."""
    try:
        with socket.create_connection((address["host"], address["port"]), TIMEOUT) as plain:
            plain.settimeout(MAX_SILENCE)
            secure = certificate.client_context().wrap_socket(plain, server_hostname=address["host"])
        with secure, secure.makefile("rw") as stream:
            send(stream, [name, *arguments])
            for message in map(json.loads, iter(stream.readline, "")):
                if "fault" in message:
                    raise Failure(message["fault"], message["code"])
                if "done" in message:
                    return
                if "log" in message:
                    log(message["log"])
        raise ConnectionError("the connection was closed")
    except OSError as error:
        raise Failure(
            f"the restore test container on {address['host']} does not answer: {error}", "test host"
        ) from error


def serve_calls(functions: Mapping[str, Callable[..., None]]) -> None:
    """Runs one call at a time, and never returns. Each function gets a Log as its last argument."""
    requests = queue.SimpleQueue[Request]()
    threading.Thread(target=accept_calls, args=(socket.create_server(("", PORT)), requests), daemon=True).start()
    while True:
        run_request(requests.get(), functions)


def accept_calls(listener: socket.socket, requests: queue.SimpleQueue[Request]) -> None:
    while True:
        plain, (peer, _port) = listener.accept()
        plain.settimeout(TIMEOUT)
        threading.Thread(target=relay_call, args=(plain, peer, requests), daemon=True).start()


def relay_call(plain: socket.socket, peer: str, requests: queue.SimpleQueue[Request]) -> None:
    """Without its caller, the work still ends in order."""
    responses, message = queue.SimpleQueue[dict[str, Any]](), {}
    try:
        with (
            certificate.server_context().wrap_socket(plain, server_side=True) as secure,
            secure.makefile("rw") as stream,
        ):
            requests.put((stream.readline(), responses))
            while "done" not in message and "fault" not in message:
                try:
                    message = responses.get(timeout=HEARTBEAT)
                except queue.Empty:
                    message = {}
                send(stream, message)
    except OSError as error:
        print(f"connection from {peer}: {error}", flush=True)


def run_request(request: Request, functions: Mapping[str, Callable[..., None]]) -> None:
    text, responses = request

    def log(line: str) -> None:
        print(line, flush=True)
        responses.put({"log": line})

    try:
        name, *arguments = json.loads(text)
        functions[name](*arguments, log)
        responses.put({"done": True})
    except Exception as error:  # the caller records every error
        responses.put({"fault": str(error), "code": getattr(error, "code", None)})
