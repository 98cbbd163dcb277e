"""A job is work that a caller hands to the engine and waits for.

A caller can start a job and abandon it, each with a single `post`. So wherever an interrupt or a
cancellation hits the caller, the engine knows what to undo.
"""

import asyncio
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, Generic, NamedTuple, TypeVar

from .._errors import (
    Cancelled,
    Certainty,
    Closed,
    KunciError,
    LockLost,
    Retry,
    Unrecorded,
    thread_died,
)
from .._log import alert
from .._names import wrong_type
from .._options import Closing, Recipient, Wanted
from .._threads import Wakeup
from .._transferred import Transferred
from .engine import Engine
from .give_up import discard, discard_transferred, give_back, pass_on
from .lease import GIVEN_BACK, PASSED_ON, Lease
from .reactor import Reactor
from .reporter import Reporter

T = TypeVar("T")

# A blocked caller wakes this often, because not every signal interrupts its wait.
SIGNALS_EVERY = 1.0
# A `threading.Event` has no callbacks, so it is read this often.
_STOP_EVERY = 0.05


class Job(ABC, Generic[T]):
    """The public methods run on the caller's thread, and the others on the library's."""

    _value: T
    _wake_caller: Callable[[], None]

    def __init__(self, reactor: Reactor) -> None:
        self._reactor = reactor
        self._error: BaseException | None = None

    def wait(self, stop: threading.Event | None = None) -> T:
        """Runs the job, and blocks until it is done or `stop` is set."""
        reactor = self._reactor
        if stop is not None and not hasattr(stop, "is_set"):
            raise wrong_type("stop", stop, "a threading.Event")
        is_needed = reactor.needs_this_thread()
        done = Wakeup(may_yield=not is_needed)
        self._wake_caller = done.wake
        try:
            reactor.unanswered.add(self._give_up)
            _raise_if_set(stop, Certainty.NOT_APPLIED)
            if not reactor.post(self._start) or is_needed:
                return self.result_unawaited()
            while not done.wait(SIGNALS_EVERY if stop is None else _STOP_EVERY):
                _raise_if_set(stop, Certainty.UNKNOWN)
                if reactor.is_inherited():
                    return self.result_unawaited()
        except BaseException:
            self.abandon()
            raise
        finally:
            reactor.unanswered.discard(self._give_up)
        return self.result()

    async def wait_async(self) -> T:
        """Runs the job, and awaits it."""
        reactor = self._reactor
        done = asyncio.get_running_loop().create_future()
        self._wake_caller = partial(reactor.wake, done)
        try:
            reactor.unanswered.add(self._give_up)
            if not reactor.post(self._start):
                return self.result_unawaited()
            await done
        except BaseException:
            self.abandon()
            raise
        finally:
            reactor.unanswered.discard(self._give_up)
        return self.result()

    def abandon(self) -> None:
        """Says that nobody takes the result. This may be said at any time, and more than once."""
        self._reactor.post(self._abandon)

    def result(self) -> T:
        if self._error is None:
            return self._value
        if isinstance(self._error, SystemExit | KeyboardInterrupt):
            # It has ended the library's thread, and must not end the caller's.
            self._error = self._why_ended(Certainty.UNKNOWN)
        try:
            raise self._error
        finally:
            # A cycle through the traceback would keep the caller's frames, and their locks.
            self._error = None

    def _wake(self) -> None:
        self._wake_caller()
        self._reactor.unanswered.discard(self._give_up)

    def _give_up(self) -> None:
        self._error = self._why_ended(Certainty.UNKNOWN)
        self._wake()

    def _why_ended(self, certainty: Certainty = Certainty.NOT_APPLIED) -> KunciError:
        failure = self._reactor.failure
        return thread_died(failure, certainty) if failure else Closed(certainty)

    @abstractmethod
    def result_unawaited(self) -> T:
        """Returns the result for a caller that the library's thread can't answer."""

    @abstractmethod
    def _start(self) -> None: ...

    @abstractmethod
    def _abandon(self) -> None: ...


class RequestJob(Job[T]):
    """A request. If it is abandoned, it is cancelled, or its result goes to `undo`."""

    def __init__(
        self,
        engine: Engine,
        request: Callable[[Engine], Coroutine[Any, Any, T]],
        undo: Callable[[T], object] | None = None,
    ) -> None:
        super().__init__(engine.reactor)
        self._engine, self._request, self._undo = engine, request, undo
        self._task: asyncio.Task[T] | None = None
        self._is_abandoned = self._has_value = False

    def result_unawaited(self) -> T:
        if self._reactor.needs_this_thread():
            raise RuntimeError("a finalizer may only release locks and close clients")
        raise self._why_ended()

    def _start(self) -> None:
        if self._engine.is_closed:
            self._error = self._why_ended()
            self._wake()
        else:
            self._task = self._engine.start_request(self._request(self._engine), self._finish)

    def _finish(self, task: asyncio.Task[T]) -> None:
        # The caller's thread must not free the task: that runs code which swallows an interrupt.
        self._task = None
        if task.cancelled():
            self._error = self._why_ended(Certainty.UNKNOWN)
        elif error := task.exception():
            # The engine's frames tell a caller nothing, and their variables hold lease ids.
            self._error = error.with_traceback(None) if isinstance(error, KunciError) else error
        else:
            self._value, self._has_value = task.result(), True
            self._undo_if_abandoned()
        self._wake()

    def _abandon(self) -> None:
        if self._is_abandoned:
            return
        self._is_abandoned = True
        if self._task is not None:
            self._task.cancel()
        self._undo_if_abandoned()

    def _undo_if_abandoned(self) -> None:
        if self._is_abandoned and self._has_value and self._undo is not None:
            self._undo(self._value)


class Claim(NamedTuple):
    """A lock that is asked for, and the endpoints of the client that asks."""

    endpoints: list[str]
    wanted: Wanted


class AcquireJob(RequestJob[Lease]):
    """A request for a lease, whose caller tells the hooks how it has ended."""

    def __init__(
        self,
        engine: Engine,
        request: Callable[[Engine], Coroutine[Any, Any, Lease]],
        reporter: Reporter | None,
        claim: Claim,
    ) -> None:
        super().__init__(engine, request, discard)
        self._reporter, self.claim = reporter, claim

    def result(self) -> Lease:
        lease = super().result()
        if self._reporter:
            self._reporter.granted(lease)
        return lease

    def fail(self, error: BaseException) -> None:
        self.abandon()
        if self._reporter:
            self._reporter.decided(error)


class ReleaseJob(Job[None]):
    """The release of a lease. If it is abandoned, it goes on in the background."""

    _value = None
    # A release may be abandoned before anybody has waited for it.
    _wake_caller = staticmethod(lambda: None)

    def __init__(self, lease: Lease, closing: Closing) -> None:
        super().__init__(lease.engine.reactor)
        self._lease, self._closing = lease, closing
        self._is_abandoned = False

    def result_unawaited(self) -> None:
        if lost := self._lost():
            raise lost
        if self._reactor.failure and not self._lease.is_given_back:
            raise self._why_ended()
        first = self._lease.release
        if first and first.done() and not first.cancelled() and (error := first.result()):
            raise error

    def _lost(self) -> LockLost | None:
        end = self._lease.ending()
        return None if end is None or end is GIVEN_BACK else self._lease.lost_by(end.reason)

    def _start(self) -> None:
        self._error = self._lost()
        if self._error is None and (first := self._lease.release):
            first.add_done_callback(self._finish)
        elif not give_back(self._lease, self._closing, self._finish):
            self._wake()

    def _finish(self, release: asyncio.Task[KunciError | None]) -> None:
        self._error = release.exception() or release.result()
        if self._is_abandoned and isinstance(self._error, Unrecorded):
            alert("%s", str(self._error))
        self._wake()

    def _abandon(self) -> None:
        self._is_abandoned = True
        give_back(self._lease, self._closing, self._finish if self._closing == "done" else None)


class TransferJob(Job[Transferred]):
    """The transfer of a lease. If it is abandoned, the old lease or the new one is released."""

    def __init__(self, lease: Lease, to: Recipient) -> None:
        super().__init__(lease.engine.reactor)
        self._lease, self._to = lease, to
        self._is_abandoned = self._has_value = False

    def result_unawaited(self) -> Transferred:
        if self._reactor.needs_this_thread():
            raise RuntimeError("a finalizer may release a lock, but not transfer it")
        raise self._lost()

    def _lost(self) -> LockLost:
        lease = self._lease
        return lease.lost_by(lease.facts.loss or (lease.ending() or PASSED_ON).reason)

    def _start(self) -> None:
        lease = self._lease
        # Another thread's release or transfer, or a loss, may have come first.
        if lease.ending() is PASSED_ON and lease.key in lease.keeper.leases:
            pass_on(lease, self._to, self._finish)
        else:
            self._error = self._lost()
            self._wake()

    def _finish(self, transfer: asyncio.Task[Transferred | KunciError]) -> None:
        result = transfer.exception() or transfer.result()
        if isinstance(result, Transferred):
            self._value, self._has_value = result, True
            self._undo_if_abandoned()
        else:
            self._error = result
        self._wake()

    def _abandon(self) -> None:
        if not self._is_abandoned:
            self._is_abandoned = True
            give_back(self._lease)
            self._undo_if_abandoned()

    def _undo_if_abandoned(self) -> None:
        if self._is_abandoned and self._has_value:
            discard_transferred(self._lease, self._value)


class CloseJob(Job[None]):
    """The closing of a client. If it is abandoned, it goes on in the background."""

    def __init__(self, engine: Engine) -> None:
        super().__init__(engine.reactor)
        self._engine = engine

    def result(self) -> None:
        # The thread has nothing left to wait for, so this doesn't hold up an event loop.
        if self._reactor.is_stopped:
            self._reactor.join()

    def result_unawaited(self) -> None:
        pass

    def _start(self) -> None:
        self._engine.close(self._wake)

    def _abandon(self) -> None:
        self._engine.close()


def _raise_if_set(stop: threading.Event | None, certainty: Certainty) -> None:
    if stop is not None and stop.is_set():
        raise Cancelled("the request's stop event is set", certainty=certainty, retry=Retry.ANYTIME)
