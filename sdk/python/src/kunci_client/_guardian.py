"""Finds out whether this process runs under `kunci guard`."""

import os
import re
from contextlib import suppress
from pathlib import Path

_VARIABLE = re.compile(r"([0-9]{1,10})\.([0-9]{1,20})\.([A-Za-z0-9_-]{22})")


def find_guard() -> str | None:
    """Returns the guard in `KUNCI_GUARD`, but only if its guardian is an ancestor.

    Environments get copied, and a guardian ends its sessions when its own descendants have exited.
    """
    if (found := _VARIABLE.fullmatch(os.environ.get("KUNCI_GUARD", ""))) is None:
        return None
    guardian = int(found[1]), int(found[2])
    with suppress(OSError, ValueError, IndexError):
        pid, _ = _parent_and_start("self")
        # A process id may be reused during the walk, which could lead in a circle.
        seen = {0}
        while pid not in seen:
            seen.add(pid)
            parent, start = _parent_and_start(str(pid))
            if (pid, start) == guardian:
                return found[3]
            pid = parent
    return None


def _parent_and_start(process: str) -> tuple[int, int]:
    """Returns fields 4 and 22 of a process's `stat`. Field 2, its name, may hold any byte."""
    fields = Path("/proc", process, "stat").read_bytes().rpartition(b")")[2].split()
    return int(fields[1]), int(fields[19])
