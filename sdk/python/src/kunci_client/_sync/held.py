"""Held locks for threads: waiting for a state, callbacks, and the end of a `with` block."""

import math
import threading
from collections.abc import Callable
from types import TracebackType
from typing import Self

from .._bases import _BaseLock
from .._callables import check_callback
from .._engine.job import SIGNALS_EVERY, AcquireJob, Claim, TransferJob
from .._engine.lease import PASSED_ON, Lease
from .._errors import KunciError
from .._held import BaseFlag
from .._names import wrong_type
from .._notices import notice_on_thread
from .._options import Closing, Duration, recipient, seconds
from .._own_time import own_time
from .._state import Loss
from .._threads import Wakeup
from .._transferred import Transferred
from .deferred import defer_release, take_again


class Flag(BaseFlag):
    """A condition of a lock, like a `threading.Event` that only the library sets and clears."""

    def wait(self, timeout: Duration | None = None) -> bool:
        """Blocks until the condition holds, and returns `True` then.

        Returns `False` after `timeout`, or when the lock is lost and the condition can no longer
        become true.
        """
        if timeout is not None and not hasattr(seconds(timeout), "__float__"):
            raise wrong_type("timeout", timeout, "a number of seconds, a timedelta or None")
        until = math.inf if timeout is None else own_time.monotonic() + seconds(timeout)
        changes = Wakeup()
        with self._holding._lease.watching(changes.wake):
            while (verdict := self._verdict()) is None and (
                left := until - own_time.monotonic()
            ) > 0:
                changes.wait(min(left, SIGNALS_EVERY, self._holding._lease.look_again_in()))
        return bool(verdict)


class HeldLock(_BaseLock[Flag]):
    """A lock that is renewed until it is released or lost. Any thread may use it.

    As a context manager it ends as `Client.lock` does. A lock that is dropped without a release
    is renewed until the process ends.

    Each of `held`, `uncertain`, `lost` and `final` is a `Flag`.
    """

    _flag = Flag

    def __init__(self, lease: Lease, claim: Claim) -> None:
        super().__init__(lease)
        self._claim = claim

    def on_lost(self, callback: Callable[[Loss], object]) -> Callable[[], None]:
        """Calls `callback` once with the reason when the lock is lost, or now if it is lost.

        The callback has a daemon thread of its own, so it may block, raise and use the client.
        A transfer calls it. The holder's own release doesn't, and neither does a fork.

        The thread starts now, so call this before the work begins. Beyond 256 waiting callbacks,
        it starts at the loss. If that fails, those callbacks take turns on one that stands by.

        Returns:
            A function that unregisters the callback, unless the lock is lost already.

        Raises:
            Unavailable: The process can't have another thread. Don't begin the work.
        """
        check_callback(callback)
        return notice_on_thread(self._lease, callback).cancel

    def release(self, *, close_for: Duration = 0) -> None:
        """Releases the lock, and waits up to 5 s for the server.

        A second release sends nothing, and has the outcome of the first.

        After a `KeyboardInterrupt` the release goes on in the background.

        Inside a transaction of Django it returns at once, and the lock stays held until the
        transaction has ended. A loss before the commit rolls back, and raises `LockLost` there.

        Args:
            close_for: Blocks conflicting requests until this long after the lock was granted. After
                a shared lock, other readers still get in, and permits that this lock didn't take
                stay free. If a job's lock was transferred here, any time says that it is done.

        Raises:
            LockLost: The lock had been lost or transferred before.
            Invalid: `close_for` isn't a valid `Duration`, and the lock stays held. Or the time
                exceeds the policy's limit, and the lock was released without it.
            KunciError: No server confirmed the release. The lease isn't renewed, and expires.
        """
        self._release(self._note_own_release(close_for))

    def _release(self, closing: Closing) -> None:
        if not defer_release(self, closing):
            self._release_now(closing)

    def _release_now(self, closing: Closing) -> None:
        try:
            self._begin_release(closing).wait()
        except BaseException:
            self._begin_release(closing).abandon()
            raise

    def transfer(
        self, to_owner: str, *, ttl: Duration | None = None, caller: str | None = None
    ) -> Transferred:
        """Transfers the lock, ahead of all waiters. Pass the result to `Client.adopt`.

        This lock is lost, as `transferred`, before anything is sent, and whatever the answer is.
        Its block ends without an error. After a `KeyboardInterrupt` the lease is released.

        Args:
            to_owner: The owner of the new lease: 1 to 128 bytes.
            ttl: The TTL of the new lease. Default: that of this one.
            caller: With access control, the caller who gets the lease. Default: this one.

        Raises:
            LockLost: The lock had ended before.
            KunciError: An argument is malformed, and the lock stays held. Or a server refused, and
                the lease was released. Or all were unavailable for 5 s, and the lease expires.
        """
        job = TransferJob(self._lease, recipient(to_owner, caller, ttl))
        try:
            self._end(PASSED_ON)
            return job.wait()
        except BaseException:
            job.abandon()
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
        if not self._leave_block(error, traceback):
            return
        try:
            self._release(self._block_closing)
        except KunciError as failure:
            self._fail_block(failure, error)


def take(job: AcquireJob, stop: threading.Event | None = None) -> HeldLock:
    """Waits for an acquire. The job is responsible for the lease until a held lock takes it."""
    try:
        return take_again(job.claim) or HeldLock(job.wait(stop), job.claim)
    except BaseException as error:
        job.fail(error)
        raise
