"""Finds out when the nodes' disk stalls, by syncing a small file of its own."""

import os
import threading
import time
from pathlib import Path

EVERY_SECONDS = 0.02
STALL_SECONDS = 0.04


class DiskProbe:
    """Runs until the process ends."""

    def __init__(self, directory: Path) -> None:
        self.stalls: list[tuple[float, float]] = []
        threading.Thread(target=self.sync_forever, args=(directory / "disk-probe",), daemon=True).start()

    def sync_forever(self, path: Path) -> None:
        with path.open("wb") as file:
            while True:
                began = time.monotonic()
                os.pwrite(file.fileno(), b"x", 0)
                os.fdatasync(file)
                if (ended := time.monotonic()) - began > STALL_SECONDS:
                    self.stalls.append((began, ended))
                time.sleep(EVERY_SECONDS)

    def has_stalled(self, began: float, ended: float) -> bool:
        """Whether one sync lasted for STALL_SECONDS within this time."""
        return any(min(ended, until) - max(began, since) > STALL_SECONDS for since, until in self.stalls)
