"""Checks the arguments of `run_once` that say when a job runs, and for how long it stands by."""

from ._clock import MS
from ._errors import Invalid
from ._options import Duration, Schedule, Wait, nanoseconds

_ATTEMPTS_MAX = 1_000
_ADVICE = "write the time between two runs, such as every=timedelta(days=1)"


def schedule_of(
    every: Duration | None, attempts: int | None, at_least: Duration | None
) -> Schedule:
    if every is not None and at_least is not None:
        raise Invalid("found both every and at_least: leave out at_least")
    if every is not None:
        return Schedule(every_ms=_milliseconds("every", every), attempts=_check_attempts(attempts))
    if attempts is not None:
        raise Invalid(f"attempts are counted in each period, and every is missing: {_ADVICE}")
    if at_least is None:
        raise Invalid(f"found neither every nor at_least, so each call would run: {_ADVICE}")
    return Schedule(at_least_ms=_milliseconds("at_least", at_least))


def standby_wait(wait: Duration | None, *, fail_if_busy: bool) -> Wait | Duration | None:
    if not isinstance(fail_if_busy, bool):
        raise Invalid(f"fail_if_busy is {fail_if_busy!r}: expected True or False")
    if fail_if_busy and wait is not None:
        raise Invalid("found both wait and fail_if_busy, which doesn't wait: use one of them")
    if wait is not None and not wait:
        raise Invalid(f"wait is {wait!r}: write fail_if_busy=True not to stand by")
    return Wait.TRY if fail_if_busy else wait


def _milliseconds(name: str, duration: Duration) -> int:
    if not (ms := nanoseconds(name, duration) // MS):
        raise Invalid(f"{name} is {duration!r}, so each call would run: {_ADVICE}")
    return ms


def _check_attempts(attempts: int | None) -> int | None:
    if attempts is None or (type(attempts) is int and 1 <= attempts <= _ATTEMPTS_MAX):
        return attempts
    raise Invalid(f"attempts is {attempts!r}: expected a whole number, from 1 to {_ATTEMPTS_MAX}")
