"""Finds out when the disk or a processor stalls. Each probe is a process of the highest priority, so that no load delays it."""

import multiprocessing
import os
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection as Pipe
from pathlib import Path

from excuses import DISK_STALL_SECONDS, Stall

EVERY_SECONDS = 0.02
# A disk may still work on requests that it has answered, so the traffic of this many rounds before a stall counts too.
ROUNDS_BEFORE = 12
SECTOR_BYTES = 512

# Yields after each round, with the stall that the round has met.
Rounds = Iterator[Stall | None]


class Probe:
    """Runs until this process ends."""

    def __init__(self, rounds: Callable[[], Rounds]) -> None:
        self.pipe, theirs = multiprocessing.Pipe()
        multiprocessing.get_context("fork").Process(target=serve, args=(rounds, theirs, os.getpid()), daemon=True).start()
        theirs.close()

    def take_stalls(self) -> list[Stall]:
        """The stalls since the last call. Waits for the end of one that is going on."""
        self.pipe.send(None)
        stalls: list[Stall] = self.pipe.recv()
        return stalls


def of_disk(directory: Path) -> Probe:
    return Probe(partial(syncs, directory / "disk-probe"))


def of_processors() -> list[Probe]:
    return [Probe(partial(sleeps, processor)) for processor in os.sched_getaffinity(0)]


def serve(rounds: Callable[[], Rounds], pipe: Pipe, parent: int) -> None:
    with suppress(PermissionError):
        os.setpriority(os.PRIO_PROCESS, 0, -20)
    stalls: list[Stall] = []
    for stall in rounds():
        if os.getppid() != parent:
            return
        if stall:
            stalls.append(stall)
        if pipe.poll():
            pipe.recv()
            pipe.send(stalls)
            stalls.clear()


def sleeps(processor: int) -> Rounds:
    os.sched_setaffinity(0, {processor})
    woke = time.monotonic()
    while True:
        time.sleep(EVERY_SECONDS)
        due, woke = woke + EVERY_SECONDS, time.monotonic()
        yield Stall(due, woke) if woke - due > EVERY_SECONDS else None


def syncs(path: Path) -> Rounds:
    traffic = deque([disk_traffic_bytes()], maxlen=ROUNDS_BEFORE + 2)
    with path.open("wb") as file:
        while True:
            waited, began = processor_wait_seconds(), time.monotonic()
            os.pwrite(file.fileno(), b"x", 0)
            os.fdatasync(file)
            ended = time.monotonic() - (processor_wait_seconds() - waited)
            # The kernel counts a request at its end, which may be just after that of the sync.
            time.sleep(EVERY_SECONDS)
            traffic.append(disk_traffic_bytes())
            yield Stall(began, ended, traffic[-1] - traffic[0]) if ended - began > DISK_STALL_SECONDS else None


def processor_wait_seconds() -> float:
    """How long this process has waited for a processor, or 0 if the kernel doesn't count that."""
    with suppress(FileNotFoundError):
        return int(Path("/proc/self/schedstat").read_text().split()[1]) / 1e9
    return 0


def disk_traffic_bytes() -> int:
    """What the machine's disks have read, written and discarded. Volumes on top of a disk have no `device`, and are left out."""
    counters = [device.with_name("stat").read_text().split() for device in Path("/sys/block").glob("*/device")]
    return SECTOR_BYTES * sum(int(of_disk[field]) for of_disk in counters for field in (2, 6, 13))
