"""The tries of one request: once over each link, with redirects, and with late answers."""

import asyncio
import math
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Self

from .. import _wire as wire
from .call import Call, Fate, NoAnswer
from .link import Link
from .links import Links
from .reactor import resolve
from .refusals import BEST_EFFORT, NO_LEADER, PAUSE, Passing, is_wrong_cell, passing

# The members notice the end of the leader's process too, and elect another in about this time.
_SUCCESSOR_AFTER = 0.05
_REDIRECTS_MAX = 3


@dataclass(slots=True)
class Decision:
    """An answer that decides, and the time before its request was sent."""

    outcome: wire.Outcome
    sent_at: int


class Tries:
    """A context manager. At its end, calls that weren't sent yet are dropped."""

    def __init__(self, links: Links, request: wire.Request, ends_at: float = math.inf) -> None:
        self._links, self._request = links, request
        # No call with a time limit is waited for beyond this time of the loop.
        self._ends_at = ends_at
        self._tried: list[Link] = []
        # The calls that may still be answered.
        self.open_calls: set[Call] = set()
        self._awaited: Call | None = None
        # The call that `take_over` has got, until `next` goes on from its result.
        self._taken_over: Call | None = None
        self._result: wire.Outcome | NoAnswer | None = None
        self._late: deque[Decision] = deque()
        # A late refusal counts only if the next try has no answer: the lock may be free by now.
        self._late_refusal: Decision | None = None
        self._news: asyncio.Future[None] | None = None
        self._new_leader = links.new_leader
        # A call was left without an answer for a new leader, and may have been applied.
        self.was_resent = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        while self.open_calls:
            call = self.open_calls.pop()
            call.link.withdraw(call)

    def take_over(self, call: Call, result: wire.Outcome | NoAnswer) -> None:
        """Makes a call that was sent without this object its first try."""
        call.listener = self._hear
        self._taken_over = self._awaited = call
        self.open_calls.add(call)
        self._hear(call, result)

    def begin_round(self) -> None:
        """Lets each link be tried once more."""
        self._tried.clear()

    async def pause(self, seconds: float) -> None:
        """Sleeps until the time is over, or a new leader was announced since the last call."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._new_leader.wait()
        self._new_leader = self._links.new_leader

    async def next(self, within: float | None) -> Decision | Passing | NoAnswer | None:
        """Tries the best link that this round hasn't tried. Returns `None` if there is none."""
        if self._late:
            return self._late.popleft()
        link = self._taken_over.link if self._taken_over else self._links.pick(self._tried)
        result = await self._follow(link, within) if link else None
        refusal, self._late_refusal = self._late_refusal, None
        if isinstance(result, Decision):
            return result
        if self._late:
            return self._late.popleft()
        return result if isinstance(result, Passing) else refusal or result

    async def late(self) -> Decision | None:
        """Returns the next late decision; `None` when no more can come."""
        while self.open_calls and not self._late and not self._late_refusal:
            self._news = self._links.loop.create_future()
            await self._news
        if self._late:
            return self._late.popleft()
        refusal, self._late_refusal = self._late_refusal, None
        return refusal

    async def _follow(self, link: Link, within: float | None) -> Decision | Passing | NoAnswer:
        view = self._links.view
        for redirects in range(_REDIRECTS_MAX + 1):
            self._tried.append(link)
            self._new_leader = self._links.new_leader
            if call := self._taken_over:
                self._taken_over, result = None, self._result
            else:
                call = Call(self._request, link, next(link.tags), self._links.clock(), self._hear)
                result = await self._send(call, within)
            if result is None:
                return self._late.popleft()
            if isinstance(result, NoAnswer):
                if result.is_overtaken:
                    self.was_resent |= result.fate is Fate.LATE
                    self.begin_round()
                    if redirects < _REDIRECTS_MAX and (leader := self._links.pick(self._tried)):
                        link = leader
                        continue
                elif result.fate is Fate.LATE:
                    view.was_late(link.node)
                else:
                    view.leads_no_more(link.node)
                if redirects and result.fate is Fate.NOT_SENT:
                    return _no_leader(f"redirected, and {result.why}", _SUCCESSOR_AFTER)
                return replace(result, why=view.given.explained(result.why))
            if not isinstance(result, wire.Moved):
                return self._judge(call, result)
            named = self._links.note_leader(link, result.leader)
            if (leader := self._links.follow(named, self._tried)) is None:
                return _no_leader(f"redirected in a circle to {named}")
            link = leader
        return _no_leader(f"redirected {_REDIRECTS_MAX} times without finding the leader")

    async def _send(self, call: Call, within: float | None) -> wire.Outcome | NoAnswer | None:
        """Returns the call's result, or `None` if an earlier call's decision comes first."""
        loop = self._links.loop
        self._awaited, self._result = call, None
        self.open_calls.add(call)
        timer = None
        if within is not None:
            within = min(within, max(self._ends_at - loop.time(), 0))
            timer = loop.call_later(within, self._time_out, call, within)
        try:
            call.link.send(call)
            while self._awaited and not self._late:
                self._news = loop.create_future()
                await self._news
            return self._result
        finally:
            self._awaited = None
            if timer is not None:
                timer.cancel()

    def _time_out(self, call: Call, within: float) -> None:
        if call is self._awaited:
            call.link.time_out(call, within)

    def _hear(self, call: Call, result: wire.Outcome | NoAnswer) -> None:
        if not (isinstance(result, NoAnswer) and result.fate is Fate.LATE):
            self.open_calls.discard(call)
        if call is self._awaited:
            self._awaited, self._result = None, result
        elif isinstance(result, wire.Moved):
            self._links.note_leader(call.link, result.leader)
        elif not isinstance(result, NoAnswer):
            match self._judge(call, result):
                case Decision(outcome=wire.Refusal()) as refusal:
                    self._late_refusal = refusal
                case Decision() as decision:
                    self._late.append(decision)
        if self._news is not None:
            resolve(self._news)

    def _judge(self, call: Call, outcome: wire.Outcome) -> Decision | Passing:
        """Returns whether an answer decides, and notes what it says about the leader."""
        if outcome is BEST_EFFORT:
            return Decision(outcome, call.sent_at)
        if transient := passing(outcome):
            if transient.refusal.code in NO_LEADER:
                self._links.view.leads_no_more(call.link.node)
            return transient
        if is_wrong_cell(outcome):
            # A node without a leader answers this too, from a table that may be old.
            self._links.view.leads_no_more(call.link.node)
        else:
            self._links.note_leader(call.link, call.link.node)
        return Decision(outcome, call.sent_at)


def _no_leader(detail: str, pause: float = PAUSE) -> Passing:
    return Passing(wire.Refusal("no_leader", detail), pause)
