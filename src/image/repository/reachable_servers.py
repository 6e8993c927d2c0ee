"""Leaves the nodes that do not answer out of a pgBackRest command. pgBackRest would wait for minutes for each node on a lost host."""

import configparser
import contextlib
import os
import tempfile
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

from programs import execute

COMMANDS_WITH_SERVERS = ("backup", "check", "stanza-create", "stanza-upgrade")
TIMEOUT = 10  # seconds


def answers(server: Mapping[str, str], timeout: int = TIMEOUT) -> bool:
    port = [f"--tls-server-port={server['host-port']}"] if "host-port" in server else []
    # pgBackRest's own io-timeout applies to each of several attempts.
    return (
        execute("timeout", "-sKILL", f"{timeout}", "pgbackrest", "server-ping", *port, server["host"]).returncode == 0
    )


def read_servers(path: str, stanza: str) -> list[dict[str, str]]:
    """The options of each server, without their prefix `pgN-`."""
    config = configparser.ConfigParser(interpolation=None)
    config.read(path)
    servers: dict[str, dict[str, str]] = {}
    for key, value in config.items(stanza) if stanza in config else []:
        prefix, _, name = key.partition("-")
        servers.setdefault(prefix, {})[name] = value
    return list(servers.values())


@contextlib.contextmanager
def reachable_servers(stanza: str, command: str) -> Iterator[list[str]]:
    """Yields further options for the command. There are none if all nodes answer, or none does."""
    folder = os.environ.get("PGBACKREST_CONFIG_PATH")
    servers = read_servers(f"{folder}/conf.d/servers.conf", stanza) if command in COMMANDS_WITH_SERVERS else []
    with ThreadPoolExecutor() as pool:
        reachable = [each for each, is_up in zip(servers, pool.map(answers, servers), strict=True) if is_up]
    if len(reachable) in (0, len(servers)):
        yield []
        return
    lines = [f"pg{index}-{name}={value}\n" for index, each in enumerate(reachable, 1) for name, value in each.items()]
    with tempfile.TemporaryDirectory() as include:
        os.symlink(f"{folder}/conf.d/secrets.conf", f"{include}/secrets.conf")
        with open(f"{include}/servers.conf", "w", encoding="utf-8") as file:
            file.writelines([f"[{stanza}]\n", *lines])
        yield [f"--config={folder}/pgbackrest.conf", f"--config-include-path={include}"]
