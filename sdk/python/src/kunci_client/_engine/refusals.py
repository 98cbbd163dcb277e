"""Classifies a server's error: whether it is temporary, whether the lease ended, and its class."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TypeGuard

from .. import _wire as wire
from .._errors import (
    Cancelled,
    Certainty,
    Invalid,
    KunciError,
    LeaseEnded,
    OtherSchedule,
    Refused,
    Retry,
    TimedOut,
    Unreachable,
)
from .._state import Loss

# The pause between two tries when the server names no shorter one.
PAUSE = 0.2

# What a connection answers by itself, in place of sending an acquire to a cluster without a quorum.
BEST_EFFORT = wire.Refusal("best_effort", "")

NO_LEADER = {"no_leader", "no_quorum"}
_PASSING = NO_LEADER | {"overloaded", "storage_low", "peer_unreachable", "not_enabled"}
# A try-once finds that its resource isn't free.
_TAKEN = {"held", "lock_delay", "closed", "waiters_ahead"}
# The answers to a try-once, or to the start of a job, that say why there is no grant.
NOT_GRANTED = _TAKEN | {"done", "attempts_used"}
_DECIDING = NOT_GRANTED | {
    "invalid",
    "out_of_policy",
    "tls_required",
    "unauthenticated",
    "forbidden",
    "other_mode",
    "other_schedule",
    "timed_out",
    "cancelled",
    "lease_ended",
    "not_holder",
    "request_id_reused",
    "over_limit",
    "rate_limited",
}
# The reasons for which a session is over, and what each means for its locks.
_SESSION_ENDS = {
    "session_expired": Loss.EXPIRED,
    "session_exited": Loss.EXPIRED,
    "session_forced": Loss.FORCED,
    "session_released": Loss.RELEASED,
}


@dataclass(slots=True)
class Passing:
    """A refusal after which the same request may succeed, and the pause before that."""

    refusal: wire.Refusal
    pause: float = PAUSE


def passing(outcome: wire.Outcome) -> Passing | None:
    """Returns `None` for an answer that decides."""
    if not isinstance(outcome, wire.Refusal) or outcome.code in _DECIDING:
        return None
    # Any other request that may have been applied is repeated to find out.
    if outcome.code not in _PASSING and not outcome.may_be_applied:
        return None
    pause = PAUSE if outcome.retry_ms is None else min(outcome.retry_ms / 1_000, PAUSE)
    return Passing(outcome, pause)


class NotHere(Exception):
    """The resource belongs to another cell, or is moving. No caller gets this error."""

    def __init__(self, refusal: wire.Refusal) -> None:
        self.refusal = refusal


def is_wrong_cell(outcome: wire.Outcome) -> bool:
    return isinstance(outcome, wire.Refusal) and outcome.cell is not None


def is_moving(outcome: wire.Outcome) -> TypeGuard[wire.Refusal]:
    return (
        isinstance(outcome, wire.Refusal)
        and outcome.code == "not_ready"
        and outcome.reason == "moving"
    )


def is_not_here(outcome: wire.Outcome) -> TypeGuard[wire.Refusal]:
    return is_wrong_cell(outcome) or is_moving(outcome)


def raise_if_not_here(outcome: wire.Outcome) -> None:
    if is_not_here(outcome):
        raise NotHere(outcome)


def ending(outcome: wire.Outcome) -> Loss | None:
    """Returns how a lease ended, if the answer says that it has."""
    match outcome:
        case wire.Ended(reason=reason) | wire.Refusal(code="lease_ended", reason=reason):
            if reason in wire.LEASE_ENDS:
                return Loss(reason)
            return _SESSION_ENDS.get(reason or "", Loss.UNKNOWN)
        case wire.Refusal(code="not_holder"):
            return Loss.UNKNOWN
    return None


def session_ending(outcome: wire.Outcome) -> Loss | None:
    """Returns how a session ended, if the answer to an acquire in it says that it has."""
    reason = (outcome.reason or "") if isinstance(outcome, wire.Refusal) else ""
    is_about_session = reason.startswith("session_") or reason in (
        "unknown_session",
        "wrong_secret",
    )
    return ending(outcome) if is_about_session else None


def describe(refusal: wire.Refusal) -> str:
    if refusal.code == "tls_required":
        return "the node speaks TLS: name its cluster's authority with the option `ca`"
    return f"{refusal.code}: {refusal.detail}" if refusal.detail else refusal.code


def error_of(outcome: wire.Outcome) -> KunciError:
    """Returns the error for a decision that isn't the one that was asked for."""
    if not isinstance(outcome, wire.Refusal):
        return astray()
    if loss := ending(outcome):
        return LeaseEnded(loss)
    code, message = outcome.code, describe(outcome)
    match code:
        case "timed_out":
            return timed_out(code)
        case "cancelled":
            return Cancelled("the server cancelled the request", code=code, retry=Retry.ANYTIME)
        case "invalid" | "out_of_policy":
            return Invalid(message, code=code)
        case "other_schedule":
            return OtherSchedule(message, code=code)
        case _ if code in NOT_GRANTED:
            after = Retry.ANYTIME if outcome.delay_ms is None else outcome.delay_ms / 1_000
            return Refused(message, code=code, retry=after)
    retry = Retry.NEVER if outcome.retry_ms is None else outcome.retry_ms / 1_000
    certainty = Certainty.UNKNOWN if outcome.may_be_applied else Certainty.NOT_APPLIED
    return Refused(message, code=code, certainty=certainty, retry=retry)


@contextmanager
def unless_taken() -> Iterator[None]:
    """Suppresses the refusal of a try-once whose resource isn't free. Any thread."""
    try:
        yield
    except Refused as error:
        if error.code not in _TAKEN:
            raise


def timed_out(code: str | None = None) -> TimedOut:
    message = "the wait was over before the resource was free: ask with a longer wait"
    return TimedOut(message, code=code, retry=Retry.ANYTIME)


def unreachable(why: str, certainty: Certainty = Certainty.NOT_APPLIED) -> Unreachable:
    return Unreachable(f"no server can be reached: {why}", certainty=certainty, retry=1.0)


def best_effort(certainty: Certainty) -> Refused:
    return Refused(
        "this cluster serves without a quorum, so a lock may get two holders when a node dies or "
        "the network splits; if the lock only saves work, or a fence protects the data, set "
        "best_effort=True",
        code=BEST_EFFORT.code,
        certainty=certainty,
    )


def astray() -> Refused:
    """Returns the error for an answer that doesn't fit its request."""
    return Refused(
        "the server's answer doesn't match the request: check that the versions are compatible",
        code="outcome_unknown",
        certainty=Certainty.UNKNOWN,
        retry=Retry.ANYTIME,
    )
