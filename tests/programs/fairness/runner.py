"""Runs rows and judges them. While a row runs, this process only renews the other caller's locks."""

import asyncio
import gc
import multiprocessing
import os
import time
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Literal

import load
import probes
import uvloop
from client import FAILURES, reason
from excuses import P99_MS_MAX, disk_explains, percentile_ms
from holder import STAND_INS, TTL_SECONDS, Holder
from load import Extent, Report
from nodes import AccessMode, Nodes, memory_share
from rows import Row, Wire
from table import ROWS

RENEW_EVERY_SECONDS = 0.01
MEMORY_SHARE_MAX = 0.6
RUNS_OF_ROW_MAX = 3
HOLDER_NICE = -15

Verdict = Literal["ok", "FAIL", "disk"]
# What the control does after the load, while the holders still renew.
Disturbance = Callable[[], Awaitable[None]]


class Runner:
    """Runs rows on one cluster, until one of them leaves it unfit for the next."""

    def __init__(self, stack: ExitStack, nodes: Nodes, extent: Extent) -> None:
        stack.enter_context(nodes)
        self.nodes, self.is_fit = nodes, True
        self.pipe, theirs = multiprocessing.Pipe()
        arguments = (theirs, nodes.target_of("load"), extent)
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

    async def measure(self, row: Row, holders: Sequence[Holder], disturb: Disturbance | None) -> Report:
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
                report = await self.ask_load(row)
                if disturb:
                    await disturb()
                return report
        except FAILURES as failure:
            report = Report([f"the row was given up: {reason(failure)}"])
        finally:
            await asyncio.gather(*(holder.stop() for holder in holders))
        self.is_fit = False
        return report

    def holders(self, row: Row, every_seconds: float) -> list[Holder]:
        """One at the leader, and one at a follower."""
        target = self.nodes.target_of("holder")
        wires: list[Wire] = ["native", STAND_INS.get(row.wire, row.wire)]
        return [Holder(wire, port, target.token, every_seconds) for wire, port in zip(wires, target.ports, strict=False)]

    async def run(self, row: Row, holders: Sequence[Holder], disturb: Disturbance | None = None) -> Report:
        """The report's faults leave out slow renewals and unanswered steps."""
        report = await self.measure(row, holders, disturb)
        is_quiet = self.nodes.become_quiet()
        faults = self.nodes.leadership_faults() if self.nodes.process_ids else []
        self.is_fit = self.is_fit and is_quiet and not faults
        report.faults = faults + report.faults + [fault for holder in holders for fault in holder.faults]
        return report

    async def judge(self, row: Row, disk: probes.Probe, may_repeat: bool) -> Verdict:
        began, holders = time.monotonic(), self.holders(row, RENEW_EVERY_SECONDS)
        report = await self.run(row, holders)
        faults, stalls = report.faults + report.unanswered, disk.take_stalls()
        leader, follower = (percentile_ms(holder.renewals, 99) for holder in holders)
        verdict: Verdict = "FAIL" if faults else "ok"
        if not (leader < P99_MS_MAX and follower < P99_MS_MAX):
            is_explained = all(disk_explains(holder.renewals, stalls) for holder in holders)
            verdict = "disk" if may_repeat and is_explained and not faults else "FAIL"
            self.is_fit = self.is_fit and verdict != "disk"
            faults.append(f"p99 isn't under {P99_MS_MAX} ms")
        slowest = max(percentile_ms(holder.renewals, 100) for holder in holders)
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


def failures(rows: Sequence[Row], logs: Path, program: Path, mode: AccessMode, extent: Extent) -> int:
    gc.freeze()
    raise_own_priority()
    print("                    renewals' p99, ms  slowest\n  calls/s  refused   leader follower       ms seconds", flush=True)
    waiting, failed, disk = deque(rows), 0, probes.of_disk(logs)
    runs: Counter[str] = Counter()
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as loop:
        while waiting:
            with ExitStack() as stack:
                runner = Runner(stack, Nodes(logs, program, mode), extent)
                while waiting and runner.is_fit:
                    row = waiting.popleft()
                    runs[row.name] += 1
                    verdict = loop.run(runner.judge(row, disk, may_repeat=runs[row.name] < RUNS_OF_ROW_MAX))
                    failed += verdict == "FAIL"
                    if verdict == "disk":
                        waiting.appendleft(row)
    return failed
