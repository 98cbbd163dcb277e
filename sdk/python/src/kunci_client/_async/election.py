"""Elections for asyncio."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TypeVar

from .._bases import _BaseElection
from .._blocks import finished_async, refuse_generator
from .._errors import LockLost, Unavailable
from .._leadership import Leadership
from .._status import Holder
from .held import AsyncHeldLock, take

T = TypeVar("T")


class AsyncElection(_BaseElection):
    """An election whose leader is the holder of one lock. `AsyncClient.election` makes it."""

    async def campaign(self) -> AsyncHeldLock:
        """Waits without limit until this candidate leads. To resign, release the lock.

        Raises:
            Unavailable: The process is out of threads, descriptors or memory.
            KunciError: An error that can't be retried. The campaign goes on after all others.
        """
        while True:
            job = self._core.campaign(self._wanted)
            # The engine retries all such errors, except that of its own thread's death.
            with suppress(Unavailable):
                return await take(job)

    async def leader(self) -> Holder | None:
        """Returns the leader's owner and token, or `None`. It fails as `AsyncClient.status`."""
        return (await self._core.status(self._wanted.resource).wait_async()).holder

    async def run(self, body: Callable[[AsyncHeldLock], Awaitable[T]]) -> T:
        """Awaits `body` each time that this candidate becomes the leader.

        At a loss the body is cancelled. When the body ends, the candidate resigns. If the lock is
        lost by then, or its last `check` has failed, the candidate logs the body's error, if any,
        and campaigns again. A cancellation of the task always ends this call.

        If the body returns a future, this call returns it, and the candidate leads until it is
        done. After a loss it then doesn't campaign again, so wait for the future in the body.

        Returns:
            What the body returned as leader.

        Raises:
            KunciError: As for `campaign`. The errors of a body that still leads pass through too.
        """
        refuse_generator(body)
        task = asyncio.current_task()
        cancelling_before = task.cancelling() if task else 0
        while True:
            lock = await self.campaign()
            leadership = Leadership(lock)
            try:
                async with lock:
                    with leadership:
                        result = await finished_async(lock, body(lock))
                if not leadership.is_cut_short:
                    return result
            except LockLost:
                if leadership.has_failed:
                    raise
            # The body's clean-up may have replaced the caller's cancellation with an error.
            if task and task.cancelling() > cancelling_before:
                raise asyncio.CancelledError
