"""Checks the arguments of `run_once` that say when a job runs, and for how long it stands by."""

import os
from datetime import tzinfo

from ._calendar import Crontab, default_zone, expression_of, zone_name
from ._clock import MS
from ._errors import Invalid
from ._options import Duration, Schedule, Wait, nanoseconds, switch

_ATTEMPTS_MAX = 1_000
_ADVICE = "write the time between two runs, such as every=timedelta(days=1)"


def schedule_of(
    *,
    cron: str | Crontab | None,
    tz: str | tzinfo | None,
    every: Duration | None,
    at_least: Duration | None,
    attempts: int | None,
    retry_after: Duration | None,
    again: bool,
) -> Schedule:
    kinds = {"cron": cron, "every": every, "at_least": at_least}
    given = [name for name, value in kinds.items() if value is not None]
    if len(given) > 1:
        raise Invalid(f"found both {given[0]} and {given[1]}: leave out {given[1]}")
    if not given:
        advice = 'write the calendar of its scheduler, such as cron="0 5 * * *"'
        raise Invalid(f"found none of cron, every and at_least, so each call would run: {advice}")
    if tz is not None and cron is None:
        raise Invalid(f"tz is the zone of cron, and {given[0]} has none: leave out tz")
    pause_ms = None if retry_after is None else nanoseconds("retry_after", retry_after) // MS
    return Schedule(
        cron=None if cron is None else expression_of(cron),
        tz=None if tz is None else zone_name(tz),
        every_ms=None if every is None else _milliseconds("every", every),
        at_least_ms=None if at_least is None else _milliseconds("at_least", at_least),
        attempts=_check_attempts(attempts),
        retry_after_ms=pause_ms,
        is_again=switch("again", again),
    )


def as_started_now(schedule: Schedule, cron: str | Crontab | None) -> Schedule:
    """Adds the process's zone or terminal. A framework may set those after the job is defined."""
    if cron is not None:
        return schedule._replace(tz=schedule.tz or default_zone(cron))
    return schedule._replace(
        has_terminal=bool(schedule.every_ms) and any(map(os.isatty, (0, 1, 2)))
    )


def standby_wait(wait: Duration | None, *, fail_if_busy: bool) -> Wait | Duration | None:
    if switch("fail_if_busy", fail_if_busy) and wait is not None:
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
