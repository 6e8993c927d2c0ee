"""Reads a bucket with versioning as it was at an earlier time, for `--repository-at` (ADR 0107).

pgBackRest does that with `repo-target-time`. But up to 2.59.1 it fails on a folder with more than 1,000 versions, which a
large database has, and which an intruder can create. So it reads through a local relay that joins the pages of a listing.
"""

import html
import http.client
import http.server
import os
import re
import shutil
import ssl
import tempfile
import threading
import urllib.parse
from collections.abc import Mapping
from typing import Any

from direct_access import bucket_url, object_key, read_versioning, request_bucket
from pgbackrest import explain_error, read_config
from programs import Failure, run

TARGET_TIME = "PGBACKREST_REPO_TARGET_TIME"
TIMEOUT = 60  # seconds without a response from the bucket


def read_as_of(moment: str) -> None:
    """Applies to every pgBackRest that this process starts from now on, also through a server's `restore_command`."""
    if read_versioning() == "":
        raise Failure("versioning has never been turned on for the bucket, so it has kept no earlier state")
    relay = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Relay)
    relay.socket = throwaway_context().wrap_socket(relay.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=relay.serve_forever, daemon=True).start()
    os.environ.update(
        {
            TARGET_TIME: moment,
            "PGBACKREST_REPO": "1",
            "PGBACKREST_REPO1_STORAGE_HOST": f"127.0.0.1:{relay.server_port}",
            "PGBACKREST_REPO1_STORAGE_VERIFY_TLS": "n",  # the relay verifies the bucket's certificate
        }
    )


def current_environment() -> dict[str, str]:
    """For a pgBackRest that is to read the bucket as it is now."""
    return {name: value for name, value in os.environ.items() if name != TARGET_TIME and "_STORAGE_" not in name}


def describe_absence(stanza: str) -> str | None:
    """For a stanza without backups at the chosen time: when its backup.info existed. None if the current state is being read."""
    if TARGET_TIME not in os.environ:
        return None
    versions = list_versions({"prefix": object_key(f"backup/{stanza}/backup.info")})
    written = sorted(field(each, "LastModified")[:19] for each in versions if each.startswith("<Version>"))
    absence = f"the bucket had no backups of {stanza} at the time of --repository-at"
    if not written:
        return f"{absence}, and keeps no old version of backup.info either"
    return f"{absence}; pgBackRest's backup.info was written from {written[0]}Z to {written[-1]}Z"


def list_versions(query: Mapping[str, str]) -> list[str]:
    """The XML elements of all pages of ListObjectVersions. Raises Failure."""
    elements: list[str] = []
    markers: dict[str, str] = {}
    while True:
        status, page = request_bucket("GET", "", {"max-time": f"{TIMEOUT}"}, {**query, **markers, "versions": ""})
        if status != 200:
            raise explain_error(page)
        elements += [
            each[0] for each in re.finditer(r"<(Version|DeleteMarker|CommonPrefixes)>.*?</\1>", page, re.DOTALL)
        ]
        if field(page, "IsTruncated") != "true":
            return elements
        following = {
            "key-marker": field(page, "NextKeyMarker"),
            "version-id-marker": field(page, "NextVersionIdMarker"),
        }
        markers = {name: value for name, value in following.items() if value}
        if not markers:
            raise Failure("the bucket has cut a list of versions short, and does not say where it continues")


def field(xml: str, name: str) -> str:
    found = re.search(f"<{name}>(.*?)</{name}>", xml, re.DOTALL)
    return html.unescape(found[1]) if found else ""


def throwaway_context() -> ssl.SSLContext:
    """pgBackRest speaks only HTTPS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.NamedTemporaryFile() as file:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", file.name]
        run("openssl", "req", "-x509", *key, "-subj", "/CN=localhost", "-out", file.name)
        context.load_cert_chain(file.name)
    return context


class Relay(http.server.BaseHTTPRequestHandler):
    """Passes pgBackRest's signed requests on unchanged."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    bucket: http.client.HTTPSConnection | None = None

    def do_GET(self) -> None:  # noqa: N802, the name is set by http.server
        try:
            self.forward()
        except (OSError, http.client.HTTPException, Failure):
            self.close_connection = True  # pgBackRest repeats the request, and reports a lasting fault

    def forward(self) -> None:
        if self.bucket is None:
            context = ssl.create_default_context(cafile=read_config().get("repo1-storage-ca-file"))
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # which neither pgBackRest nor curl demands
            address = urllib.parse.urlsplit(bucket_url()).netloc
            self.bucket = http.client.HTTPSConnection(address, timeout=TIMEOUT, context=context)
        self.bucket.request("GET", self.path, headers=dict(self.headers.items()))
        response = self.bucket.getresponse()
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query, keep_blank_values=True))
        body = response.read() if "versions" in query or response.length is None else None
        if body and "versions" in query and b"<IsTruncated>true<" in body:
            elements = "".join(list_versions(query))
            body = f"<ListVersionsResult><IsTruncated>false</IsTruncated>{elements}</ListVersionsResult>".encode()
        self.send_response_only(response.status, response.reason)
        self.send_header("Content-Length", str(response.length if body is None else len(body)))
        self.end_headers()
        if body is None:
            shutil.copyfileobj(response, self.wfile, 2**20)
            self.close_connection = bool(response.length)  # the bucket has sent less than it announced
        else:
            self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass
