"""Held locks for asyncio: awaiting a state, and cancelling the body of an `async with` block."""

import asyncio
import contextvars
import weakref
from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Self

from .._bases import _BaseLock
from .._callables import check_callback
from .._django import is_inside_transaction
from .._engine.job import AcquireJob, TransferJob
from .._engine.lease import PASSED_ON
from .._engine.reactor import call_on
from .._errors import Certainty, Invalid, KunciError
from .._futures import outcomes_of
from .._held import BaseFlag
from .._notices import LoopNotice, TaskNotice, stand_by_for
from .._options import Duration, recipient
from .._state import Loss
from .._transferred import Transferred


class AsyncFlag(BaseFlag):
    """A condition of a lock, like an `asyncio.Event` that only the library sets and clears."""

    async def wait(self) -> bool:
        """Waits until the condition holds, and returns `True` then.

        Returns `False` when the lock is lost and the condition can no longer become true.
        """
        changed = asyncio.Event()
        loop, lease = asyncio.get_running_loop(), self._holding._lease
        with lease.watching(partial(call_on, loop, changed.set)):
            while (verdict := self._verdict()) is None:
                timer = loop.call_later(lease.look_again_in(), changed.set)
                try:
                    await changed.wait()
                finally:
                    timer.cancel()
                changed.clear()
        return verdict


class _Body:
    """Cancels the current task at a loss, and counts cancellations as `asyncio.timeout` does."""

    def __init__(self, holding: "AsyncHeldLock") -> None:
        task = asyncio.current_task()
        if task is None:
            raise RuntimeError("a lock's block needs a task that it can cancel: run it in one")
        self._task, self._lease = task, holding._lease
        self._cancelling_before = task.cancelling()
        self._is_running, self._is_cancelled = True, False
        self._unwatch = TaskNotice(self._lease, self._cancel).cancel

    def leave(self) -> bool:
        """Returns whether the loss, and nothing else, has cancelled the task."""
        self._is_running = False
        self._unwatch()
        return self._is_cancelled and self._task.uncancel() <= self._cancelling_before

    def _cancel(self, _: Loss) -> None:
        # The block may have ended while this call was on its way to the loop. And a body that
        # transfers its lock has to get the result.
        if self._is_running and self._lease.ending() is not PASSED_ON:
            self._is_cancelled = self._task.cancel()


class AsyncHeldLock(_BaseLock[AsyncFlag]):
    """A lock that is renewed until it is released or lost, also while the event loop is blocked.

    As an asynchronous context manager it acts as `AsyncClient.lock` does. A lock that is dropped
    without a release is renewed until the process ends.

    Each of `held`, `uncertain`, `lost` and `final` is an `AsyncFlag`.
    """

    _body: _Body | None = None
    _flag = AsyncFlag

    def on_lost(self, callback: Callable[[Loss], object]) -> Callable[[], None]:
        """Schedules `callback` once on the running loop, with the reason, when the lock is lost.

        The callback is a plain function. A transfer calls it; the holder's own release doesn't.
        If the loop is closed by then, the callback runs on a thread.

        Returns:
            A function that unregisters the callback, unless the lock is lost already.

        Raises:
            Unavailable: The process can't have that thread. Don't begin the work.
        """
        check_callback(callback)
        stand_by_for(self._lease)
        context = contextvars.copy_context()
        return LoopNotice(self._lease, lambda loss: context.run(callback, loss)).cancel

    def _cancel_tasks_at_loss(self) -> None:
        """Treats the tasks that a decorated function has returned as it treats a block."""
        if self._work is None:
            return
        # The notice must not keep a lock alive whose futures the program has dropped.
        lease, reference = self._lease, weakref.ref(self._work)

        def cancel(_: Loss) -> None:
            if lease.ending() is not PASSED_ON and (work := reference()):
                # A future that is done by now may have a task as its result.
                for future in outcomes_of(work.future):
                    if isinstance(future, asyncio.Task):
                        call_on(future.get_loop(), future.cancel)

        TaskNotice(lease, cancel)

    async def release(self, *, close_for: Duration = 0) -> None:
        """Releases the lock, and waits up to 5 s for the server.

        A second release sends nothing, and has the outcome of the first.

        If the task is cancelled meanwhile, the release goes on in the background.

        Arguments and errors are those of `HeldLock.release`.
        """
        await self._begin_release(self._note_own_release(close_for)).wait_async()

    async def transfer(
        self, to_owner: str, *, ttl: Duration | None = None, caller: str | None = None
    ) -> Transferred:
        """Transfers the lock, ahead of all waiters. Pass the result to `AsyncClient.adopt`.

        This lock is lost, as `transferred`, before anything is sent, and whatever the answer is.
        Its block ends without an error. After a cancellation the lease is released.

        Arguments and errors are those of `HeldLock.transfer`.
        """
        job = TransferJob(self._lease, recipient(to_owner, caller, ttl))
        try:
            self._end(PASSED_ON)
            return await job.wait_async()
        except BaseException:
            job.abandon()
            raise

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
        if not self._leave_block(error, traceback):
            return
        if isinstance(error, GeneratorExit):
            # The garbage collector may be closing this generator, which then must not await.
            self._begin_release().abandon()
            return
        try:
            await self._begin_release(self._block_closing).wait_async()
        except KunciError as failure:
            self._fail_block(failure, error)
        is_own = was_stopped and isinstance(error, asyncio.CancelledError)
        if is_own and (loss := self._lease.loss()):
            raise self._lease.lost_by(loss, Certainty.UNKNOWN) from error


async def take(job: AcquireJob) -> AsyncHeldLock:
    """Awaits an acquire. The job is responsible for the lease until a held lock takes it."""
    try:
        if await is_inside_transaction():
            raise Invalid(
                "the Django transaction around async_to_sync would commit after this lock's "
                "release: take the lock with Client.lock, outside of async_to_sync"
            )
        return AsyncHeldLock(await job.wait_async())
    except BaseException as error:
        job.fail(error)
        raise
