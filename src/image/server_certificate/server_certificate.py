#!/usr/bin/python3
"""The certificate container: copies the user's certificate from a folder of the host to where the servers read it (see `sni.c`), but
only if a client would accept it. It runs as root, because such a private key is usually readable by root alone.

With a configuration as its argument, it only checks the files, and prints what is wrong.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from files import sync_path
from typing import NamedTuple

from files import read_text
from metrics import Metric, render, serve_metrics

CONFIG = "/etc/postgres-cluster/certificate.json"
SOURCE = Path("/certificate")
TARGET = Path("/etc/postgres-cluster/sni")
INTERVAL = 20  # seconds
PORT = 8013
LOCK = threading.Lock()

HELP = {
    "server_certificate_left_ratio": "Remaining fraction of the lifetime of the installed `serverCertificate`.",
    "server_certificate_rejected": "1 if the files of `serverCertificate` were not installed, with the reason.",
}
UNKNOWN_ISSUER = (18, 19, 20, 21)  # X509_V_ERR_*: self-signed, or no chain to a trusted CA


class Config(NamedTuple):
    name: str
    folder: str
    certificate: str
    key: str
    ca: str | None = None


class RejectedError(Exception):
    """Why clients could not use the files, for the operator."""


def read_pem(config: Config, file: str, kind: str) -> str:
    """The blocks of one kind in a file of the user's, with Unix line ends."""
    path = SOURCE / file
    try:
        if not path.resolve().is_relative_to(SOURCE):
            raise RejectedError(
                f"{file} is a link that is absolute or leaves {config.folder}; choose a folder that has its target too"
            )
        text = path.read_text("ascii", errors="ignore")
    except OSError as error:
        raise RejectedError(f"cannot read {config.folder}/{file}: {error.strerror}") from error
    blocks = re.findall(rf"-----BEGIN [A-Z ]*{kind}-----.+?-----END [A-Z ]*{kind}-----", text, re.DOTALL)
    if not blocks:
        raise RejectedError(f"{file} has no {kind.lower()} in PEM format")
    if "ENCRYPTED" in blocks[0]:
        raise RejectedError(f"{file} is encrypted; `openssl pkey` removes the passphrase")
    return "".join(f"{block}\n" for block in blocks)


def handshake(bundle: str, name: str, ca: str | None) -> None:
    """Connects a verifying client to a server with `bundle`, in memory. Raises ssl.SSLError."""
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(bundle.encode())
        server.load_cert_chain(file.name)
    if ca is None:
        client.load_default_certs()
    else:
        client.load_verify_locations(cadata=ca)
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = (
        client.wrap_bio(to_client, to_server, server_hostname=name),
        server.wrap_bio(to_server, to_client, server_side=True),
    )
    for side in sides * 2:
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    sides[0].do_handshake()


def read_bundle(config: Config) -> str:
    """The key, the certificate and its chain. Raises RejectedError."""
    bundle = read_pem(config, config.key, "PRIVATE KEY") + read_pem(config, config.certificate, "CERTIFICATE")
    if len(re.findall("BEGIN [A-Z ]*PRIVATE KEY", bundle)) > 1:
        raise RejectedError(f"{config.key} has more than one private key")
    try:
        handshake(bundle, config.name, config.ca and read_pem(config, config.ca, "CERTIFICATE"))
    except ssl.SSLCertVerificationError as error:
        advice = "; the file must include the intermediate certificates, and a private CA needs `ca`"
        reason = error.verify_message.rstrip(".") + (advice if error.verify_code in UNKNOWN_ISSUER else "")
        raise RejectedError(f"clients would reject {config.certificate}: {reason}") from error
    except ssl.SSLError as error:
        if error.reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            raise RejectedError(
                f"{config.key} is not the key of the first certificate in {config.certificate}"
            ) from error
        raise RejectedError(f"OpenSSL cannot use {config.certificate} with {config.key}: {error}") from error
    return bundle


def install(bundle: str, path: Path) -> None:
    TARGET.mkdir(exist_ok=True)
    with path.with_suffix(".new").open("w") as file:
        file.write(bundle)
        file.flush()
        os.fsync(file)
    for each in (TARGET, file.name):
        shutil.chown(each, "postgres")
    os.replace(file.name, path)
    sync_path(str(TARGET))
    print(f"installed a new certificate for {path.stem}", flush=True)


def lifetime_left(path: Path) -> float:
    dates = subprocess.check_output(["openssl", "x509", "-noout", "-dates", "-in", path], text=True)
    start, end = (ssl.cert_time_to_seconds(line.partition("=")[2]) for line in dates.splitlines())
    return max(0, (end - time.time()) / (end - start))


def refresh() -> list[Metric]:
    """Installs the user's files if they are new and acceptable."""
    with LOCK:
        text = read_text(CONFIG, absent="")
        if not text:  # `up` is about to remove this container
            return []
        config, rejected = Config(**json.loads(text)), Metric("server_certificate_rejected", 0)
        path = TARGET / f"{config.name}.pem"
        try:
            if (bundle := read_bundle(config)) != read_text(str(path), absent=""):
                install(bundle, path)
        except (RejectedError, OSError) as error:
            rejected = Metric(rejected.name, 1, {"reason": str(error)})
        if not path.exists():
            return [rejected]
        return [rejected, Metric("server_certificate_left_ratio", lifetime_left(path), {"name": config.name})]


def main(config_to_check: str | None = None) -> None:
    if config_to_check is not None:
        try:
            read_bundle(Config(**json.loads(config_to_check)))
        except RejectedError as error:
            print(error)
        return
    os.umask(0o077)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    threading.Thread(target=serve_metrics, args=(PORT, lambda: render(refresh(), HELP)), daemon=True).start()
    while True:
        refresh()
        time.sleep(INTERVAL)


if __name__ == "__main__":
    main(*sys.argv[1:])
