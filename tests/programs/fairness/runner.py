"""Runs rows and judges them. While a row runs, this process only renews the other caller's locks."""

import asyncio
import gc
import multiprocessing
import os
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack

import control
import load
import uvloop
from client import FAILURES, reason
from holder import STAND_INS, Holder
from load import Extent, Report
from nodes import Nodes, memory_share
from rows import Row, Wire
from servers import HANG_SECONDS
from table import ROWS

MEMORY_SHARE_MAX = 0.6
HOLDER_NICE = -15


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
            if memory_share([*self.nodes.process_ids(), self.load.pid or 0]) > MEMORY_SHARE_MAX:
                share = memory_share(self.nodes.process_ids())
                self.load.kill()
                self.nodes.close()
                raise OSError(f"memory runs out, and the nodes have {share:.0%} of the machine's")
        report: Report = self.pipe.recv()
        return report

    async def measure(self, row: Row, holders: Sequence[Holder], *, is_control: bool) -> Report:
        try:
            began = time.monotonic()
            report = await self.ask_load(row)
            if not report.faults:
                # After a filling, followers and snapshots may still be at work.
                if time.monotonic() - began > 0.2:
                    self.nodes.become_quiet()
                await asyncio.wait_for(asyncio.gather(*(holder.acquire() for holder in holders)), HANG_SECONDS)
                for holder in holders:
                    holder.start()
                await self.ask_load(row)
                # The load goes on meanwhile. So a load that keeps renewals from being served lasts until the lease is lost.
                await asyncio.gather(*(holder.renew_once_more() for holder in holders))
                report = await self.ask_load(row)
                if is_control:
                    await control.disturb(self.nodes, holders[0])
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

    async def passes(self, row: Row, every_seconds: float, *, is_control: bool) -> bool:
        """Runs a row, and prints its line."""
        began, holders = time.monotonic(), self.holders(row, every_seconds)
        report = await self.measure(row, holders, is_control=is_control)
        is_quiet = self.nodes.become_quiet()
        faults = self.nodes.leadership_faults() + report.faults + [fault for holder in holders for fault in holder.faults]
        self.is_fit = self.is_fit and is_quiet and not faults
        has_passed = control.is_noticed(faults) if is_control else not faults
        leader, follower = (holder.percentile_ms(99) for holder in holders)
        slowest = max(holder.percentile_ms(100) for holder in holders)
        figures = f"{report.calls_per_second:9.1f} {report.overloaded:8} {leader:8.1f} {follower:8.1f} {slowest:8.1f}"
        verdict = f"{'ok' if has_passed else 'FAIL':4} {control.NAME if is_control else row.name}"
        print(f"{figures} {time.monotonic() - began:7.1f}  {verdict}{' -- ' if faults else ''}{'; '.join(faults)}", flush=True)
        return has_passed


def raise_own_priority() -> None:
    """A client would have its own machine. Here its wait for a processor would count as the nodes' latency."""
    # The nodes and the load don't inherit the priority.
    os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
    try:
        os.setpriority(os.PRIO_PROCESS, 0, HOLDER_NICE)
    except PermissionError:
        print("Without root, the renewals' times include this program's own wait for a processor.", flush=True)


def failures(rows: Sequence[Row], new_nodes: Callable[[], Nodes], extent: Extent, renew_every_seconds: float) -> int:
    """Runs each row once, and then the control. Each of them either passes or counts as a failure."""
    gc.freeze()
    print("                    renewals' p99, ms  slowest\n  calls/s  refused   leader follower       ms seconds", flush=True)
    waiting, failed = deque([*rows, control.ROW]), 0
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as loop:
        while waiting:
            with ExitStack() as stack:
                runner = Runner(stack, new_nodes(), extent)
                while waiting and runner.is_fit:
                    row = waiting.popleft()
                    failed += not loop.run(runner.passes(row, renew_every_seconds, is_control=not waiting))
    return failed
