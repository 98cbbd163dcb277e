"""The engine of one client in one process: its cells, and the steps by which it stops.

A closed engine takes no requests. It stops when its last lease and its last background task have
ended.
"""

import asyncio

from .. import _wire as wire
from .._options import Settings, Wanted
from .._state import Loss
from .base import BaseEngine
from .cells import Cell, Cells
from .lease import Lease
from .release import cancel, release
from .session import Session

# The most acquires that wait at the servers at once. A connection carries 4,096 requests, and needs
# room for the renewals and releases that end those waits.
WAITS_MAX = 3_072


class Engine(BaseEngine):
    def __init__(self, settings: Settings) -> None:
        """Makes an engine without connections. Any thread that holds `reactor.running`."""
        self.waits = asyncio.Semaphore(WAITS_MAX)
        super().__init__(settings)
        self.cells = Cells(self, settings)

    def leases(self) -> list[Lease]:
        return [lease for cell in self.cells.all() for lease in cell.keeper.leases.values()]

    def take_back(
        self, cell: Cell, wanted: Wanted, request_id: str, session: Session | None
    ) -> None:
        """Starts to cancel a request, and to release its grant if there is one."""
        owner = wanted.owner or self.owner
        request = wire.cancel(wanted.resource, request_id=request_id, owner=owner)
        self.start_chore(cancel(cell.links, wanted, request, session))

    def discard_grant(
        self, cell: Cell, wanted: Wanted, grant: wire.Granted, session: Session
    ) -> None:
        """Starts to release a grant that came too late to be handed out."""
        self.start_chore(release(cell.links, wanted.resource, grant, session))

    def lose_all(self) -> None:
        for cell in self.cells.all():
            for session in list(cell.keeper.sessions.values()):
                cell.keeper.lose_session(session, Loss.DEADLINE)
        for lease in self.leases():
            lease.keeper.lose(lease, Loss.DEADLINE)

    def settle(self) -> None:
        if not self.is_closed or self._requests or self._chores:
            return
        cells = self.cells.all()
        sessions = [(cell, each) for cell in cells for each in cell.keeper.sessions.values()]
        if unused := [(cell, each) for cell, each in sessions if not each.leases]:
            for cell, session in unused:
                cell.keeper.end_session(session)
            # A session that has to expire ends without a chore.
            self.settle()
        elif self.stopping is None and not any(cell.keeper.leases for cell in cells):
            self.stopping = self.reactor.loop.create_task(self._stop())
        elif self.stopping is None or self.stopping.done():
            self._tell_closers()

    async def _stop(self) -> None:
        await asyncio.gather(*(cell.close() for cell in self.cells.all()))
        self.reactor.detach(self)
        self._tell_closers()

    def _tell_closers(self) -> None:
        while self._closers:
            self._closers.pop()()
