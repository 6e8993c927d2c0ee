"""Moves and removes tablespaces together with their data directory.

A data directory holds only symbolic links to its tablespaces, which have the same path on every node. All of them are on one volume, which
a node mounts at HOME and job containers mount elsewhere.
"""

import contextlib
import glob
import os
import shutil
import tempfile
from collections.abc import Collection

from programs import Failure, run

HOME = "/var/lib/postgresql"


def links(data: str) -> list[str]:
    return [link for link in glob.glob(f"{glob.escape(data)}/pg_tblspc/*") if os.path.islink(link)]


def target(link: str, volume: str) -> str:
    """Resolves a link that was created on a node, for a container that mounts the volume at `volume`."""
    path = os.readlink(link)
    return volume + path.removeprefix(HOME) if path.startswith(f"{HOME}/") else path


def move(path: str, to: str, link: str, volume: str) -> None:
    """Moves a tablespace directory within the volume, and updates its link."""
    if not os.path.isdir(path):  # only a node sees paths outside the volume
        return
    os.makedirs(os.path.dirname(to), 0o700, exist_ok=True)
    shutil.move(path, to)
    remove_empty_parent(path)
    os.remove(link)
    os.symlink(HOME + to.removeprefix(volume), link)


def remove_empty_parent(path: str) -> None:
    with contextlib.suppress(OSError):
        os.rmdir(os.path.dirname(path))


def move_into_data(data: str) -> None:
    """Moves the tablespaces into a data directory that is set aside, so that later users of the same paths cannot touch them."""
    volume = os.path.dirname(data)
    for link in links(data):
        move(target(link, volume), f"{data}/tablespaces/{os.path.basename(link)}", link, volume)


def remove_data(data: str) -> None:
    """Removes a data directory and its tablespaces."""
    for link in links(data):
        path = target(link, os.path.dirname(data))
        shutil.rmtree(path, ignore_errors=True)
        remove_empty_parent(path)
    shutil.rmtree(data, ignore_errors=True)


# ---- During a restore, outside a node


def redirect(location: str, folder: str) -> None:
    """Makes the tablespace path `location` a link to a new directory within `folder`."""
    os.makedirs(folder, 0o700, exist_ok=True)
    os.makedirs(os.path.dirname(location), exist_ok=True)
    if os.path.islink(location):  # left by a previous restore
        os.remove(location)
    os.symlink(tempfile.mkdtemp(prefix=f"{os.path.basename(location)}-", dir=folder), location)


def move_restored(data: str, volume: str, folder: str, known: Collection[str]) -> None:
    """Moves restored tablespaces to `folder`, where a node will have them. `known` has the OIDs in pg_tablespace. Other links are removed:
    if recovery ended during `create tablespace`, only the link exists, and backups would fail."""
    for link in links(data):
        path = os.path.realpath(link)
        if os.path.basename(link) not in known:
            os.remove(link)
            continue
        move(path, f"{folder}/{os.path.basename(path)}", link, volume)


# ---- For cloning a standby


def locations(primary: str) -> list[str]:
    """The paths of the primary's tablespaces. `primary` is a connection string."""
    query = """select location from pg_tablespace, pg_tablespace_location(oid) location where location like '/%'"""
    return run("psql", "-XAtc", query, f"{primary} dbname=postgres connect_timeout=3").splitlines()


def clear(folders: list[str], volume: str) -> None:
    """Empties tablespace directories for a new clone. Data directories that were set aside in `volume` first take their files along."""
    for data in glob.glob(f"{glob.escape(volume)}/*"):
        if any(os.readlink(link) in folders for link in links(data)):
            move_into_data(data)
    for folder in folders:
        for content in glob.glob(f"{glob.escape(folder)}/PG_*"):
            shutil.rmtree(content)


def create_missing_folders(data: str, primary: str) -> None:
    """Creates the primary's tablespace directories before a standby starts: it would crash when it replays `create
    tablespace` without them. If the primary does not respond, the standby starts anyway, since it may have them all."""
    # A missing directory that had data is not recreated: an empty one would hide the loss.
    known = map(os.readlink, links(data))
    with contextlib.suppress(Failure, OSError):  # PostgreSQL reports a missing directory
        for folder in {*locations(primary)} - {*known}:
            os.makedirs(folder, mode=0o700, exist_ok=True)
