"""The caller that repeats a row's calls. It has a process of its own, which lasts as long as its cluster."""

import asyncio
import gc
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from multiprocessing.connection import Connection as Pipe

import uvloop
from client import CONNECTIONS, FAILURES, Client, Group, WrongAnswer, reason, unique
from nodes import Target
from rows import Filling, Row, Step, Wire
from servers import HANG_SECONDS
from table import ROWS
from wires import Connection

SESSION_MS = 3_600_000
# A filling is hundreds of large calls. So is the work before the load's first answer, since a node serves its calls in turns.
MANY_CALLS_SECONDS = 5 * HANG_SECONDS
DRAIN_SECONDS = 0.05


@dataclass(frozen=True)
class Extent:
    connections: int
    seconds: float
    # What the load adds to its nice value.
    nice: int


@dataclass
class Report:
    faults: list[str] = field(default_factory=list)
    calls_per_second: float = 0
    overloaded: int = 0


class Load:
    def __init__(self, target: Target, extent: Extent) -> None:
        self.target, self.extent = target, extent
        self.variables = dict(target.variables)
        # A filling's connections stay open, because its waiters and subscriptions end with them.
        self.filled: dict[Filling, list[Client]] = {}
        self.idle: dict[tuple[Wire, int], Connection] = {}
        self.is_over = False

    async def connect(self, wire: Wire, number: int, group: Group) -> Client:
        connection = self.idle.pop((wire, number), None)
        if connection is None:
            port = self.target.ports[0 if wire == "native" else number % 3]
            connection = CONNECTIONS[wire](port, self.target.token, SESSION_MS)
            await connection.open()
        return Client(connection, number, group)

    async def fill(self, filling: Filling) -> None:
        group = Group(self.variables)

        async def share(number: int) -> Client:
            client = await self.connect(filling.steps[0].wire, number, group)
            client.encode_ahead(filling.steps)
            for _ in range(number, filling.times, filling.connections):
                # Clients take turns at large steps, so that filling doesn't unseat the leader.
                async with turns:
                    await client.round(filling.steps)
            return client

        turns = asyncio.Semaphore(1 if filling.times == filling.connections else filling.connections)
        clients = await asyncio.gather(*map(share, range(filling.connections)))
        self.variables = clients[0].variables
        if filling.is_used_up:
            await asyncio.gather(*(client.connection.close() for client in clients))
        else:
            self.filled[filling] = clients

    async def prepare(self, row: Row) -> None:
        async def set_up(number: int) -> Client:
            client = await self.connect(row.wire, number, self.group)
            await client.round(row.setup)
            client.encode_ahead(row.steps)
            return client

        for key in [key for key in self.idle if key[0] != row.wire]:
            await self.idle.pop(key).close()
        self.variables["filled"] = unique()
        for filling in row.needs:
            if filling not in self.filled:
                await self.fill(filling)
        self.group = Group(self.variables)
        self.clients = [(client, row.steps) for client in await asyncio.gather(*map(set_up, range(self.extent.connections)))]
        if row.beside:
            writer = await self.connect(row.beside[0].wire, 0, self.group)
            writer.encode_ahead(row.beside)
            self.clients.append((writer, tuple(row.beside)))
        self.group.expected.clear()

    async def repeat(self, client: Client, steps: Sequence[Step], report: Report) -> bool:
        """Returns whether the connection has lasted."""
        try:
            while not self.is_over:
                await client.round(steps)
        except FAILURES as failure:
            # A node may disconnect a watcher that falls behind. After a stall it also closes Redis and ZooKeeper connections (S11).
            may_be_closed = steps[0].request is None or steps[0].wire in ("redis", "zookeeper")
            if may_be_closed and not isinstance(failure, WrongAnswer):
                self.group.overloaded += 1
            elif not report.faults:
                report.faults.append(f"the load failed: {reason(failure)}")
            return False
        return True

    async def run(self, row: Row, pipe: Pipe) -> Report:
        def unanswered() -> list[str]:
            return [f"{step.calls[0]} never got {step.expect}" for step in row.steps if not self.group.expected[step]]

        report, began, self.is_over = Report(), time.monotonic(), False
        tasks = [asyncio.create_task(self.repeat(client, steps, report)) for client, steps in self.clients]
        await asyncio.sleep(self.extent.seconds)
        deadline = began + self.extent.seconds + MANY_CALLS_SECONDS
        while unanswered() and not report.faults and time.monotonic() < deadline and not all(task.done() for task in tasks):
            await asyncio.sleep(0.01)
        pipe.send(report)
        await asyncio.to_thread(pipe.recv)
        self.is_over = True
        report.calls_per_second = sum(self.group.expected[step] for step in row.steps) / (time.monotonic() - began)
        done, busy = await asyncio.wait(tasks, timeout=DRAIN_SECONDS)
        report.faults, report.overloaded = report.faults or unanswered(), self.group.overloaded
        for task in busy:
            task.cancel()
        lasting = {task for task in done if task.result()}
        is_clean = not (row.setup or row.beside or report.faults or any(step.is_endless for step in row.steps))
        for number, (client, _) in enumerate(self.clients):
            if is_clean and tasks[number] in lasting:
                self.idle[row.wire, number] = client.connection
            else:
                await client.connection.close()
        return report

    async def obey(self, pipe: Pipe) -> None:
        """Each row's number comes three times, and gets a report each time: to prepare the row, to begin its load, and to end it."""
        while True:
            row = ROWS[await asyncio.to_thread(pipe.recv)]
            try:
                await asyncio.wait_for(self.prepare(row), MANY_CALLS_SECONDS)
            except FAILURES as failure:
                pipe.send(Report([f"preparing failed: {reason(failure)}"]))
                continue
            pipe.send(Report())
            await asyncio.to_thread(pipe.recv)
            pipe.send(await self.run(row, pipe))


def serve(pipe: Pipe, target: Target, extent: Extent) -> None:
    os.nice(extent.nice)
    gc.freeze()
    uvloop.run(Load(target, extent).obey(pipe))
