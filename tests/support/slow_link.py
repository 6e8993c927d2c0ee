"""`slow_link.py PORT` delays and drops the frames of one port of the bridge br0. Not every kernel has netem.

Each line on stdin sets the one-way delay in seconds and the share of lost frames. The program ends with its stdin.
"""

import collections
import fcntl
import os
import random
import select
import struct
import subprocess
import sys
import time

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002


def ip_link(command: str) -> None:
    subprocess.run(["ip", "link", *command.split()], check=True)


def open_tap(name: str, bridge: str) -> int:
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH", name.encode(), TAP_WITHOUT_HEADER))
    ip_link(f"set {name} master {bridge} txqueuelen 10000 up")
    return tap


def main(port: str) -> None:
    ip_link(f"add br-{port} up type bridge forward_delay 0")
    near, far = open_tap(f"near-{port}", "br0"), open_tap(f"far-{port}", f"br-{port}")
    ip_link(f"set {port} master br-{port}")
    os.nice(-10)  # a busy machine must not add to the delay
    print("ready", flush=True)
    delay, loss, chance = 0.0, 0.0, random.Random(1)
    queue: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        for source in select.select([0, near, far], [], [], max(0, queue[0][0] - time.monotonic()) if queue else None)[
            0
        ]:
            data = os.read(source, 2048)
            if not data:
                return
            if source == 0:
                delay, loss = map(float, data.split()[-2:])
            elif chance.random() >= loss:
                queue.append((time.monotonic() + delay, far if source == near else near, data))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*queue.popleft()[1:])


main(sys.argv[1])
