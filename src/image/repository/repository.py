"""Lists the backups and the archived WAL in pgBackRest's repository. Each cluster is a stanza there, and so is each subscriber."""

import json
import os
import re
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from direct_access import put_file
from pgbackrest import list_files, pgbackrest, read_file, s3_key
from wal import History, newest_timeline, segment

LARGE_ARCHIVE = 2048  # WAL files
LISTING_PROCESSES = 8
MONTHLY = "monthly"  # the annotation of a backup that `retention` keeps beyond `days`


def raw_info(stanza: str, **run_options: Any) -> dict[str, Any]:
    """The output of `pgbackrest info`, which reads only the index files, without earlier databases of the same name. Backups that have only
    their own WAL left are moved from `backup` to `monthly`. Raises Failure."""
    (stanza_info,) = json.loads(pgbackrest(stanza, "info", "--output=json", **run_options), strict=False)
    for kind in ("archive", "backup"):
        stanza_info[kind] = [
            each for each in stanza_info[kind] if each["database"]["id"] == stanza_info["db"][-1]["id"]
        ]
    stanza_info["monthly"] = list(filter(is_monthly, stanza_info["backup"]))
    stanza_info["backup"] = [each for each in stanza_info["backup"] if not is_monthly(each)]
    return stanza_info


def is_monthly(backup: Mapping[str, Any]) -> bool:
    return MONTHLY in (backup.get("annotation") or {})


def first_continuous_file(stanza_info: dict[str, Any]) -> str:
    """WAL files with a lower name belong to monthly backups."""
    return stanza_info["backup"][0]["archive"]["start"] if stanza_info["monthly"] and stanza_info["backup"] else ""


def info(stanza: str, **run_options: Any) -> dict[str, Any]:
    """Like `raw_info`, but backups whose files were deleted are moved from `backup` to `gone`."""
    stanza_info = raw_info(stanza, **run_options)
    if stanza_info["backup"] or stanza_info["monthly"]:
        files = list_files(stanza, f"backup/{stanza}", "--recurse", r"--filter=/backup\.manifest$", **run_options)
        with_manifest = {path.partition("/")[0] for path in files}
        is_complete = lambda backup: {backup["label"], *(backup["reference"] or [])} <= with_manifest
        stanza_info["gone"] = [each["label"] for each in stanza_info["backup"] if not is_complete(each)]
        for kind in ("backup", "monthly"):
            stanza_info[kind] = list(filter(is_complete, stanza_info[kind]))
    return stanza_info


def newest_label(stanza_info: dict[str, Any]) -> str | None:
    return stanza_info["backup"][-1]["label"] if stanza_info["backup"] else None


def restore_test_of(backup: Mapping[str, Any]) -> dict[str, Any]:
    return json.loads(backup.get("annotation", {}).get("proof") or "{}")


def has_large_archive(stanza_info: dict[str, Any]) -> bool:
    """Whether listing all WAL files takes too long for `status`."""
    first = first_continuous_file(stanza_info)
    counts = (
        segment(each["max"]) - segment(max(first, each["min"])) for each in stanza_info["archive"] if each.get("min")
    )
    return sum(counts) > LARGE_ARCHIVE


def list_folders(stanza: str, path: str, names: list[str]) -> dict[str, Any]:
    """The entries of these subfolders of `path`, as `folder/name`. pgBackRest would list one folder after the other."""
    with ThreadPoolExecutor(LISTING_PROCESSES) as pool:
        listings = zip(names, pool.map(lambda name: list_files(stanza, f"{path}/{name}"), names), strict=True)
        return {f"{folder}/{name}": entry for folder, files in listings for name, entry in files.items()}


def list_archive(stanza: str, path: str, in_parallel: bool) -> dict[str, Any]:
    if not in_parallel:
        return list_files(stanza, path, "--recurse")
    top = list_files(stanza, path)
    return top | list_folders(stanza, path, [name for name in top if re.fullmatch("[0-9A-F]{16}", name)])


def archived_files(stanza_info: dict[str, Any]) -> dict[str, Any]:
    """All files in the stanza's archive, by path. Each archive ID is listed by name: not every bucket lists a folder that has only folders."""
    stanza, ids = stanza_info["name"], [each["id"] for each in stanza_info["archive"]]
    in_parallel = bool(s3_key()) and has_large_archive(stanza_info)
    folders = {each: list_archive(stanza, f"archive/{stanza}/{each}", in_parallel) for each in ids}
    return {f"{each}/{path}": entry for each, files in folders.items() for path, entry in files.items()}


def is_archived(name: str) -> bool:
    """Whether this is the name of an archived WAL segment. `.partial` counts: a timeline begins within a segment of its parent."""
    return re.match(r"[0-9A-F]{24}(\.partial)?-", name) is not None


def wal_files(stanza_info: dict[str, Any]) -> dict[str, float]:
    """The Unix time at which each WAL file was archived, by the file's name in the repository."""
    times = {os.path.basename(path): entry.get("time") for path, entry in archived_files(stanza_info).items()}
    return {name: at for name, at in times.items() if is_archived(name)}


def newest_archived_timeline(stanza_info: dict[str, Any], **run_options: Any) -> int:
    stanza = stanza_info["name"]
    paths = [f"archive/{stanza}/{each['id']}" for each in stanza_info["archive"][-1:]]
    return newest_timeline(name for path in paths for name in list_files(stanza, path, **run_options))


def archive_entries(stanza_info: dict[str, Any], folder: str = "") -> dict[str, Any]:
    """The entries of one folder in the archive of the current database."""
    return list_files(
        stanza_info["name"], f"archive/{stanza_info['name']}/{stanza_info['archive'][-1]['id']}/{folder}".rstrip("/")
    )


def archive_entries_since(stanza_info: dict[str, Any], number: int) -> dict[str, Any]:
    """The archive's entries from the folder of the segment `number` on. A folder has 256 segments, whose names begin with its name."""
    folders = [each for each in archive_entries(stanza_info) if each[8:] >= f"{number // 256:08X}"]
    return {name: entry for each in folders for name, entry in archive_entries(stanza_info, each).items()}


def read_history(stanza_info: dict[str, Any], timeline: int) -> History:
    """A timeline's archived history. While the history file is missing, the repository has no WAL of that timeline either."""
    path = f"archive/{stanza_info['name']}/{stanza_info['archive'][-1]['id']}/{timeline:08X}.history"
    return History.read(timeline, read_file(stanza_info["name"], path))


def read_marker(kind: str, stanza: str) -> Any:
    """Reads a JSON file that this project keeps in the repository, where every machine can see it. None if it does not exist."""
    return json.loads(read_file(stanza, f"{kind}/{stanza}", "--raw") or "null")


def write_marker(kind: str, stanza: str, value: Any) -> None:
    put_file(f"{kind}/{stanza}", json.dumps(value))
