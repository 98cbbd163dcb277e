"""Runs rows and judges them. While a row runs, this process only renews the other caller's locks."""

import asyncio
import gc
import math
import multiprocessing
import os
import time
from collections import deque
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

import load
import uvloop
from client import FAILURES, reason
from disk import DiskProbe
from holder import STAND_INS, TTL_SECONDS, Holder
from load import Report
from nodes import AccessMode, Nodes, memory_share
from rows import Row
from table import ROWS

P99_MS_MAX = 100
MEMORY_SHARE_MAX = 0.6
DISK_STALLS_MAX = 2
RUNS_AFTER_MISS = 5
HOLDER_NICE = -15

Verdict = Literal["ok", "FAIL", "more", "disk"]


def percentile(values: Sequence[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1] if values else math.inf


@dataclass
class RowRuns:
    """A row, and the renewals of its runs at the leader and at the follower."""

    row: Row
    latencies_ms: list[list[float]] = field(default_factory=lambda: [[], []])
    runs: int = 0
    disk_stalls: int = 0

    def add(self, holders: Sequence[Holder], disk: DiskProbe) -> Verdict:
        late = [holder for holder in holders if percentile(holder.latencies_ms, 99) >= P99_MS_MAX]
        if late and self.disk_stalls < DISK_STALLS_MAX and all(disk.has_stalled(*holder.slowest) for holder in late):
            self.disk_stalls += 1
            return "disk"
        self.runs += 1
        for latencies, holder in zip(self.latencies_ms, holders, strict=True):
            latencies += holder.latencies_ms
        if self.runs < RUNS_AFTER_MISS and (late or self.runs > 1):
            return "more"
        return "ok" if all(percentile(latencies, 99) < P99_MS_MAX for latencies in self.latencies_ms) else "FAIL"


class Runner:
    """Runs rows on one cluster, until one of them leaves it unfit for the next."""

    def __init__(self, stack: ExitStack, nodes: Nodes, connections: int, seconds: float) -> None:
        stack.enter_context(nodes)
        self.nodes, self.is_fit = nodes, True
        self.pipe, theirs = multiprocessing.Pipe()
        arguments = (theirs, nodes.target_of("load"), connections, seconds)
        self.load = multiprocessing.get_context("spawn").Process(target=load.serve, args=arguments)
        self.load.start()
        theirs.close()
        stack.callback(self.load.join)
        stack.callback(self.load.kill)

    async def ask_load(self, row: Row) -> Report:
        self.pipe.send(ROWS.index(row))
        while not await asyncio.to_thread(self.pipe.poll, 0.1):
            if memory_share([*self.nodes.process_ids, self.load.pid or 0]) > MEMORY_SHARE_MAX:
                share = memory_share(self.nodes.process_ids)
                self.load.kill()
                self.nodes.kill()
                raise OSError(f"memory runs out, and the nodes have {share:.0%} of the machine's")
        report: Report = self.pipe.recv()
        return report

    async def measure(self, row: Row, holders: Sequence[Holder]) -> Report:
        try:
            began = time.monotonic()
            report = await self.ask_load(row)
            if not report.faults:
                # After a filling, followers and snapshots may still be at work.
                if time.monotonic() - began > 0.2:
                    self.nodes.become_quiet()
                await asyncio.wait_for(asyncio.gather(*(holder.acquire() for holder in holders)), TTL_SECONDS)
                for holder in holders:
                    holder.start()
                return await self.ask_load(row)
        except FAILURES as failure:
            report = Report([f"the row was given up: {reason(failure)}"])
        finally:
            await asyncio.gather(*(holder.stop() for holder in holders))
        self.is_fit = False
        return report

    async def judge(self, runs: RowRuns, disk: DiskProbe) -> Verdict:
        row, began, target = runs.row, time.monotonic(), self.nodes.target_of("holder")
        wire = STAND_INS.get(row.wire, row.wire)
        holders = [Holder("native", target.ports[0], target.token), Holder(wire, target.ports[1], target.token)]
        report = await self.measure(row, holders)
        is_quiet = self.nodes.become_quiet()
        faults = self.nodes.leadership_faults() if self.nodes.process_ids else []
        self.is_fit = self.is_fit and is_quiet and not faults
        faults += report.faults + [fault for holder in holders for fault in holder.faults]
        verdict = "FAIL" if faults else runs.add(holders, disk)
        self.is_fit = self.is_fit and verdict != "disk"
        shown = [holder.latencies_ms for holder in holders] if faults or verdict == "disk" else runs.latencies_ms
        leader, follower = (percentile(latencies, 99) for latencies in shown)
        if max(leader, follower) >= P99_MS_MAX:
            faults.append(f"p99 isn't under {P99_MS_MAX} ms")
        slowest = max(percentile(latencies, 100) for latencies in shown)
        figures = f"{report.calls_per_second:9.1f} {report.overloaded:8} {leader:8.1f} {follower:8.1f} {slowest:8.1f}"
        reasons = f" -- {'; '.join(faults)}" if faults else ""
        print(f"{figures} {time.monotonic() - began:7.1f}  {verdict:4} {row.name}{reasons}", flush=True)
        return verdict


def raise_own_priority() -> None:
    """A client would have its own machine. Here its wait for a processor would count as the nodes' latency."""
    # The nodes and the load don't inherit the priority.
    os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
    try:
        os.setpriority(os.PRIO_PROCESS, 0, HOLDER_NICE)
    except PermissionError:
        print("Without root, the renewals' times include this program's own wait for a processor.", flush=True)


def failures(rows: Sequence[Row], logs: Path, program: Path, mode: AccessMode, connections: int, seconds: float) -> int:
    gc.freeze()
    raise_own_priority()
    print("                    renewals' p99, ms  slowest\n  calls/s  refused   leader follower       ms seconds", flush=True)
    waiting, failed, disk = deque(map(RowRuns, rows)), 0, DiskProbe(logs)
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as loop:
        while waiting:
            with ExitStack() as stack:
                runner = Runner(stack, Nodes(logs, program, mode), connections, seconds)
                while waiting and runner.is_fit:
                    verdict = loop.run(runner.judge(waiting[0], disk))
                    failed += verdict == "FAIL"
                    if verdict in ("ok", "FAIL"):
                        waiting.popleft()
    return failed
