"""What the held locks of both interfaces share: everything that doesn't wait."""

import sys
import warnings
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import NoReturn, TypeAlias, TypeVar

from ._clock import SECOND
from ._engine.job import Job, ReleaseJob
from ._engine.lease import Lease, first_loss
from ._errors import LockInDoubt, LockLost, LockUncertain
from ._state import Loss, State

_SEVERITY = list(State)


class Holding:
    """One lock, or several that count as one."""

    def __init__(self, leases: list[Lease]) -> None:
        self._leases = leases

    @property
    def state(self) -> State:
        """The state now, by the clock. For several locks it is the worst of their states."""
        states = (lease.look()[0] for lease in self._leases)
        return max(states, key=_SEVERITY.index, default=State.HELD)

    @property
    def loss(self) -> Loss | None:
        """Why the state is `lost`, or else `None`. After a release it is `Loss.RELEASED`."""
        if lost := first_loss(self._leases):
            return lost.reason
        return next((end.reason for lease in self._leases if (end := lease.ending())), None)

    @property
    def remaining(self) -> float:
        """The seconds for which the lock is certainly held without a renewal; 0 once it is lost.

        It counts from before the last answered request was sent, less 1 % of the TTL and 20 ms.
        """
        return min((lease.look()[1] / SECOND for lease in self._leases), default=float("inf"))

    @property
    def is_final(self) -> bool:
        """Whether the policy's limit on the total hold is near: no renewal adds to `remaining`."""
        return any(lease.facts.is_final for lease in self._leases)

    def check(self) -> None:
        """Returns if new work may start. Call it before each step. It asks no server.

        This is no proof: the process may be paused right afterwards. Only the fencing token stops
        every late holder.

        Raises:
            LockUncertain: Renewals don't get through.
            LockLost: The lock is lost or released.
        """
        uncertain = None
        for lease in self._leases:
            state, remaining = lease.look()
            if state is State.LOST:
                raise LockLost(lease.resource, lease.token, lease.loss() or Loss.RELEASED)
            if state is State.UNCERTAIN:
                uncertain = (lease.resource, lease.token, remaining / SECOND)
        if uncertain:
            raise LockUncertain(*uncertain)

    def __reduce__(self) -> NoReturn:
        raise TypeError("a held lock can't be copied or pickled: pass on its fencing token")

    def _refuse_if_lost(self) -> None:
        """Keeps a block from being entered without its lock."""
        if any(lease.ending() for lease in self._leases):
            try:
                self.check()
            finally:
                self._release_in_background()

    def _begin_release(self) -> Job[None] | None:
        """Ends the leases for their holder, and returns the job that tells the server."""
        for lease in self._leases:
            # A deadline that has passed unnoticed is a loss, and not a release.
            lease.look()
            lease.end()
        return ReleaseJob(self._leases[0].engine, self._leases) if self._leases else None

    def _release_in_background(self) -> None:
        if job := self._begin_release():
            job.abandon()

    def _at_loss(self, tell: Callable[[Loss], object]) -> Callable[[], None]:
        """Calls `tell` once, on any thread, when a lease is lost. Returns how to take that back."""
        # The watchers must not refer to `self`, or a dropped lock would never be released.
        pending = [tell]
        watchers = {lease: partial(_tell_loss, lease, pending) for lease in self._leases}
        for lease, watcher in watchers.items():
            lease.watchers.add(watcher)
            watcher()

        def take_back() -> None:
            pending.clear()
            for lease, watcher in watchers.items():
                lease.watchers.discard(watcher)

        return take_back


def _tell_loss(lease: Lease, pending: list[Callable[[Loss], object]]) -> None:
    if loss := lease.loss():
        try:
            tell = pending.pop()
        except IndexError:
            return
        tell(loss)


class OneLock(Holding):
    """The names of one lock, and its release when it is dropped."""

    @property
    def resource(self) -> str:
        """The locked resource."""
        return self._leases[0].resource

    @property
    def token(self) -> int:
        """The fencing token, 1 to 2**53 - 1: larger than that of every grant before this one.

        Send it with each write. The protected resource refuses a smaller one than it has seen.
        """
        return self._leases[0].token

    @property
    def lease_id(self) -> str:
        """The lease id. It is enough to renew and release the lock, so keep it secret."""
        return self._leases[0].lease_id

    @property
    def owner(self) -> str:
        """The owner, as other clients see it."""
        return self._leases[0].owner

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.resource!r} token={self.token} {self.state}>"

    def __del__(self) -> None:
        # An interrupt may have come before `__init__` ran.
        if not hasattr(self, "_leases") or self._leases[0].is_given_back:
            return
        was_held = self._leases[0].ending() is None
        self._release_in_background()
        if was_held and not sys.is_finalizing():
            # Python hides a `ResourceWarning`, and the program may be working without its lock.
            message = f"the lock on {self.resource!r} was dropped, and so released: use `with`"
            warnings.warn(message, RuntimeWarning, stacklevel=2)

    def _is_subject_of(self, error: LockInDoubt) -> bool:
        return (error.resource, error.token) == (self.resource, self.token)


Lock = TypeVar("Lock", bound=OneLock)


class SeveralLocks(Holding, Mapping[str, Lock]):
    """Locks by their resources, in the order of the names."""

    _lock_type: type[Lock]

    def __init__(self, leases: list[Lease]) -> None:
        super().__init__(leases)
        self._locks = {lease.resource: self._lock_type([lease]) for lease in leases}

    def __getitem__(self, resource: str) -> Lock:
        return self._locks[resource]

    def __iter__(self) -> Iterator[str]:
        return iter(self._locks)

    def __len__(self) -> int:
        return len(self._locks)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {list(self)} {self.state}>"


Condition: TypeAlias = Callable[[State], bool]


class BaseFlag:
    """A condition of a lock."""

    def __init__(self, holding: Holding, condition: Condition) -> None:
        self._holding, self._condition = holding, condition

    def is_set(self) -> bool:
        """Says whether the condition holds now. `bool(flag)` is the same."""
        return self._condition(self._holding.state)

    def __bool__(self) -> bool:
        return self.is_set()

    def _verdict(self) -> bool | None:
        """Returns the result of a wait, or `None` while the wait goes on."""
        state = self._holding.state
        if self._condition(state):
            return True
        return False if state is State.LOST else None
