"""Stands in for coverage.py. The scenarios start every program as `python -m coverage run OPTION OPTION PROGRAM ARGUMENTS`."""

import os
import sys

PROGRAMS = {
    "patroni.py": "/usr/bin/patroni" if os.environ["PATCHES"] == "none" else "patched_node.py",
    "patronictl.py": "/usr/bin/patronictl",
}

match sys.argv[1:]:
    case ["run", _, _, program, *arguments]:
        os.execv(sys.executable, [sys.executable, PROGRAMS[program], *arguments])
