"""Accesses the repository without pgBackRest: to write this project's own files, and to check a bucket quickly."""

import base64
import hashlib
import json
import os
import re
import tempfile
import urllib.parse
from collections.abc import Mapping

from files import write_text
from pgbackrest import explain_error, pgbackrest, read_config, s3_key
from programs import Failure, execute


def require_delete_permission(stanza: str) -> None:
    """Raises Failure if the S3 key cannot delete files. pgBackRest deletes one at the end of each backup, and would fail only then."""
    if s3_key():
        path = f"owner/{stanza}.try"
        put_file(path, "")
        pgbackrest(stanza, "repo-rm", path)


def put_file(path: str, text: str) -> None:
    """Writes a file to the repository, for which pgBackRest has no command. A repository that is not a bucket must be mounted here."""
    config = read_config()
    if "repo1-s3-bucket" not in config:
        os.makedirs(os.path.dirname(f"{config['repo1-path']}/{path}"), mode=0o750, exist_ok=True)
        write_text(f"{config['repo1-path']}/{path}", text)
        return
    put_object(path, text.encode())


def put_object(path: str, content: bytes) -> None:
    """A bucket with Object Lock accepts nothing without a checksum."""
    checksum = base64.b64encode(hashlib.md5(content, usedforsecurity=False).digest()).decode()
    with tempfile.NamedTemporaryFile() as file:
        file.write(content)
        file.flush()
        options = {"data-binary": f"@{file.name}", "header": f"Content-MD5: {checksum}", "max-time": "60"}
        status, output = request_bucket("PUT", object_key(path), options)
    if status not in (200, 201, 204):
        raise explain_error(output)


def read_versioning() -> str | None:
    """`Enabled`, `Suspended`, or "" if it was never turned on. None if the key may not ask."""
    status, output = request_bucket("GET", "", {"max-time": "5"}, {"versioning": ""})
    return "".join(re.findall("<Status>(.*?)</Status>", output)) if status == 200 else None


def read_protection() -> str | None:
    """What keeps deleted objects: `locked`, `versioned` or `none`. None if this is no bucket, or its key may not ask."""
    versioning = read_versioning() if s3_key() else None
    if versioning != "Enabled":
        return None if versioning is None else "none"
    # Without a default retention, Object Lock protects nothing that pgBackRest writes.
    _, lock = request_bucket("GET", "", {"max-time": "5"}, {"object-lock": ""})
    return "locked" if "<DefaultRetention>" in lock else "versioned"


def require_reachable(stanza: str) -> None:
    """Raises Failure within seconds if the bucket is unavailable. pgBackRest would retry silently for many minutes."""
    if s3_key():
        status, output = request_bucket("GET", object_key(f"owner/{stanza}"), {"max-time": "5"})
        if status >= 500:
            raise explain_error(output)


# By curl's exit code.
HINTS = {35: ". The endpoint must support HTTPS", 60: ". For a private CA, set `backups.s3.ca`"}


def object_key(path: str) -> str:
    """The key in the bucket of a path in the repository."""
    return "/".join(filter(None, (read_config()["repo1-path"].strip("/"), path)))


def bucket_url() -> str:
    config = read_config()
    bucket, endpoint = config["repo1-s3-bucket"], config["repo1-s3-endpoint"]
    return f"https://{bucket}.{endpoint}" if config["repo1-s3-uri-style"] == "host" else f"https://{endpoint}/{bucket}"


def request_bucket(
    method: str, key: str, curl_options: Mapping[str, str], query: Mapping[str, str] | None = None
) -> tuple[int, str]:
    """Returns the HTTP status, and the response in the format of pgBackRest's errors. Raises Failure if the bucket does not respond."""
    config = read_config()
    endpoint = config["repo1-s3-endpoint"]
    address = f"{bucket_url()}/{urllib.parse.quote(key)}"
    if query:
        address += f"?{urllib.parse.urlencode(sorted(query.items()), quote_via=urllib.parse.quote)}"
    options = {
        "user": f"{config['repo1-s3-key']}:{config['repo1-s3-key-secret']}",
        "aws-sigv4": f"aws:amz:{config['repo1-s3-region']}:s3",
        "url": address,
        # A busy bucket responds with 503.
        "retry": "3",
        "retry-max-time": "8",
        **curl_options,
        **({"cacert": config["repo1-storage-ca-file"]} if "repo1-storage-ca-file" in config else {}),
    }
    # Passed on stdin, to keep the secret out of the process list.
    curl_config = "".join(f"{name} = {json.dumps(value)}\n" for name, value in options.items())
    form = "\nHTTP request failed with %{http_code}"
    result = execute("curl", "-sS", "-X", method, "-w", form, "--config", "-", input=curl_config)
    if result.returncode != 0:
        reason = re.sub(r"^curl: \(\d+\) ", "", result.stderr.partition("\n")[0])
        raise Failure(f"the bucket at {endpoint} does not answer: {reason}{HINTS.get(result.returncode, '')}", "bucket")
    return int(result.stdout[-3:]), f"*** Path/Query ***:\n{method} /{key}\n{result.stdout}"
