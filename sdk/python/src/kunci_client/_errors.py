"""The library's errors. Each says whether the request took effect, and whether to try again."""

from enum import StrEnum
from typing import ClassVar

from ._state import EXPLANATIONS, OWN_LOSSES, Loss


class Certainty(StrEnum):
    """Whether a failed request took effect."""

    NOT_APPLIED = "not_applied"
    """It didn't take effect, and it won't."""
    UNKNOWN = "unknown"
    """It may have taken effect. The client cancels such an acquire, or else its lease expires."""


class Retry(StrEnum):
    """Whether to try again. The client's own retries are already used up."""

    NEVER = "never"
    """The same request would fail again."""
    ANYTIME = "anytime"
    """Another try may succeed at any time."""
    AFTER = "after"
    """Another try may succeed after `KunciError.retry_after`."""


class KunciError(Exception):
    """The base of this library's errors. They can be pickled, and never contain a secret."""

    kind: ClassVar[str] = "error"
    """The kind of error, such as `timed_out`. All kunci libraries use the same names."""

    def __init__(
        self,
        message: str,
        *,
        code: str | None = None,
        certainty: Certainty = Certainty.NOT_APPLIED,
        retry: Retry | float = Retry.NEVER,
    ) -> None:
        super().__init__(message)
        self.code: str | None = code
        """The server's error code, such as `forbidden`, or `None` if no server sent one."""
        self.certainty: Certainty = certainty
        """Whether the request may have taken effect despite the error."""
        self.retry: Retry = retry if isinstance(retry, Retry) else Retry.AFTER
        """Whether to try again."""
        self.retry_after: float = 0.0 if isinstance(retry, Retry) else retry
        """The seconds to wait before another try; 0 unless `retry` is `Retry.AFTER`."""

    def __reduce__(self) -> tuple[object, ...]:
        # The default would call `__init__` with the message alone.
        return _restore, (type(self), self.args), self.__dict__


def _restore(cls: type[KunciError], args: tuple[object, ...]) -> KunciError:
    return cls.__new__(cls, *args)


class Invalid(KunciError, ValueError):
    """A name, a time, an address or a file can't be used, or breaks the cluster's policy."""

    kind = "invalid"


class TimedOut(KunciError):
    """The wait was over before the resource was free. No grant follows."""

    kind = "timed_out"


class Cancelled(KunciError):
    """The request was cancelled: by its `stop` event, or at the server."""

    kind = "cancelled"


class Unreachable(KunciError):
    """No server could be reached: as many tries as there are connections failed in a row."""

    kind = "unreachable"


class Unavailable(KunciError):
    """Servers were reached, but stayed unavailable until the `retry_timeout` ended.

    Without a `code`, it may also mean that the library's thread died during the call, or that the
    process can't have the threads, descriptors or memory that reporting a loss takes.
    """

    kind = "unavailable"


def thread_died(why: str, certainty: Certainty) -> Unavailable:
    message = f"the library's thread has ended, because {why}: call again, which starts a new one"
    return Unavailable(message, certainty=certainty, retry=Retry.ANYTIME)


# What Python raises when a process can't have another thread, descriptor or piece of memory.
SHORTAGES = (RuntimeError, OSError, MemoryError)


def exhausted(shortage: BaseException) -> Unavailable:
    return Unavailable(
        f"this process can't get what it needs to report the loss of a lock ({shortage!r}): "
        "raise its limit on threads, descriptors or memory",
        retry=1.0,
    )


class Refused(KunciError):
    """A server refused for a reason that has no class of its own. `code` names the reason.

    The code `best_effort` is the client's own: see that option in `ClientOptions`.
    """

    kind = "refused"


class Busy(Refused):
    """A job didn't run here, and isn't done.

    `code` is `closed` if an operator or a restore has closed its name, `timed_out` if a standby's
    wait is over, or `attempts_used`. With `fail_if_busy` it may also be `held`, `waiters_ahead` or
    `lock_delay`. The last one includes the pause after a failed run.
    """


class AttemptsUsed(Busy):
    """All attempts of a job have failed in this period. `kunci open` gives it new ones.

    A task queue shouldn't retry this: the retry would wait for the next period, and take its run.
    """


class OtherSchedule(Refused):
    """A job didn't run, because it has just succeeded by another schedule than this call's.

    Two jobs share a name, or the schedule is being changed. This isn't `Busy`: don't retry it.
    """


class Unrecorded(KunciError):
    """A job has succeeded, but no server has confirmed that it is done. So it may run again."""

    kind = "unrecorded"


def unrecorded(resource: str, why: object, code: str | None = None) -> Unrecorded:
    message = f"the job {resource!r} has succeeded, but that wasn't recorded, so it may run again"
    return Unrecorded(f"{message}: {why}", code=code, certainty=Certainty.UNKNOWN)


class Closed(KunciError):
    """The client is closed."""

    kind = "closed"

    def __init__(self, certainty: Certainty = Certainty.NOT_APPLIED) -> None:
        super().__init__("the client is closed: make a new one", certainty=certainty)


class LeaseEnded(KunciError):
    """The lock was granted, and its lease ended before the caller got it."""

    kind = "lease_ended"

    def __init__(self, reason: Loss) -> None:
        message = f"the lease ended before it could be handed out: {EXPLANATIONS[reason]}"
        super().__init__(message, code="lease_ended", retry=Retry.ANYTIME)
        self.reason: Loss = reason
        """How the lease ended."""


class LockInDoubt(KunciError):
    """No new work may start under a lock. This is the base of `LockUncertain` and `LockLost`."""

    resource: str
    token: int
    """The fencing token of the lock."""


class LockUncertain(LockInDoubt):
    """The lock is still held, but renewals are failing."""

    kind = "uncertain"

    def __init__(self, resource: str, token: int, remaining: float) -> None:
        message = f"renewals of {resource!r} don't get through; it lasts another {remaining:.3f} s"
        super().__init__(message, retry=Retry.ANYTIME)
        self.resource, self.token = resource, token
        self.remaining: float = remaining
        """The seconds for which the lock is still certainly held."""


class LockLost(LockInDoubt):
    """The lock isn't held any more. Another client may hold the resource."""

    kind = "lost"

    def __init__(
        self, resource: str, token: int, reason: Loss, certainty: Certainty | None = None
    ) -> None:
        if certainty is None:
            certainty = Certainty.UNKNOWN if reason in OWN_LOSSES else Certainty.NOT_APPLIED
        message = f"the lock on {resource!r} is lost: {EXPLANATIONS[reason]}"
        super().__init__(message, certainty=certainty)
        self.resource, self.token = resource, token
        self.reason: Loss = reason
        """Why the lock was lost."""
