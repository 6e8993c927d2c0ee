"""Runs pgBackRest commands, and translates their errors into failures with a code and advice."""

import configparser
import contextlib
import glob
import json
import os
import re
import tempfile
import time
import uuid
from collections.abc import Callable
from typing import Any

from programs import Failure, execute, run
from reachable_servers import reachable_servers

CORES = len(os.sched_getaffinity(0))

# Patterns in pgBackRest's errors, each with a fault code, by which `status` chooses a remedy, and a message.
KNOWN_ERRORS = {
    "do not match (the database|stanza)": (
        "other database",
        "the repository has backups of another database with this name (the system identifier differs)",
    ),
    "found outside of section": (
        "passphrase",
        "the repository cannot be read: it has another passphrase, or is not encrypted",
    ),
    "must begin with / for 'repo1-path'": ("bucket", "`backups.s3.path` must begin with /"),
    "forbids dots": (
        "bucket",
        "pgBackRest does not support a dot in a bucket name: choose another `backups.s3.bucket`",
    ),
    "directory not empty": ("no index", "the repository has lost its index files (archive.info and backup.info)"),
    r"info is missing|missing file '\S+\.info'": (
        "no index",
        "the repository has lost an index file (archive.info or backup.info)",
    ),
}
# Status codes of `pgbackrest info`: the stanza was never created, has lost its index files, or cannot be read.
NEW, EMPTIED, UNREADABLE = 1, 3, 99

# Seconds before each retry of a command that a bucket has throttled.
BACKOFF = (1, 2, 4, 8, 16, 30)

megabytes = lambda size: f"{size / 1e6:.1f} MB"


class Throttled(Failure):
    """A bucket has responded with 429 or 408. pgBackRest retries those itself only since 2.57, and Debian 13 has 2.55."""


def with_backoff(attempt: Callable[[], str]) -> str:
    """Retries a throttled command for about a minute."""
    for pause in BACKOFF:
        with contextlib.suppress(Throttled):
            return attempt()
        time.sleep(pause)
    return attempt()


def explain_error(output: str, full_output: str = "") -> Failure:
    """Builds the Failure for an error of pgBackRest. `output` is the end of `full_output`."""
    code, message = next(
        (meaning for pattern, meaning in KNOWN_ERRORS.items() if re.search(pattern, output)), (None, output)
    )
    return bucket_error(full_output or output) or Failure(message, code)


def bucket_error(output: str) -> Failure | None:
    """Extracts a bucket's HTTP error from pgBackRest's output, where the reason follows the headers as XML. None if there is none."""
    # After retrying for a minute, pgBackRest reports only the status.
    if busy := re.search(r": \[(5\d\d|408|429)\] (.*)", output):
        return Failure(f"the bucket keeps answering {busy[1]} {busy[2]}".strip(), "bucket")
    status = re.search(r"HTTP request failed with (\d+)(?: \((.+?)\))?", output)
    if status is None:
        return None
    request = re.search(r"\*\*\* Path/Query \*\*\*:\s+(\w+ [^\s?]+)", output)
    reasons = [
        found[1] for tag in ("Code", "Message") if (found := re.search(f"<{tag}>(.+?)</{tag}>", output, re.DOTALL))
    ]
    what = f"{request[1] if request else 'a request'}: {': '.join(reasons) or status[2] or status[1]}"
    if status[1] != "403":
        kind = Throttled if status[1] in ("408", "429") else Failure
        return kind(f"the bucket refuses {what}", "bucket")
    key = s3_key()
    return Failure(f"the bucket refuses the key{f' {key}' if key else ''}: {what}", "key")


def read_sections() -> configparser.ConfigParser:
    config, folder = configparser.ConfigParser(interpolation=None), os.environ.get("PGBACKREST_CONFIG_PATH")
    config.read([f"{folder}/pgbackrest.conf", *glob.glob(f"{folder}/conf.d/*.conf")])
    return config


def read_config() -> dict[str, str]:
    """The [global] section of pgBackRest's configuration."""
    config = read_sections()
    return dict(config["global"]) if "global" in config else {}


def archive_option(name: str) -> int:
    """On a node: the declared value, which the sections of all stanzas have, or else the one from `machine_limits`."""
    config = read_sections()
    declared = [config[each][name] for each in config if each.partition(":")[0] != "global" and name in config[each]]
    return int(declared[0] if declared else config["global:archive-push"][name])


def background_processes() -> int:
    """The parallelism of work that shares the processors with clients: `backups.processes`, or a quarter of the cores."""
    return int(read_config().get("process-max", min(max(1, CORES // 4), 16)))


def reading_processes(cores: int) -> int:
    """The parallelism for reading many small files. A process that reads from a bucket mostly waits."""
    return min(8 * cores, 32) if s3_key() else cores


def repository_location() -> str:
    """Changes when a reload of the configuration chooses another repository."""
    config = read_config()
    return " ".join(config.get(f"repo1-{name}", "") for name in ("s3-endpoint", "s3-bucket", "path"))


def s3_key() -> str | None:
    """The S3 access key ID, or None if the repository is not a bucket."""
    return read_config().get("repo1-s3-key")


def lacks_symlinks() -> bool:
    """Whether the repository is a directory that does not support symbolic links, as on many network shares."""
    config = read_config()
    if "repo1-s3-bucket" in config:
        return False
    link = f"{config['repo1-path']}/owner/{uuid.uuid4()}"
    try:
        os.symlink(".", link)
    except OSError:
        return True
    os.remove(link)
    return False


def pgbackrest(stanza: str, command: str, *options: str, **run_options: Any) -> str:
    """Runs a pgBackRest command and returns its stdout. `run_options` go to `subprocess.run`. Raises Failure."""
    if command in ("backup", "expire") and lacks_symlinks():
        options = (*options, "--repo1-type=cifs")  # otherwise creating the link `latest` fails at the end

    def attempt() -> str:
        try:
            with reachable_servers(stanza, command) as servers:
                output = run("pgbackrest", command, f"--stanza={stanza}", *servers, *options, **run_options)
        except Failure as failure:
            raise explain_error(str(failure), failure.output) from failure
        if command == "info":  # `info` succeeds even if it cannot read the repository
            (found,) = json.loads(output, strict=False)
            if found["status"]["code"] == UNREADABLE:
                raise explain_error(found["repo"][0]["status"]["message"])
        return output

    return attempt() if "timeout" in run_options else with_backoff(attempt)


def list_files(stanza: str, path: str, *options: str, **run_options: Any) -> dict[str, Any]:
    """The repository's entries below `path`, by name, without the temporary files of a killed pgBackRest."""
    found = json.loads(pgbackrest(stanza, "repo-ls", *options, "--output=json", path, **run_options))
    return {name: entry for name, entry in found.items() if not name.endswith(".pgbackrest.tmp")}


def local_options() -> list[str]:
    """Options that make pgBackRest work on local files, without contacting the cluster's servers."""
    folder = os.environ["PGBACKREST_CONFIG_PATH"]
    return [f"--config={folder}/pgbackrest.conf", f"--config-include-path={folder}/secrets"]


def push_file(stanza: str, name: str, content: bytes) -> None:
    """Archives a file as if it came from a local server."""
    with tempfile.TemporaryDirectory() as folder:
        with open(f"{folder}/{name}", "wb") as file:
            file.write(content)
        pgbackrest(stanza, "archive-push", *local_options(), "--no-archive-async", file.name)


def read_file(stanza: str, path: str, *options: str) -> str:
    """Returns a file of the repository, or "" if it does not exist."""

    def attempt() -> str:
        result = execute("pgbackrest", "repo-get", f"--stanza={stanza}", "--ignore-missing", *options, path)
        if result.returncode > 1:
            raise explain_error(f"pgbackrest repo-get: {result.stderr.strip()}")
        return result.stdout

    return with_backoff(attempt)
