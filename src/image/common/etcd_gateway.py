"""A client for etcd's JSON gateway, in which keys and values are base64."""

import base64
import json
import ssl
import urllib.request
from collections.abc import Mapping, Sequence
from typing import Any

import certificate


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return base64.b64decode(text).decode()


def call(context: ssl.SSLContext, url: str, path: str, body: Mapping[str, Any], timeout: float = 5) -> dict[str, Any]:
    """Posts one request to the etcd member at `url`. Raises OSError if the member does not respond."""
    request = urllib.request.Request(
        f"{url}/v3/{path}", json.dumps(body).encode(), {"Content-Type": "application/json"}
    )
    with urllib.request.urlopen(request, timeout=timeout, context=context) as response:
        return json.load(response)


def call_any(urls: Sequence[str], path: str, body: Mapping[str, Any]) -> dict[str, Any]:
    """Tries the members in turn, with the cluster's certificate. Raises OSError if none responds."""
    last: OSError = OSError("no etcd member is configured")
    for url in urls:
        try:
            return call(certificate.client_context(), url, path, body, timeout=3)
        except OSError as error:
            last = error
    raise last
