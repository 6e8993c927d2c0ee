"""breakpoint.py FOLDER PATTERN…: holds a process at an exact step of its work, without a change to its program.

With fanotify, each `open` on the file system of FOLDER waits for this program. Once paths that match the patterns have
been opened in that order, the last `open` stays blocked until the standard input ends. The paths are those that the
process sees. Prints `set`, and later the ID of the container in which the process runs.
"""

import ctypes
import os
import re
import select
import struct
import sys
from pathlib import Path

CLASS_CONTENT, MARK_ADD, MARK_FILESYSTEM, OPEN_PERM, ONDIR, ALLOW = 0x4, 0x1, 0x100, 0x10000, 0x40000000, 0x1
EVENT = struct.Struct("=IBBHQii")  # fanotify_event_metadata, which ends with a file descriptor and a pid

folder, *patterns = sys.argv[1:]
device = os.stat(folder).st_dev
if not os.path.exists(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop"):
    sys.exit(f"{folder} is not on a loop device")
if os.stat(f"{folder}/..").st_dev == device:
    sys.exit(f"{folder} is not a mount point")

libc = ctypes.CDLL(None, use_errno=True)
events = libc.fanotify_init(CLASS_CONTENT, os.O_RDONLY | os.O_NONBLOCK)
mask = ctypes.c_uint64(OPEN_PERM | ONDIR)
if events < 0 or libc.fanotify_mark(events, MARK_ADD | MARK_FILESYSTEM, mask, -1, folder.encode()) < 0:
    sys.exit(f"fanotify: {os.strerror(ctypes.get_errno())}")
os.set_blocking(events, False)
print("set", flush=True)

while sys.stdin not in select.select([events, sys.stdin], [], [])[0]:
    try:
        *_, file, pid = EVENT.unpack(os.read(events, EVENT.size))
    except OSError:  # the process was killed, or the host has lost power
        continue
    if patterns and re.search(patterns[0], os.readlink(f"/proc/self/fd/{file}")):
        del patterns[0]
        if not patterns:
            print(re.findall("[0-9a-f]{64}", Path(f"/proc/{pid}/cgroup").read_text())[0], flush=True)
            continue
    os.write(events, struct.pack("iI", file, ALLOW))
    os.close(file)
