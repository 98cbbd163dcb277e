"""Held locks for threads: waiting for a state, callbacks, and the end of a `with` block."""

import math
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import Empty, SimpleQueue
from types import TracebackType
from typing import Self, TypeVar

from .._engine.job import SIGNALS_EVERY, Job
from .._engine.lease import Lease, watching
from .._errors import Certainty, KunciError, LockLost
from .._held import BaseFlag, Holding, OneLock, SeveralLocks
from .._log import warn
from .._options import Duration, seconds
from .._state import Loss, State


class Flag(BaseFlag):
    """A condition of a lock, like a `threading.Event` that only the library sets and clears."""

    def wait(self, timeout: Duration | None = None) -> bool:
        """Blocks until the condition holds, and returns `True` then.

        Returns `False` after `timeout`, or when the lock is lost and the condition can't come.
        """
        until = math.inf if timeout is None else time.monotonic() + seconds(timeout)
        changes: SimpleQueue[None] = SimpleQueue()
        with watching(self._holding._leases, partial(changes.put, None)):
            while (verdict := self._verdict()) is None and (left := until - time.monotonic()) > 0:
                with suppress(Empty):
                    changes.get(timeout=min(left, SIGNALS_EVERY))
        return bool(verdict)


class _BlockingHolding(Holding):
    @property
    def held(self) -> Flag:
        """Set while new work may start. `while lock.held.wait():` pauses while it is uncertain."""
        return Flag(self, lambda state: state is State.HELD)

    @property
    def uncertain(self) -> Flag:
        """Set while renewals don't get through."""
        return Flag(self, lambda state: state is State.UNCERTAIN)

    @property
    def lost(self) -> Flag:
        """Set once the lock is lost or released. No server has to answer for that."""
        return Flag(self, lambda state: state is State.LOST)

    @property
    def final(self) -> Flag:
        """Set once `is_final` is true."""
        return Flag(self, lambda _: self.is_final)

    def on_lost(self, callback: Callable[[Loss], object]) -> Callable[[], None]:
        """Calls `callback` once with the reason when the lock is lost, or now if it is lost.

        The callback has a daemon thread of its own, so it may block, raise and use the client.
        The holder's own release doesn't call it, and neither does a fork.

        Returns:
            A function that takes the callback back.
        """
        return self._at_loss(partial(_call_on_new_thread, callback))

    def release(self) -> None:
        """Releases the lock, and waits up to 5 s for the server. A second release sends nothing.

        After a `KeyboardInterrupt` the release goes on in the background.

        Raises:
            LockLost: The lock had been lost before.
            KunciError: No server confirmed the release. The lease isn't renewed, and expires.
        """
        try:
            if job := self._begin_release():
                job.wait()
        except BaseException:
            self._release_in_background()
            raise

    def __enter__(self) -> Self:
        self._refuse_if_lost()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            self.release()
        except KunciError as failure:
            # Any other failure was logged, and doesn't undo the work.
            if error is None and isinstance(failure, LockLost):
                failure.certainty = Certainty.UNKNOWN
                raise


class HeldLock(_BlockingHolding, OneLock):
    """A lock that is renewed until it is released or lost. Any thread may use it.

    As a context manager it ends as `Client.lock` does. A lock that is dropped without a release
    is released in the background, with a `RuntimeWarning`.
    """


class HeldLocks(_BlockingHolding, SeveralLocks[HeldLock]):
    """Several locks, as a mapping from resource to `HeldLock`, and as a context manager.

    They count as lost when one is lost, and are released in reverse order.
    """

    _lock_type = HeldLock


Held = TypeVar("Held", HeldLock, HeldLocks)


def take(kind: type[Held], job: Job[list[Lease]], stop: threading.Event | None = None) -> Held:
    """Waits for an acquire. The job answers for the leases until a held lock does."""
    try:
        return kind(job.wait(stop))
    except BaseException:
        job.abandon()
        raise


def _call_on_new_thread(callback: Callable[[Loss], object], loss: Loss) -> None:
    try:
        threading.Thread(target=callback, args=(loss,), name="kunci-on-lost", daemon=True).start()
    except RuntimeError as error:
        warn("an on_lost callback wasn't called: %s", str(error))
