"""Swaps restored data in for an in-place restore. The nodes' volumes are mounted below /volumes, and no server runs on them.

exchange.py discard [NODE…]    removes restored data that was not put into use, except large partial copies on these nodes, which it prints
exchange.py remove NODE        removes the data of a node that will be cloned again
exchange.py swap NODE KEPT     swaps the restored data in, keeps the old data as KEPT, and prints `kept` if there was any
"""

import glob
import os
import shutil
import sys
from collections.abc import Sequence

import tablespaces
from files import rename_folder
from programs import run

WORTH_RESUMING = 10**8  # bytes


def discard(resumable: Sequence[str]) -> None:
    for data in glob.glob("/volumes/*/restored"):
        tablespaces.remove_data(data)
    for unfinished in glob.glob("/volumes/*/restored.restoring"):
        node = unfinished.split("/")[2]
        if node in resumable and int(run("du", "-sb", unfinished).split()[0]) >= WORTH_RESUMING:
            print(node)
        else:
            shutil.rmtree(unfinished)


def remove(volume: str) -> None:
    """Renames `data` before deleting it, so that it is never half a database. `clone` removes what is left of `data.new`."""
    tablespaces.remove_data(f"{volume}/data.new")
    if os.path.exists(f"{volume}/data"):
        rename_folder(f"{volume}/data", f"{volume}/data.new")
        tablespaces.remove_data(f"{volume}/data.new")


def swap(volume: str, name: str) -> None:
    """Swaps atomically: if this is interrupted, `up` starts either the old cluster or the restored one."""
    restored, data, kept = (f"{volume}/{each}" for each in ("restored", "data", name))
    shutil.rmtree(f"{volume}/spool", ignore_errors=True)
    if os.path.exists(restored):
        os.rename(restored, kept)
        exchange = ["--exchange"] if os.path.exists(data) else []
        run("mv", "--no-target-directory", *exchange, kept, data)
    elif os.path.exists(data):
        os.rename(data, kept)
    if os.path.exists(kept):
        tablespaces.move_into_data(kept)
        print("kept")
    run("sync", "--file-system", volume)


def main(command: str, *arguments: str) -> None:
    if command == "discard":
        discard(arguments)
    elif command == "remove":
        remove(f"/volumes/{arguments[0]}")
    elif command == "swap":
        node, name = arguments
        swap(f"/volumes/{node}", name)
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:])
