"""Elections for threads."""

import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

from .._bases import _BaseElection
from .._blocks import finished, refuse_deferred
from .._errors import Cancelled, LockLost, Unavailable
from .._leadership import Leadership
from .._status import Holder
from .held import HeldLock, take

T = TypeVar("T")


class Election(_BaseElection):
    """An election whose leader is the holder of one lock. `Client.election` makes it."""

    def campaign(self, *, stop: threading.Event | None = None) -> HeldLock:
        """Waits without limit until this candidate leads. To resign, release the lock.

        Raises:
            Cancelled: `stop` is set.
            Unavailable: The process is out of threads, descriptors or memory.
            KunciError: An error that can't be retried. The campaign goes on after all others.
        """
        while True:
            job = self._core.campaign(self._wanted)
            # The engine retries all such errors, except that of its own thread's death.
            with suppress(Unavailable):
                return take(job, stop)

    def leader(self) -> Holder | None:
        """Returns the leader's owner and token, or `None`. It fails as `Client.status` does."""
        return self._core.status(self._wanted.resource).wait().holder

    def run(
        self, body: Callable[[HeldLock], T], *, stop: threading.Event | None = None
    ) -> T | None:
        """Calls `body` on this thread each time that this candidate becomes the leader.

        Python can't stop a thread, so the body has to watch its lock, and `stop` if there is one.
        When the body ends, the candidate resigns. If the lock is lost by then, or its last `check`
        has failed, the candidate logs the body's error, if any, and campaigns again.
        `KeyboardInterrupt` and `SystemExit` always end this call.

        If the body returns a future, this call returns it, and the candidate leads until it is
        done. After a loss it then doesn't campaign again, so wait for the future in the body.

        Returns:
            What the body returned as leader, or `None` when `stop` ended a campaign.

        Raises:
            KunciError: As for `campaign`. The errors of a body that still leads pass through too.
            TypeError: `body` is an `async def` or a generator.
        """
        refuse_deferred(body)
        while True:
            try:
                lock = self.campaign(stop=stop)
            except Cancelled:
                return None
            leadership = Leadership(lock)
            try:
                with lock, leadership:
                    result = finished(lock, body, body(lock))
                if not leadership.is_cut_short:
                    return result
            except LockLost:
                if leadership.has_failed:
                    raise
