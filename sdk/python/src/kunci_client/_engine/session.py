"""One session, whose keeps stand in for the renewals of all its leases."""

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, TypeVar

from .. import _wire as wire
from .._clock import Clock
from .._renewer import Failure, Term
from .._state import Facts, Loss, State
from .._timing import Timing
from .links import Links
from .refusals import Passing, ending
from .tries import Decision, Tries

if TYPE_CHECKING:
    from .lease import Lease

T = TypeVar("T")

# How long the end of a session is waited for. Without it, the session expires.
_END_WITHIN = 1.0


@dataclass(slots=True, eq=False, repr=False, kw_only=True)
class Session:
    # The renewer knows sessions and leases by keys of one series.
    key: int
    proof: wire.Proof
    timing: Timing
    facts: Facts
    # The newest keep that was applied, or the begin.
    term: Term
    # When a lease or an acquire last left it.
    used_at: int
    leases: set["Lease"] = field(default_factory=set)
    # The keys of the leases that the program hasn't released or transferred, even if they are lost.
    unreleased: set[int] = field(default_factory=set)
    # The ids of the acquires that are under way in it, or pause between two tries.
    acquires: set[str] = field(default_factory=set)
    # While it is past its deadline, this task sends its keeps in place of the renewer.
    revival: asyncio.Task[None] | None = None
    # The server may count a lease whose work goes on: one that the client has lost, or has got from
    # another cell. Ending the session would release that lease without its lock-delay.
    must_expire: bool = False
    _tasks: set[asyncio.Task[Any]] = field(default_factory=set)

    def is_idle(self, now: int) -> bool:
        return not self.leases and not self.acquires and now - self.used_at >= self.timing.ttl

    def has_only_waiters(self) -> bool:
        return bool(self.acquires) and not self.unreleased

    def leave(self, request_id: str, now: int) -> None:
        self.acquires.discard(request_id)
        self.used_at = now

    def while_kept(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T] | None:
        """Starts work that the session's end makes needless, unless the session has ended."""
        if self.facts.loss:
            work.close()
            return None
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def end(self, loss: Loss) -> None:
        self.facts = self.facts.lost(loss)
        for task in self._tasks:
            task.cancel()

    def share(self, facts: Facts, clock: Clock) -> None:
        """Gives new facts to the leases that rely on keeps, and tells their watchers if needed."""
        before, self.facts = self.facts, facts
        for lease in self.leases:
            if not lease.is_single:
                lease.facts = facts
        # The clock is read last, because a holder may have seen the old facts until now.
        now = clock()
        if not before.state_at(now) is facts.state_at(now) is State.HELD:
            for lease in self.leases:
                lease.notify()

    async def list_tokens(self, links: Links, within: float | None) -> set[int] | Failure | Loss:
        """Returns the grant tokens of the leases that the server counts. Each page gets one try."""
        tokens: set[int] = set()
        after = 0
        while True:
            with Tries(links, wire.list_leases(self.proof, after)) as tries:
                result = await tries.next(within)
            page = result.outcome if isinstance(result, Decision) else None
            if page and (loss := ending(page)):
                return loss
            if not isinstance(page, wire.Page):
                return Failure(len(links.usable()), isinstance(result, Decision | Passing))
            tokens.update(page.tokens)
            if not page.has_more:
                return tokens
            if (last := max(page.tokens, default=0)) <= after:
                return Failure(len(links.usable()), is_refusal=True)
            after = last


async def send_end(links: Links, session: Session) -> None:
    """Tries once to end a session that holds no lock."""
    with suppress(TimeoutError), Tries(links, wire.end(session.proof)) as tries:
        async with asyncio.timeout(_END_WITHIN):
            await tries.next(None)
