"""The part of a held lock that threads and asyncio share: everything that doesn't wait."""

import asyncio
import inspect
import sys
from collections.abc import Callable
from datetime import datetime
from functools import partial
from types import AsyncGeneratorType, GeneratorType, TracebackType
from typing import NoReturn, TypeAlias

from ._clock import SECOND
from ._engine.give_up import let_expire
from ._engine.job import Job, ReleaseJob
from ._engine.lease import GIVEN_BACK, PASSED_ON, End, Lease
from ._errors import Certainty, KunciError, LockLost, LockUncertain, Unrecorded, unrecorded
from ._futures import is_future, outcomes_of
from ._log import alert, alert_once, warn
from ._options import Closing, Duration, nanoseconds
from ._state import Loss, State
from ._work import Work


class Holding:
    """The names and the state of a lock, and the decision whether its work has ended."""

    # What the release at the end of a block says.
    _block_closing: Closing = 0
    # The `close_for` of the program's first call of `release`.
    _own_closing: int | None = None
    _outlasts_block = _is_left_to_expire = _has_failed_check = False
    # The unfinished future that a decorated function has returned.
    _work: Work | None = None

    def __init__(self, lease: Lease) -> None:
        self._lease = lease

    @property
    def resource(self) -> str:
        """The locked resource. For a lock on several resources, the first."""
        return self._lease.resource

    @property
    def resources(self) -> tuple[str, ...]:
        """All locked resources, in the order of their names."""
        return self._lease.resources

    @property
    def token(self) -> int:
        """The fencing token, 1 to 2**53 - 1. Send it with each write.

        The protected resource refuses a token smaller than one it has seen. The token of an
        exclusive lock is larger than that of every earlier holder. Shared holders or holders of
        permits that overlap without a gap all get the same token (the epoch).
        """
        return self._lease.token

    @property
    def grant_token(self) -> int:
        """The token of this lease, which operators see. For an exclusive lock it equals `token`."""
        return self._lease.grant_token

    @property
    def lease_id(self) -> str:
        """The lease id. It is enough to renew and release the lock, so keep it secret."""
        return self._lease.lease_id

    @property
    def owner(self) -> str:
        """The owner, as other clients see it. An adopted lock names the owner of its client."""
        return self._lease.owner

    @property
    def scheduled_at(self) -> datetime | None:
        """The time that the run of a job with `cron` stands for, or else `None`.

        It has the offset of the calendar's zone. Every attempt gets the same time, so it serves as
        an idempotency key, and as the date of a report.
        """
        return self._lease.scheduled_at

    @property
    def queue_length(self) -> int:
        """The length of the lock's longest queue at the last renewal, or 0 before the first."""
        return self._lease.queue_length

    @property
    def state(self) -> State:
        """The current state, computed from the clock."""
        return self._lease.look()[0]

    @property
    def loss(self) -> Loss | None:
        """Why the state is `lost`, or else `None`. After a release it is `Loss.RELEASED`."""
        end = self._lease.ending()
        return end.reason if end else None

    @property
    def remaining(self) -> float:
        """The seconds for which the lock is certainly held without a renewal; 0 once it is lost.

        It counts from before the last answered request was sent, minus a margin of 1 % of the TTL
        and 20 ms.
        """
        return self._lease.look()[1] / SECOND

    @property
    def is_final(self) -> bool:
        """Whether the lock ends at its deadline, because the policy's maximum hold time is near.

        A final lock is still renewed, and doesn't become uncertain. If an operator raises the limit
        in time, this becomes false again.
        """
        return self._lease.facts.is_final

    def check(self) -> None:
        """Returns if new work may start. Call it before each step. It asks no server.

        The process may still be paused, and lose the lock, right after the check. Only the fencing
        token stops every write of a former holder.

        Raises:
            LockUncertain: Renewals are failing.
            LockLost: The lock is lost or released.
        """
        state, remaining = self._lease.look()
        self._has_failed_check = state is not State.HELD
        if state is State.LOST:
            raise self._lease.lost_by(self.loss or Loss.RELEASED)
        if state is State.UNCERTAIN:
            raise LockUncertain(self.resource, self.token, remaining / SECOND)

    def __repr__(self) -> str:
        names = ", ".join(map(repr, self.resources))
        return f"<{type(self).__name__} {names} token={self.token} {self.state}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "a held lock can't be copied or pickled: pass on its fencing token, or transfer it"
        )

    def __del__(self) -> None:
        # An interrupt may have come before `__init__` ran.
        if not hasattr(self, "_lease") or self._lease.is_given_back:
            return
        end = self._lease.ending()
        if end and end.is_by_holder:
            # An interrupt came before the engine was told.
            ReleaseJob(self._lease, 0).abandon()
        elif end is None and not sys.is_finalizing():
            if self._work:
                self._let_expire("the program has dropped its future, which can never end")
            else:
                message = "the lock on %r is held until the process ends, as nothing can release it"
                warn(message, self.resource)

    def _let_expire(self, why: str) -> None:
        """Ends the lock without a release, because its work may go on. Safe in a finalizer."""
        lease, self._is_left_to_expire = self._lease, True
        if lease.ending() is None:
            lease.end(End(Loss.DEADLINE))
            alert("the lock on %r isn't released, and will expire, because %s", self.resource, why)
            lease.engine.reactor.post(partial(let_expire, lease))

    def _keep_for(self, result: object, *, is_plain: bool = False) -> None:
        """Has the lock outlast its block if its function's result is an unfinished future."""
        if is_future(result):
            outcomes = outcomes_of(result)
            # A failure counts whether it comes just before the function's end or just after.
            has_failed = (outcome := outcomes[result]) and outcome[1] is not None
            if has_failed or None in outcomes.values():
                # A further call of a plain function would block the event loop that its task needs.
                blocks = is_plain and any(isinstance(each, asyncio.Future) for each in outcomes)
                self._work = Work(self, result, asyncio._get_running_loop() if blocks else None)
        elif type(result) in (GeneratorType, AsyncGeneratorType):
            message = "the lock on %r doesn't cover the generator that its function has returned"
            alert_once(message, self.resource)

    def _leave_block(self, error: BaseException | None, traceback: TracebackType | None) -> bool:
        """Returns whether the work has ended with its block. If not, it sees to the lock's end."""
        flags = traceback.tb_frame.f_code.co_flags if traceback else 0
        if isinstance(error, GeneratorExit) and flags & inspect.CO_COROUTINE:
            self._let_expire("its coroutine was closed, which doesn't stop what that awaited")
        # A loss that the judgement of the futures causes isn't the block's error.
        loss = self._lease.loss()
        self._outlasts_block = self._is_left_to_expire or self._work is not None
        if self._work:
            self._work.begin()
        if self._outlasts_block and error is None and loss:
            raise self._lease.lost_by(loss, Certainty.UNKNOWN)
        return not self._outlasts_block

    def _refuse_if_lost(self) -> None:
        """Keeps a block from being entered without its lock."""
        if self._lease.ending():
            try:
                self.check()
            finally:
                self._begin_release().abandon()

    def _end(self, end: End) -> None:
        # A deadline that has passed unnoticed is a loss, and not the holder's own end.
        self._lease.ending()
        self._lease.end(end)
        if self._lease.report:
            self._lease.report(self._lease)

    def _note_own_release(self, close_for: Duration) -> int:
        """Checks and returns the time of a release that the program asks for."""
        closing = nanoseconds("close_for", close_for) if close_for else 0
        if self._own_closing is None:
            self._own_closing = closing
        return closing

    def _begin_release(self, closing: Closing = 0) -> Job[None]:
        """Ends the lease for its holder, and returns the job that tells the server."""
        self._end(GIVEN_BACK)
        return ReleaseJob(self._lease, closing)

    def _fail_block(self, failure: KunciError, own_error: BaseException | None) -> None:
        """Raises the failure of a block's release, if it is to be the block's error."""
        if not isinstance(failure, LockLost):
            if isinstance(failure, Unrecorded):
                raise failure
            if self._block_closing == "done":
                raise unrecorded(self.resource, failure) from None
            # Any other failure was logged, and doesn't undo the work.
        elif own_error is None and self._lease.ending() is not PASSED_ON:
            failure.certainty = Certainty.UNKNOWN
            raise failure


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
