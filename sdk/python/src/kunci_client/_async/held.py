"""Held locks for asyncio: awaiting a state, and cancelling the body of an `async with` block."""

import asyncio
import contextvars
from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Self, TypeVar

from .._engine.job import Job
from .._engine.lease import Lease, first_loss, watching
from .._engine.reactor import call_on
from .._errors import Certainty, KunciError, LockLost
from .._held import BaseFlag, Holding, OneLock, SeveralLocks
from .._state import Loss, State


class AsyncFlag(BaseFlag):
    """A condition of a lock, like an `asyncio.Event` that only the library sets and clears."""

    async def wait(self) -> bool:
        """Waits until the condition holds, and returns `True` then.

        Returns `False` when the lock is lost and the condition can't come.
        """
        changed = asyncio.Event()
        wake = partial(call_on, asyncio.get_running_loop(), changed.set)
        with watching(self._holding._leases, wake):
            while (verdict := self._verdict()) is None:
                await changed.wait()
                changed.clear()
        return verdict


class _Body:
    """Cancels the current task at a loss, and counts cancellations as `asyncio.timeout` does."""

    def __init__(self, holding: "_AsyncHolding") -> None:
        task = asyncio.current_task()
        if task is None:
            raise RuntimeError("a lock's block needs a task that it can cancel: run it in one")
        self._task = task
        self._cancelling_before = task.cancelling()
        self._is_running, self._is_cancelled = True, False
        self._unwatch = holding.on_lost(self._cancel)

    def leave(self) -> bool:
        """Returns whether the loss, and nothing else, has cancelled the task."""
        self._is_running = False
        self._unwatch()
        return self._is_cancelled and self._task.uncancel() <= self._cancelling_before

    def _cancel(self, _: Loss) -> None:
        # The block may have ended while this call was on its way to the loop.
        if self._is_running:
            self._is_cancelled = self._task.cancel()


class _AsyncHolding(Holding):
    _body: _Body | None = None

    @property
    def held(self) -> AsyncFlag:
        """Set while new work may start. `await lock.held.wait()` pauses while it is uncertain."""
        return AsyncFlag(self, lambda state: state is State.HELD)

    @property
    def uncertain(self) -> AsyncFlag:
        """Set while renewals don't get through."""
        return AsyncFlag(self, lambda state: state is State.UNCERTAIN)

    @property
    def lost(self) -> AsyncFlag:
        """Set once the lock is lost or released. No server has to answer for that."""
        return AsyncFlag(self, lambda state: state is State.LOST)

    @property
    def final(self) -> AsyncFlag:
        """Set once `is_final` is true."""
        return AsyncFlag(self, lambda _: self.is_final)

    def on_lost(self, callback: Callable[[Loss], object]) -> Callable[[], None]:
        """Has the running loop call `callback` once with the reason when the lock is lost.

        The callback is a plain function. The holder's own release doesn't call it.

        Returns:
            A function that takes the callback back, unless the loop has it already.
        """
        loop, context = asyncio.get_running_loop(), contextvars.copy_context()
        return self._at_loss(lambda loss: call_on(loop, partial(context.run, callback, loss)))

    async def release(self) -> None:
        """Releases the lock, and waits up to 5 s for the server. A second release sends nothing.

        If the task is cancelled meanwhile, the release goes on in the background.

        Raises:
            LockLost: The lock had been lost before.
            KunciError: No server confirmed the release. The lease isn't renewed, and expires.
        """
        if job := self._begin_release():
            await job.wait_async()

    async def __aenter__(self) -> Self:
        if self._body is not None:
            raise RuntimeError("the lock is in an `async with` block already: it isn't reentrant")
        self._refuse_if_lost()
        self._body = _Body(self)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        body, self._body = self._body, None
        was_stopped = body is not None and body.leave()
        if isinstance(error, GeneratorExit):
            # A coroutine that is being closed must not await.
            self._release_in_background()
            return
        try:
            await self.release()
        except KunciError as failure:
            # Any other failure was logged, and doesn't undo the work.
            if isinstance(failure, LockLost) and error is None:
                failure.certainty = Certainty.UNKNOWN
                raise
        is_own = was_stopped and isinstance(error, asyncio.CancelledError)
        if is_own and (lost := first_loss(self._leases, Certainty.UNKNOWN)):
            raise lost from error


class AsyncHeldLock(_AsyncHolding, OneLock):
    """A lock that is renewed until it is released or lost, also while the event loop is blocked.

    As an asynchronous context manager it acts as `AsyncClient.lock` does. A lock that is dropped
    without a release is released in the background, with a `RuntimeWarning`.
    """


class AsyncHeldLocks(_AsyncHolding, SeveralLocks[AsyncHeldLock]):
    """Several locks, as a mapping from resource to `AsyncHeldLock`, and as a context manager.

    They count as lost when one is lost, and are released in reverse order.
    """

    _lock_type = AsyncHeldLock


Held = TypeVar("Held", AsyncHeldLock, AsyncHeldLocks)


async def take(kind: type[Held], job: Job[list[Lease]]) -> Held:
    """Awaits an acquire. The job answers for the leases until a held lock does."""
    try:
        return kind(await job.wait_async())
    except BaseException:
        job.abandon()
        raise
