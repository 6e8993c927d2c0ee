"""power_cut.py FOLDER GROUP: discards what an ext4 file system has not synced, and kills the process group that uses it.

The file system goes first, because it would be flushed when the mounts of the dying containers are removed.
"""

import fcntl
import os
import signal
import struct
import sys

EXT4_IOC_SHUTDOWN, NOLOGFLUSH = 0x8004587D, 2

folder, group = sys.argv[1:]
disk = os.open(folder, os.O_RDONLY)
if not os.path.exists(f"/sys/dev/block/{os.major(device := os.fstat(disk).st_dev)}:{os.minor(device)}/loop"):
    sys.exit(f"{folder} is not on a loop device")
if os.stat(f"{folder}/..").st_dev == device:
    sys.exit(f"{folder} is not a mount point")
fcntl.ioctl(disk, EXT4_IOC_SHUTDOWN, struct.pack("I", NOLOGFLUSH))
os.killpg(int(group), signal.SIGKILL)
