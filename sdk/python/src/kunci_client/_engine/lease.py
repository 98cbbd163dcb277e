"""One lease, as the engine and the lock's holder share it. Any thread may use it.

It has no lock, so neither an interrupt nor a fork can leave it locked. Each change is a single
operation on a built-in object.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from .. import _wire as wire
from .._clock import MS, SECOND
from .._errors import Certainty, KunciError, LockLost
from .._reserve import spend_reserve
from .._state import Facts, Loss, State
from .._timing import Timing
from .base import BaseEngine

if TYPE_CHECKING:
    from .keeper import Keeper
    from .session import Session

_CAUSE_LENGTH_MAX = 256


class End(NamedTuple):
    """Why a lease is over for its holder."""

    reason: Loss
    is_by_holder: bool = False


GIVEN_BACK = End(Loss.RELEASED, is_by_holder=True)
PASSED_ON = End(Loss.TRANSFERRED, is_by_holder=True)


@dataclass(slots=True, eq=False, repr=False, kw_only=True)
class Lease:
    engine: BaseEngine
    # The keeper of the cell that granted it. That cell gets all requests about it.
    keeper: "Keeper"
    key: int
    resource: str
    also: tuple[str, ...]
    owner: str
    # What a fence is shown, and the lease's own token, by which servers name it.
    token: int
    grant_token: int
    lease_id: str
    timing: Timing
    lock_delay: int
    facts: Facts
    queue_length: int = 0
    scheduled_at: datetime | None = None
    # Why its job's run has failed. The release says so.
    cause: str = ""
    # The keeper makes this for the first renewal.
    renewal: wire.Request | None = None
    # The caller has the request id or a `Transferred`, so another call can get the same grant.
    is_repeatable: bool = False
    session: "Session | None" = None
    # In a session: its `lost` value when this lease was last known to be current, and its age at
    # this lease's hold limit.
    current_at: int = 0
    end_age: int = 0
    # In a session: it is near that limit, so it has its own renewals and facts.
    is_single: bool = False
    # The engine sets this when the release or the transfer begins.
    is_given_back: bool = False
    # The release, if the lease was still held then. Further releases have its outcome.
    release: asyncio.Task[KunciError | None] | None = None
    # The engine calls these after each change. They are the library's own, and never block.
    watchers: set[Callable[[], object]] = field(default_factory=set)
    # This tells the hooks of an end at once, on the thread that has ended the lease.
    report: Callable[["Lease"], None] | None = None
    # Two threads may end a lease at the same time. The first entry counts.
    _ends: list[End] = field(default_factory=list)

    @property
    def resources(self) -> tuple[str, ...]:
        return self.resource, *self.also

    def end(self, end: End = GIVEN_BACK) -> None:
        if not self._ends:
            if not end.is_by_holder:
                spend_reserve()
            self._ends.append(end)

    def note_failure(self, error: BaseException) -> None:
        """Makes the error's type the cause. Its message may hold a secret."""
        name = f"{type(error).__module__}.{type(error).__qualname__}"
        self.cause = name.removeprefix("builtins.")[:_CAUSE_LENGTH_MAX]

    def look(self) -> tuple[State, int]:
        """Returns the state and the remaining time, by the clock."""
        if (reading := self._read()) is None:
            return State.LOST, 0
        now, facts = reading
        return facts.state_at(now), facts.remaining_at(now)

    def _read(self) -> tuple[int, Facts] | None:
        """Returns the time and the facts, or else sees to it that the lease has its end."""
        if self._ends:
            return None
        reactor = self.engine.reactor
        if reactor.is_inherited():
            self.end(End(Loss.FORKED))
            return None
        if reactor.failure:
            self.end(End(Loss.DEADLINE))
            return None
        # With the clock read second, a pause in between would apply a new time to old facts.
        now = self.engine.clock()
        facts = self.facts
        if loss := facts.loss_at(now):
            # The engine may be about to publish a renewal, but a lost lock stays lost.
            self.end(End(loss))
            reactor.post(partial(self.keeper.lose, self, loss))
            return None
        return now, facts

    def look_again_in(self) -> float:
        """Returns the seconds until the deadline, for a wait that doesn't rely on the engine."""
        return max(self.look()[1], MS) / SECOND

    def loss_without_clock(self) -> Loss | None:
        """Returns what to tell `on_lost` after the reactor has failed. It allocates nothing."""
        if not self._ends:
            return Loss.DEADLINE
        return None if self._ends[0] is GIVEN_BACK else self._ends[0].reason

    def ending(self) -> End | None:
        self._read()
        return self._ends[0] if self._ends else None

    def loss(self) -> Loss | None:
        """Returns why the lease ended, unless it lasts or its holder ended it."""
        end = self.ending()
        return None if end is None or end.is_by_holder else end.reason

    def lost_by(self, reason: Loss, certainty: Certainty | None = None) -> LockLost:
        return LockLost(self.resource, self.token, reason, certainty)

    def notify(self) -> None:
        for watcher in self.watchers.copy():
            watcher()

    @contextmanager
    def watching(self, watcher: Callable[[], object]) -> Iterator[None]:
        try:
            self.watchers.add(watcher)
            yield
        finally:
            self.watchers.discard(watcher)
