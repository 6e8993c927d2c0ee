"""Keeps a reserve of disk space. PostgreSQL and etcd both crash on a full disk, so large copies must leave some space free."""

import shutil

from programs import Failure


def disk_reserve(size: int) -> int:
    """The bytes to keep free on a disk of `size` bytes. The TypeScript code has the same formula."""
    return min(size // 20, 4 * 10**9)


class NoDiskSpace(Failure):
    def __init__(self, needed: int, reserve: int, free: int) -> None:
        need = f"it needs {needed / 10**6:.0f} MB" if needed else "it is still growing"
        rest = f"{reserve / 10**6:.0f} MB are reserved, and {free / 10**6:.0f} MB are free"
        super().__init__(f"no disk space for a copy: {need}, {rest}", "no room")
        self.needed = needed


def require_disk_space(folder: str, needed: int = 0) -> None:
    """Raises NoDiskSpace if a copy of a database would use the reserve. Call with `needed` before the copy, and without during it."""
    disk = shutil.disk_usage(folder)
    if disk.free < needed + disk_reserve(disk.total):
        raise NoDiskSpace(needed, disk_reserve(disk.total), disk.free)
