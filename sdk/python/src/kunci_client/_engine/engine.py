"""The parts of one client in one process, its tasks, and its end.

A closed engine takes no requests. It stops when its last lease and its last background task have
ended.
"""

import asyncio
import os
import re
import socket
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, TypeVar

from .. import _wire as wire
from .._clock import SECOND
from .._errors import KunciError
from .._options import Recipient, Settings, Wanted
from .._state import OWN_LOSSES, Loss
from .._transferred import Transferred
from .cells import Cell, Cells
from .lease import Lease
from .reactor import Reactor
from .release import cancel, release
from .session import Session
from .sessions import send_end
from .transfer import transfer

T = TypeVar("T")

# The most acquires that wait at the servers at once. A connection carries 4,096 requests, and needs
# room for the renewals and releases that end those waits.
WAITS_MAX = 3_072


class Engine:
    def __init__(self, settings: Settings) -> None:
        """Makes an engine without connections. Any thread that holds `reactor.running`."""
        self.owner = settings.owner or _default_owner()
        self.clock, self.retry_timeout = settings.clock, settings.retry_timeout
        self.always_releases = settings.always_release
        self.is_closed = False
        self.waits = asyncio.Semaphore(WAITS_MAX)
        self._requests: set[asyncio.Task[Any]] = set()
        self._chores: set[asyncio.Task[Any]] = set()
        self._closers: list[Callable[[], None]] = []
        self._stopping: asyncio.Task[None] | None = None
        self.reactor = Reactor.attach(self)
        self.cells: Cells = Cells(self, settings)

    def leases(self) -> list[Lease]:
        return [lease for cell in self.cells.all() for lease in cell.keeper.leases.values()]

    def start_request(
        self,
        request: Coroutine[Any, Any, T],
        on_done: Callable[[asyncio.Task[T]], None] | None = None,
    ) -> asyncio.Task[T]:
        """Starts work that `close` cancels."""
        task = self.reactor.loop.create_task(request)
        self._requests.add(task)
        task.add_done_callback(partial(self._finish, on_done))
        return task

    def give_back(
        self,
        lease: Lease,
        close_for: int = 0,
        on_done: Callable[[asyncio.Task[KunciError | None]], None] | None = None,
    ) -> bool:
        """Starts to release a lease. If that is worth waiting for, `on_done` will be called.

        Returns whether it is.
        """
        if lease.is_given_back:
            return False
        self._stop_keeping(lease)
        if lease.is_repeatable:
            lease.cell.keeper.renounce(lease, Loss.RELEASED)
        loss = lease.loss()
        is_awaited = self._stopping is None and loss is None
        # After the client's own deadline, a release spares others the wait for the server's.
        if self._stopping is None and (loss is None or loss in OWN_LOSSES):
            chore = release(lease.cell.links, lease.resource, lease, lease.session, close_for)
            self._start_chore(chore, on_done if is_awaited else None)
        self.settle()
        return is_awaited

    def let_expire(self, lease: Lease) -> None:
        """Gives up a lease whose work may go on. Others get it after its TTL and lock-delay."""
        if lease.session and lease.key in lease.cell.keeper.leases:
            # Such a lease lasts as long as its session, so the client counts the time.
            after = (lease.timing.ttl + lease.lock_delay) / SECOND
            self.reactor.loop.call_later(after, self.give_back, lease)
            lease.notify()
        else:
            self._stop_keeping(lease)
            self.settle()

    def pass_on(
        self,
        lease: Lease,
        to: Recipient,
        on_done: Callable[[asyncio.Task[Transferred | KunciError]], None],
    ) -> None:
        """Starts to transfer a lease that is still kept."""
        self._stop_keeping(lease)
        if lease.is_repeatable:
            lease.cell.keeper.renounce(lease, Loss.TRANSFERRED)
        self._start_chore(transfer(lease.cell.links, lease, to), on_done)

    def discard_transferred(self, cell: Cell, lease: Transferred) -> None:
        """Starts to release the new lease of a transfer whose caller has gone."""
        if self._stopping is None:
            self._start_chore(release(cell.links, lease.resources[0], lease, None))

    def take_back(
        self, cell: Cell, wanted: Wanted, request_id: str, session: Session | None
    ) -> None:
        """Starts to cancel a request, and to release its grant if there is one."""
        owner = wanted.owner or self.owner
        request = wire.cancel(wanted.resource, request_id=request_id, owner=owner)
        self._start_chore(cancel(cell.links, wanted, request, session))

    def discard_grant(
        self, cell: Cell, wanted: Wanted, grant: wire.Granted, session: Session
    ) -> None:
        """Starts to release a grant that came too late to be handed out."""
        self._start_chore(release(cell.links, wanted.resource, grant, session))

    def end_session(self, cell: Cell, session: Session) -> None:
        """Stops keeping a session that holds no lock, and starts to tell the server."""
        cell.keeper.lose_session(session, Loss.RELEASED)
        if not session.must_expire:
            self._start_chore(send_end(cell.links, session))

    def discard(self, lease: Lease) -> None:
        """Gives up a lease that never reached its caller, by the rule of `cancel`."""
        if lease.is_repeatable:
            self._stop_keeping(lease)
            self.settle()
        else:
            self.give_back(lease)

    def lose_all(self) -> None:
        """Tells each holder of a loss. No server is told, because their work may still run."""
        for cell in self.cells.all():
            for session in list(cell.keeper.sessions.values()):
                cell.keeper.lose_session(session, Loss.DEADLINE)
        for lease in self.leases():
            lease.cell.keeper.lose(lease, Loss.DEADLINE)

    def close(self, on_settled: Callable[[], None] | None = None) -> None:
        """Ends the requests, and calls back when the chores are done."""
        if on_settled is not None:
            self._closers.append(on_settled)
        if not self.is_closed:
            self.is_closed = True
            for request in self._requests:
                request.cancel()
        self.settle()

    def settle(self) -> None:
        """Takes the next step towards the end of a closed engine."""
        if not self.is_closed or self._requests or self._chores:
            return
        cells = self.cells.all()
        sessions = [(cell, each) for cell in cells for each in cell.keeper.sessions.values()]
        if unused := [(cell, each) for cell, each in sessions if not each.leases]:
            for cell, session in unused:
                self.end_session(cell, session)
        elif self._stopping is None and not any(cell.keeper.leases for cell in cells):
            self._stopping = self.reactor.loop.create_task(self._stop())
        elif self._stopping is None or self._stopping.done():
            self._tell_closers()

    def _stop_keeping(self, lease: Lease) -> None:
        lease.is_given_back = True
        lease.end()
        # The cancelled renewals withdraw their calls before a task that starts later begins.
        lease.cell.keeper.forget(lease)

    def _start_chore(
        self,
        chore: Coroutine[Any, Any, T],
        on_done: Callable[[asyncio.Task[T]], None] | None = None,
    ) -> None:
        """Starts work that `close` and the end of the program wait for."""
        task = self.reactor.loop.create_task(chore)
        self._chores.add(task)
        self.reactor.chores.add(task)
        task.add_done_callback(partial(self._finish, on_done))

    def _finish(
        self, on_done: Callable[[asyncio.Task[T]], None] | None, task: asyncio.Task[T]
    ) -> None:
        """Does all that follows a task, because each callback costs a handle of the loop."""
        try:
            # This comes first, because it may start a chore that `close` has to wait for.
            if on_done is not None:
                on_done(task)
        finally:
            self._requests.discard(task)
            self._chores.discard(task)
            self.reactor.chores.discard(task)
            self.settle()

    async def _stop(self) -> None:
        await asyncio.gather(*(cell.close() for cell in self.cells.all()))
        self.reactor.detach(self)
        self._tell_closers()

    def _tell_closers(self) -> None:
        while self._closers:
            self._closers.pop()()


def _default_owner() -> str:
    """Returns `host-pid`, so that people see which process holds a lock."""
    host = re.sub(r"[^!-~]", "", socket.gethostname())[:100]
    return f"{host or 'unnamed'}-{os.getpid()}"
