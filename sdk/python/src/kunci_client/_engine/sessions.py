"""Finds the session for an acquire, and begins one if there is none."""

import asyncio
import copy
from contextlib import suppress

from .. import _wire as wire
from .._clock import MS
from .._errors import Certainty, KunciError, Unavailable
from .._names import new_secret
from .._options import Settings, Wait
from .._timing import Timing
from .base import BaseEngine
from .decide import PAUSE_MAX, Retries, decide
from .keeper import Keeper, term_of
from .refusals import BEST_EFFORT, PAUSE, best_effort, ending, error_of, unreachable
from .session import Session


class Sessions:
    def __init__(self, engine: BaseEngine, keeper: Keeper, settings: Settings) -> None:
        self._engine, self._keeper, self._guard = engine, keeper, settings.guard
        self._beginning: dict[Timing, asyncio.Task[KunciError | None]] = {}

    async def find(self, timing: Timing) -> Session:
        """Returns the session for this timing."""
        now = self._keeper.links.loop.time
        give_up_at = now() + self._engine.retry_timeout
        error: KunciError | None = None
        while not (session := self._keeper.session_for(timing)):
            with suppress(TimeoutError):
                async with asyncio.timeout_at(give_up_at if error else None):
                    error = await asyncio.shield(self._shared_begin(timing))
            # An acquire that joined a failing begin late has the rest of its own retry timeout.
            if error and not (isinstance(error, Unavailable) and now() + PAUSE_MAX < give_up_at):
                raise copy.copy(error)
        return session

    def _shared_begin(self, timing: Timing) -> asyncio.Task[KunciError | None]:
        if timing not in self._beginning:
            self._beginning[timing] = self._engine.start_request(self._try_begin(timing))
        return self._beginning[timing]

    async def _try_begin(self, timing: Timing) -> KunciError | None:
        try:
            await self._begin(timing)
        except KunciError as error:
            # Whatever became of the begin, no lock was asked for.
            error.certainty = Certainty.NOT_APPLIED
            return error
        finally:
            del self._beginning[timing]
        return None

    async def _begin(self, timing: Timing) -> None:
        engine, links = self._engine, self._keeper.links
        await links.first_lookup()
        give_up_at = links.loop.time() + engine.retry_timeout
        while True:
            secret = new_secret()
            request = wire.begin(secret, timing.ttl // MS, owner=engine.owner, guard=self._guard)
            decision = await decide(links, request, Wait.TRY, Retries(engine.retry_timeout))
            match outcome := decision.outcome:
                case wire.Kept():
                    term = term_of(outcome, decision.sent_at)
                    if engine.clock() < timing.deadline(term.sent_at, term.remaining):
                        self._keeper.keep_session(wire.Proof(outcome.session, secret), timing, term)
                        return
                case _ if outcome is BEST_EFFORT:
                    raise best_effort(Certainty.NOT_APPLIED)
                case _ if not ending(outcome):
                    raise error_of(outcome)
            # The session was over before its answer came.
            if links.loop.time() >= give_up_at:
                raise unreachable("no session was begun within its ttl")
            await asyncio.sleep(PAUSE)
