"""Repeats one request until a server has decided it, and builds the error if none does.

Repeating is safe, because each request names a request id or a lease, or only reads.
"""

import asyncio
import math
from collections.abc import Callable
from typing import TypeGuard

from .. import _wire as wire
from .._clock import SECOND
from .._errors import Certainty, KunciError, Unavailable
from .._options import Wait
from .call import Fate, NoAnswer
from .links import Links
from .refusals import PAUSE, Passing, describe, is_not_here, is_wrong_cell, timed_out, unreachable
from .tries import Decision, Tries

# How long a release, transfer, cancellation or status request is repeated, and an answer may take.
_BRIEF_RETRY_FOR = 5.0
_RETRY_ANSWER_WITHIN = 1.0
# How long the answer to an acquire may take after its wait. A server refuses a try-once that it
# couldn't propose within 2 s.
_ANSWER_WITHIN = 2.0
# How long all tries may take after the wait, however short the retry timeout is.
_DECIDED_WITHIN = 5.0
# A try that took this long may have waited in the queue.
_WAITED_LONG = 1.0
PAUSE_MAX = 1.0
# After so many answers `wrong_cell`, more than a cell has nodes, it is taken as true.
_WRONG_CELL_MAX = 20


class Retries:
    """The failed tries of one request."""

    def __init__(self, limit: float) -> None:
        self.limit = limit
        self.certainty = Certainty.NOT_APPLIED
        # A try was sent, and wasn't refused with `applied=no`.
        self.may_be_queued = False
        # A try has failed before the wait was over.
        self.had_outage = False
        self._refused_since: float | None = None
        self._last_refusal: Passing | None = None
        self._last_failure = "no answer came"

    def note(self, result: NoAnswer | Passing) -> None:
        if isinstance(result, NoAnswer):
            self._last_failure = result.why
            may_be_applied = result.fate is not Fate.NOT_SENT
        else:
            self._last_refusal = result
            may_be_applied = result.refusal.may_be_applied
        if may_be_applied:
            self.note_unknown()

    def note_unknown(self) -> None:
        self.certainty, self.may_be_queued = Certainty.UNKNOWN, True

    def waited_long(self) -> None:
        """Notes that the request may have been in the queue, so earlier refusals don't count."""
        self._refused_since, self.certainty = None, Certainty.UNKNOWN

    def pause_after(self, passing: Passing, now: float) -> float:
        """Returns how long to pause, or raises when the retry timeout is over."""
        if self._refused_since is None:
            self._refused_since = now
        refused_for = now - self._refused_since
        # The pause grows with the outage, so that a thousand clients don't disturb an election.
        pause = max(passing.pause, min(refused_for / 4, PAUSE_MAX))
        if refused_for + pause >= self.limit:
            raise self.over()
        return pause

    def unreachable(self) -> KunciError:
        return unreachable(self._last_failure, self.certainty)

    def over(self) -> KunciError:
        """Returns the error when the time is up."""
        if self._last_refusal is None:
            return self.unreachable()
        refusal, pause = self._last_refusal.refusal, self._last_refusal.pause
        message = f"no decision within {self.limit:g} s: {describe(refusal)}"
        return Unavailable(message, code=refusal.code, certainty=self.certainty, retry=pause)


async def decide(
    links: Links, request: wire.Request, wait: Wait | int, retries: Retries
) -> Decision:
    """Retries an acquire until it is decided, each link has failed, or the retry timeout ends."""
    now = links.loop.time
    waits_for, within = limits_of(wait)
    # One slow try may have been a wait in the queue, but all tries together have a limit.
    wait_ends_at = now() + waits_for
    give_up_at = wait_ends_at + retries.limit
    ends_at = now() + waits_for + max(retries.limit, _DECIDED_WITHIN)
    may_be_cut = True
    with Tries(links, request, ends_at) as tries:
        while True:
            tried_at = now()
            result = await tries.next(within)
            if tries.was_resent:
                retries.note_unknown()
            if isinstance(result, Decision):
                return result
            is_waiting = isinstance(result, NoAnswer) and result.is_node_up and wait is not Wait.TRY
            if is_waiting and (retries.had_outage or tries.was_resent):
                # The cluster's time stood still without a leader, so its wait ends later.
                error = timed_out()
                error.certainty = Certainty.UNKNOWN
                raise error
            retries.had_outage |= now() < wait_ends_at
            was_long = now() - tried_at >= _WAITED_LONG
            if result is None:
                if tried_at >= give_up_at:
                    raise retries.over()
                if not may_be_cut or retries.certainty is Certainty.NOT_APPLIED:
                    raise retries.unreachable()
                # All connections can break at one moment although the servers are there. So each
                # is made again before the servers count as unreachable.
                may_be_cut, pause = False, PAUSE
            elif isinstance(result, NoAnswer):
                retries.note(result)
                if was_long and result.fate is not Fate.NOT_SENT:
                    retries.waited_long()
                    may_be_cut = True
                pause = 0
            else:
                retries.note(result)
                if was_long:
                    retries.waited_long()
                may_be_cut, pause = True, retries.pause_after(result, now())
                if now() >= give_up_at:
                    raise retries.over()
            # A try at the last moment would only turn a certain refusal into an unknown outcome.
            if now() + pause + PAUSE >= ends_at:
                raise retries.over()
            if not isinstance(result, NoAnswer):
                tries.begin_round()
                await tries.pause(pause)


def limits_of(wait: Wait | int) -> tuple[float, float | None]:
    """Returns how long an acquire may be in the queue, and how long its answer may take."""
    if isinstance(wait, int):
        return wait / SECOND, wait / SECOND + _ANSWER_WITHIN
    # Without a limit, the connection itself notices when the server is gone.
    return (0.0, _ANSWER_WITHIN) if wait is Wait.TRY else (math.inf, None)


async def retry_briefly(
    links: Links,
    request: wire.Request,
    also_after: Callable[[wire.Outcome], TypeGuard[wire.Refusal]] | None = None,
) -> wire.Outcome:
    """Repeats a request every 200 ms until it is decided, for 5 s at most.

    The refusals that `also_after` selects decide nothing.
    """

    async def try_next() -> Decision | Passing | NoAnswer | None:
        result = await tries.next(_RETRY_ANSWER_WITHIN)
        if also_after and isinstance(result, Decision) and also_after(result.outcome):
            return Passing(result.outcome)
        return result

    give_up_at = links.loop.time() + _BRIEF_RETRY_FOR
    with Tries(links, request) as tries:
        # The first try and its redirects end before that time, so most requests need no timeout.
        if isinstance(result := await try_next(), Decision):
            return result.outcome
        retries = Retries(_BRIEF_RETRY_FOR)
        try:
            async with asyncio.timeout_at(give_up_at):
                while not isinstance(result, Decision):
                    if result is not None:
                        retries.note(result)
                    if not isinstance(result, NoAnswer):
                        tries.begin_round()
                        await tries.pause(PAUSE)
                    result = await try_next()
                return result.outcome
        except TimeoutError:
            if tries.open_calls or tries.was_resent:
                retries.certainty = Certainty.UNKNOWN
            raise retries.over() from None


async def retry_while(
    is_wanted: Callable[[], bool], links: Links, request: wire.Request
) -> wire.Outcome | NoAnswer | None:
    """Repeats a request until it is decided or no longer wanted, and returns the last result.

    A refusal that names a time for a retry decides nothing, and neither does a move.
    """
    last: wire.Outcome | NoAnswer | None = None
    with Tries(links, request) as tries:
        while True:
            match result := await tries.next(_RETRY_ANSWER_WITHIN):
                case Decision(outcome=outcome):
                    is_temporary = (
                        isinstance(outcome, wire.Refusal) and outcome.retry_ms is not None
                    )
                    if not is_temporary and not is_not_here(outcome):
                        return outcome
                    last = outcome
                case Passing():
                    last = result.refusal
                case NoAnswer():
                    last = result
            if not is_wanted():
                return last
            if not isinstance(result, NoAnswer):
                tries.begin_round()
                await tries.pause(PAUSE)


async def retry_slowly(
    links: Links, request: wire.Request, is_enough: Callable[[wire.Outcome], bool]
) -> wire.Outcome:
    """Tries a request once a second, until an answer is enough or the resource has left."""
    tried_at, wrong_cells = links.loop.time(), 0
    with Tries(links, request) as tries:
        while True:
            await tries.pause(tried_at + PAUSE_MAX - links.loop.time())
            tried_at = links.loop.time()
            tries.begin_round()
            result = await tries.next(_RETRY_ANSWER_WITHIN)
            if isinstance(result, Decision):
                wrong_cells += is_wrong_cell(result.outcome)
                if is_enough(result.outcome) or wrong_cells >= _WRONG_CELL_MAX:
                    return result.outcome
