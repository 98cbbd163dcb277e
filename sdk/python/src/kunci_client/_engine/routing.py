"""Takes a request to the cell that owns its resource: through redirects, moves and dead cells."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from .. import _wire as wire
from .._errors import Unavailable, Unreachable
from .cells import Cell
from .decide import Retries
from .engine import Engine
from .refusals import PAUSE, NotHere, Passing, describe

T = TypeVar("T")

# From so many redirects in a row on, the cells disagree, and each try follows a pause.
_REDIRECTS_MAX = 3


async def routed(
    engine: Engine, resource: str, ask: Callable[[Cell], Awaitable[T]], waits_for: float = 0
) -> T:
    """Calls `ask` with one cell after another, while it raises `NotHere` or `Unreachable`."""
    cells, began_at = engine.cells, engine.reactor.loop.time()
    cell = cells.route(resource) or await cells.reachable() or cells.home
    search: _Search | None = None
    while True:
        cell.requests += 1
        try:
            return await ask(cell)
        except (NotHere, Unreachable) as error:
            # A cycle through the traceback would keep the caller's error, and so its frames.
            failure = error.with_traceback(None)
        except Unavailable:
            # What is left of a cell may not know that it was restored elsewhere.
            cells.routes.forget(resource, cell.links.view.cluster)
            raise
        finally:
            cell.requests -= 1
        search = search or _Search(engine, resource, began_at, waits_for)
        cell = await search.next(cell, failure)


class _Search:
    """The failed tries of one request in its cells."""

    def __init__(self, engine: Engine, resource: str, began_at: float, waits_for: float) -> None:
        self._cells, self._resource, self._now = engine.cells, resource, engine.reactor.loop.time
        self._began_at, self._move_within = began_at, max(waits_for, engine.retry_timeout)
        self._unreachable: dict[Cell, Unreachable] = {}
        self._redirects, self._retries = 0, Retries(engine.retry_timeout)

    async def next(self, asked: Cell, error: NotHere | Unreachable) -> Cell:
        """Returns the cell to ask next, or raises the request's error."""
        if isinstance(error, Unreachable):
            return await self._avoid(asked, error)
        if owner := error.refusal.cell:
            await self._count_redirect(error.refusal)
            return self._follow(owner)
        await self._wait_for_move(error.refusal)
        return self._cells.home if asked.is_replaced else asked

    async def _avoid(self, cell: Cell, error: Unreachable) -> Cell:
        self._cells.routes.forget(self._resource, cell.links.view.cluster)
        self._unreachable[cell] = error
        if other := await self._cells.reachable(without=self._unreachable):
            return other
        raise error

    async def _count_redirect(self, refusal: wire.Refusal) -> None:
        self._redirects += 1
        if self._redirects >= _REDIRECTS_MAX:
            self._retries.note(passing := Passing(refusal))
            await asyncio.sleep(self._retries.pause_after(passing, self._now()))

    def _follow(self, owner: wire.OwningCell) -> Cell:
        cell, has_new_address = self._cells.follow(owner)
        if cell in self._unreachable and not has_new_address:
            raise self._unreachable[cell]
        self._cells.routes.learn(self._resource, owner.slots, owner.cluster)
        return cell

    async def _wait_for_move(self, refusal: wire.Refusal) -> None:
        pause = refusal.retry_ms / 1_000 if refusal.retry_ms else PAUSE
        if (left := self._began_at + self._move_within - self._now()) <= 0:
            message = f"no decision within {self._move_within:g} s: {describe(refusal)}"
            raise Unavailable(message, code=refusal.code, retry=pause)
        # A move takes long, so what failed before it says nothing about the time after it.
        self._unreachable.clear()
        self._redirects, self._retries = 0, Retries(self._retries.limit)
        await asyncio.sleep(min(pause, left))
