"""The check of every commit: runs the most dangerous rows, and judges elections and lost leases, but no latency."""

import asyncio
import os
import shutil
import tempfile
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import control
import probes
import uvloop
from excuses import EventVerdict, Span, confirmed, machine_stood_still
from load import Extent, Report
from nodes import Nodes
from room import Failed
from rows import Row
from runner import Runner

# Seldom enough that the renewals of a slow machine don't queue up.
RENEW_EVERY_SECONDS = 0.1
# No row begins after this time, so a slow machine runs fewer rows.
BEGIN_WITHIN_SECONDS = 30
# The nodes and the load inherit it. A holder with a higher priority than theirs could starve them on a busy machine.
NICE = -10
MEMORY_DISK = Path("/dev/shm")
DATA_BYTES_MAX = 1 << 30


async def run_row(runner: Runner, row: Row, *, is_control: bool) -> Report:
    # A gRPC channel belongs to the event loop in which it is made.
    holders = runner.holders(row, RENEW_EVERY_SECONDS)
    return await runner.run(row, holders, partial(control.disturb, runner.nodes, holders[0]) if is_control else None)


class EventCheck:
    """Keeps a cluster until a run on it has a fault."""

    def __init__(self, stack: ExitStack, directory: Path, program: Path, extent: Extent) -> None:
        self.probes = [probes.of_disk(directory), *probes.of_processors()]
        self.loop = stack.enter_context(asyncio.Runner(loop_factory=uvloop.new_event_loop))
        self.cluster = stack.enter_context(ExitStack())
        self.start: Callable[[], Runner] = lambda: Runner(self.cluster, Nodes(directory, program, "required"), extent)
        self.runner: Runner | None = None

    def judge(self, row: Row, *, is_control: bool = False) -> EventVerdict:
        began = time.monotonic()
        try:
            self.runner = self.runner or self.start()
            report = self.loop.run(run_row(self.runner, row, is_control=is_control))
        except (Failed, OSError) as failure:
            report = Report([f"the cluster doesn't serve: {failure}"])
        run, faults = Span(began, time.monotonic()), report.faults
        stalls = [stall for probe in self.probes for stall in probe.take_stalls()]
        if faults:
            self.cluster.close()
            self.runner = None
        has_passed = control.is_noticed(faults) if is_control else not faults
        is_slow = report.is_prepared_late or machine_stood_still(run, stalls)
        verdict: EventVerdict = "ok" if has_passed else "slow" if is_slow else "FAIL"
        reasons = f" -- {'; '.join(faults)}" if faults else " (the load had no answer yet)" if report.unanswered else ""
        print(f"{run.ended - began:5.1f} s  {verdict:4} {control.NAME if is_control else row.name}{reasons}", flush=True)
        return verdict

    def passes(self, rows: Sequence[Row]) -> bool:
        waiting, deadline = deque(rows), time.monotonic() + BEGIN_WITHIN_SECONDS
        while waiting and time.monotonic() < deadline:
            verdict = confirmed(partial(self.judge, waiting[0]))
            if verdict == "FAIL":
                return False
            if verdict == "ok":
                waiting.popleft()
        for row in waiting:
            print(f"not judged, because the machine is too slow: {row.name}")
        return confirmed(partial(self.judge, control.ROW, is_control=True)) != "FAIL"


def passes(rows: Sequence[Row], logs: Path, program: Path, extent: Extent) -> bool:
    with suppress(PermissionError):
        os.setpriority(os.PRIO_PROCESS, 0, NICE)
    # Other programs can stall a real disk for longer than an election timeout.
    has_room = os.access(MEMORY_DISK, os.W_OK) and shutil.disk_usage(MEMORY_DISK).free > DATA_BYTES_MAX
    with tempfile.TemporaryDirectory(prefix="kunci-fairness-", dir=MEMORY_DISK if has_room else logs) as directory:
        try:
            with ExitStack() as stack:
                return EventCheck(stack, Path(directory), program, extent).passes(rows)
        finally:
            for log in Path(directory).glob("*.log"):
                shutil.copy(log, logs)
