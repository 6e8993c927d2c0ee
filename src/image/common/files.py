"""Reads and writes the small text files through which processes share state."""

import errno
import os
import subprocess


def read_text(path: str, absent: str | None = None) -> str:
    """Returns `absent` for a missing file, or raises FileNotFoundError if that is None. Bytes that are not UTF-8, as in the name of a
    restore point, are preserved."""
    try:
        with open(path, encoding="utf-8", errors="surrogateescape") as file:
            return file.read()
    except FileNotFoundError:
        if absent is None:
            raise
        return absent


def write_text(path: str, text: str, sync: bool = True) -> None:
    """Replaces the file atomically: a concurrent reader sees either the old text or the new one. With `sync`, the new
    text also survives a power failure."""
    with open(f"{path}.new", "w", encoding="utf-8", errors="surrogateescape") as file:
        file.write(text)
        if sync:
            file.flush()
            os.fsync(file.fileno())
    os.replace(file.name, path)
    if sync:
        sync_path(os.path.dirname(path) or ".")


def rename_folder(source: str, target: str) -> None:
    """After a power failure, a folder that has its new name also has all of its content."""
    subprocess.run(["sync", "--file-system", source], check=True)
    os.rename(source, target)
    sync_path(os.path.dirname(target))


def sync_path(path: str) -> None:
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some network shares cannot sync a folder
            raise
    finally:
        os.close(handle)
