"""Reads the refusal of a job's start, on the caller's thread. Only a done job is skipped."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta

from .._errors import AttemptsUsed, Busy, Invalid, Refused, Retry, TimedOut
from .._log import logger
from .refusals import NOT_GRANTED


@contextmanager
def unless_done(resource: str) -> Iterator[None]:
    """Logs and suppresses the refusal `done`, and raises `Busy` if the job can't run now."""
    try:
        yield
    except TimedOut as error:
        message = f"the job {resource!r} wasn't done when the wait for it was over (timed_out)"
        advice = "see with `kunci jobs` whether its run hangs"
        raise Busy(
            f"{message}: {advice}", code="timed_out", certainty=error.certainty, retry=error.retry
        ) from None
    except Invalid as error:
        if error.code != "invalid" or str(error).startswith(("invalid: cron: ", "invalid: tz: ")):
            raise
        # The client has checked all that a node would check, except for the calendar.
        advice = "a node that is too old for this job says this, so upgrade the nodes first"
        raise Invalid(f"{error}; {advice}", code=error.code) from None
    except Refused as error:
        if error.code == "done":
            logger.info("the job %r is done, and is skipped%s", resource, _until(error))
            return
        if error.code not in NOT_GRANTED:
            raise
        busy = AttemptsUsed if error.code == "attempts_used" else Busy
        message = f"the job {resource!r} isn't done, and can't run now ({error})"
        retry = error.retry_after if error.retry is Retry.AFTER else error.retry
        raise busy(message, code=error.code, retry=retry) from None


def _until(done: Refused) -> str:
    if done.retry is Retry.AFTER:
        with suppress(OverflowError):
            at = datetime.now(UTC) + timedelta(seconds=done.retry_after)
            return f" until about {at:%Y-%m-%d %H:%M:%S} UTC, in {done.retry_after:.0f} s"
    return ""
