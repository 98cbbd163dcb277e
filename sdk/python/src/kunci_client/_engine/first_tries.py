"""The first tries of renewals, which need no task as long as they succeed."""

from collections.abc import Callable
from functools import partial
from typing import TypeAlias

from .. import _wire as wire
from .._clock import MS
from .._renewer import Term
from .call import Call, NoAnswer
from .links import Links
from .tries import Tries

# The keys of renewals that were sent together and have got the same answer, with their term.
Renewals: TypeAlias = tuple[Term, list[int]]


class FirstTries:
    """The calls without a result, by the renewer's keys.

    After any result but `Renewed`, `go_on` gets the `Tries` that has taken the call over.
    """

    def __init__(
        self,
        links: Links,
        on_renewed: Callable[[list[Renewals]], None],
        go_on: Callable[[int, Tries], None],
    ) -> None:
        self._links, self._on_renewed, self._go_on = links, on_renewed, go_on
        self._calls: dict[int, Call] = {}
        self._renewed: list[Renewals] = []
        # The answer that the last of those have got.
        self._answer: wire.Renewed | None = None

    def send(self, requests: dict[int, wire.Request], within: float) -> None:
        """Sends requests over one link, with one reading of the clock and one timer."""
        link, sent_at, hear = self._links.best(), self._links.clock(), partial(self._hear)
        calls = {
            key: Call(request, link, tag, sent_at, hear, key)
            for (key, request), tag in zip(requests.items(), link.tags, strict=False)
        }
        self._calls |= calls
        # The timer has no reference to the calls, so that each is freed while it is in the cache.
        self._links.loop.call_later(within, self._time_out, list(calls), hear, within)
        link.send(*calls.values())

    def withdraw(self, key: int) -> None:
        if call := self._calls.pop(key, None):
            call.link.withdraw(call)

    def _hear(self, call: Call, result: wire.Outcome | NoAnswer) -> None:
        if self._calls.pop(call.key, None) is None:
            return
        # The keep of a session names no resource, and its answer always needs a closer look.
        if isinstance(result, wire.Renewed) and call.request.resource:
            if not self._renewed:
                self._links.note_leader(call.link, call.link.node)
                self._links.loop.call_soon(self._pass_on)
            elif result is self._answer and call.sent_at == self._renewed[-1][0].sent_at:
                self._renewed[-1][1].append(call.key)
                return
            self._answer = result
            term = Term(call.sent_at, result.ttl_ms * MS, result.is_final, result.queue)
            self._renewed.append((term, [call.key]))
        else:
            tries = Tries(self._links, call.request)
            tries.take_over(call, result)
            self._go_on(call.key, tries)

    def _pass_on(self) -> None:
        renewed, self._renewed = self._renewed, []
        self._on_renewed(renewed)

    def _time_out(self, keys: list[int], hear: object, within: float) -> None:
        for key in keys:
            # Each `send` has its own listener object, and a later call has a later timer.
            if (call := self._calls.get(key)) and call.listener is hear:
                call.link.time_out(call, within)
