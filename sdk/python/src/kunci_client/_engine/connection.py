"""Runs one connection: writes requests, matches answers to their calls, and sends pings."""

import asyncio
from collections import OrderedDict
from collections.abc import Callable
from typing import cast

from .. import _wire as wire
from .._credentials import explain
from .._options import Settings
from .call import Call, Fate, NoAnswer
from .reactor import Reactor
from .refusals import BEST_EFFORT, describe

# How long an answer is waited for after the client has turned to another connection.
LATE_ANSWER_WITHIN = 60.0
# A ping is sent after this much silence: while an answer is missing, and otherwise.
_PING_AFTER = 1.0
_PING_IDLE_AFTER = 15.0
# How long the answer to a ping may take: usually, and after a caller has waited in vain.
_PONG_WITHIN = 1.5
_DOUBTED_PONG_WITHIN = 0.1
# The protocol's limit.
_UNANSWERED_MAX = 4_096
# The tag of hellos and pings.
_OWN_TAG = 0
# The most bytes to read in one turn of the loop, so that a flood delays no other connection.
_READ_BYTES = 16 * 1_024
# A node gives a caller with a bad token the same answer as one without any.
_TOKEN_REFUSED = (
    "the node refused this client's access token, which is wrong, revoked or expired: "
    "`kunci access token new` makes a new one"
)


class Connection(asyncio.BufferedProtocol):
    """Carries the calls in its link's queue. `changed` is set when a public attribute changes."""

    def __init__(
        self, settings: Settings, reactor: Reactor, on_ended: Callable[[wire.Ended], None]
    ) -> None:
        self.changed = asyncio.Event()
        # The answer to the hello. After a refusal, the node refuses each request with its reason.
        self.greeting: wire.Welcome | wire.Refusal | None = None
        self.why_closed: str | None = None
        # The newest list of members, until the link takes it.
        self.members: list[str] | None = None
        # The same for the newest announcement of a leader.
        self.announcement: wire.Announcement | None = None
        # A ping wasn't answered in time, so the link replaces the connection.
        self.is_silent = False
        self._loop, self._flushes = reactor.loop, reactor.flushes
        self._token, self._shown = settings.access_token, settings.access_token.current
        self._allows_best_effort = settings.best_effort
        self._refuses_acquires = False
        self._on_ended = on_ended
        self._transport: asyncio.Transport | None = None
        self._queue: OrderedDict[int, Call] | None = None
        self._unanswered: dict[int, Call] = {}
        self._buffer = memoryview(bytearray(_READ_BYTES))
        self._unread = b""
        self._is_flush_due = self._is_full = self._is_doubted = self._is_retired = False
        self._heard_at = self._busy_since = self._loop.time()
        # Twice the time that the hello took, so that a slow network isn't taken for silence.
        self._answers_within = 0.0
        self._pong_by: float | None = None
        self._timer: asyncio.TimerHandle | None = None

    def is_healthy(self) -> bool:
        return not self._is_doubted and self.why_closed is None

    def has_old_token(self) -> bool:
        return self._shown != self._token.current

    def serve(self, queue: OrderedDict[int, Call]) -> None:
        self._queue = queue
        self._watch()
        self.flush_soon()

    def flush_soon(self) -> None:
        """Sends the queued calls before the loop polls next, so that one write carries all."""
        if self._queue and not self._is_flush_due:
            self._is_flush_due = True
            self._flushes.append(self._flush)

    def withdraw(self, call: Call) -> None:
        if self._unanswered.pop(call.tag, None):
            self._use_room()

    def doubt(self, waited: float) -> None:
        """Notes that a caller has waited for so long in vain."""
        if self._answers_within <= waited <= self._loop.time() - self._heard_at:
            self._is_doubted = True
            self._ping(_DOUBTED_PONG_WITHIN)

    def overtake(self, why: str) -> None:
        """Sends the callers to the new leader, and counts as down until the node says anything."""
        self._is_doubted = True
        self._ping(_PONG_WITHIN)
        for call in self._unanswered.values():
            call.tell(NoAnswer(Fate.LATE, why, is_overtaken=True))

    def retire(self) -> None:
        """Takes no more calls, and passes late answers on while callers wait for them."""
        self._queue, self._is_retired = None, True
        if self._unanswered:
            self._tell_late()
            self._timer = self._loop.call_later(LATE_ANSWER_WITHIN, self.close, "no answer came")
        self._use_room()

    def close(self, why: str) -> None:
        if self.why_closed is not None:
            return
        self.why_closed, self._queue = why, None
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is not None:
            self._transport.abort()
            self._transport = None
        self.changed.set()
        calls, self._unanswered = self._unanswered, {}
        for call in calls.values():
            call.tell(NoAnswer(Fate.BROKEN, f"the connection to {call.link.address} broke: {why}"))

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self.why_closed is not None:
            self._transport.abort()
            return
        self._heard_at = self._loop.time()
        self._transport.write(wire.hello(self._shown).line(_OWN_TAG))

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self.close(explain(exc) if exc else "closed by the server")

    def eof_received(self) -> None:
        # The default would wait until the server has read all that is still to be written.
        self.close("closed by the server")

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False
        self.flush_soon()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        *lines, self._unread = (self._unread + self._buffer[:nbytes]).split(b"\n")
        try:
            for line in lines:
                if self.why_closed is None and (answer := wire.parse(line)):
                    self._receive(answer)
            if len(self._unread) > wire.ANSWER_BYTES_MAX + len(b"\r"):
                raise wire.BadAnswer("the end of the line")
        except wire.BadAnswer as error:
            self.close(f"{error}; check that the address is a kunci server's")
        if lines:
            self._heard_at = self._loop.time()
            self._pong_by, self._is_doubted = None, False
            self._use_room()

    def _receive(self, answer: wire.Answer) -> None:
        tag, resource, outcome = answer
        if isinstance(outcome, wire.Refusal) and outcome.code == "unauthenticated":
            has_none = self._shown is None
            outcome.detail = outcome.detail + self._token.advice() if has_none else _TOKEN_REFUSED
            if self._token.has_replaced(self._shown):
                # Nothing was applied, and a new connection shows the newer token.
                self.close("its access token was replaced")
                return
        if self.greeting is None:
            self._greet(outcome)
        elif tag is None:
            if isinstance(outcome, wire.Ended):
                self._on_ended(outcome)
            elif isinstance(outcome, wire.Members):
                self.members = outcome.addresses
                self.announcement = outcome.announcement or self.announcement
                self.changed.set()
            elif isinstance(outcome, wire.Refusal):
                # A refusal without a tag is about the whole connection.
                self.close(describe(outcome))
        elif call := self._unanswered.get(tag):
            if resource != call.request.resource and resource is not None:
                raise wire.BadAnswer("the key")
            del self._unanswered[tag]
            call.listener(call, outcome)

    def _greet(self, outcome: wire.Outcome) -> None:
        match outcome:
            case wire.Welcome(version) if version < wire.VERSION:
                self.close(f"the node speaks version {version} of the protocol: upgrade it")
            case wire.Welcome() | wire.Refusal(code="unauthenticated"):
                self.greeting = outcome
                if isinstance(outcome, wire.Welcome):
                    self._refuses_acquires = outcome.is_best_effort and not self._allows_best_effort
                self._answers_within = 2 * (self._loop.time() - self._heard_at)
                self.changed.set()
            case wire.Refusal():
                self.close(describe(outcome))
            case _:
                self.close("the first answer isn't a welcome")

    def _use_room(self) -> None:
        if self._is_retired and not self._unanswered:
            self.close("another connection has replaced it")
        self.flush_soon()

    def _flush(self) -> None:
        self._is_flush_due = False
        if not self._queue or self._transport is None or self._is_full:
            return
        if not self._unanswered:
            self._busy_since = self._loop.time()
        lines = []
        while self._queue and len(self._unanswered) < _UNANSWERED_MAX:
            tag, call = self._queue.popitem(last=False)
            if self._refuses_acquires and (call.request.is_acquire() or call.request.is_begin()):
                call.tell(BEST_EFFORT)
            else:
                self._unanswered[tag] = call
                lines.append(call.request.line(tag))
        self._transport.write(b"".join(lines))
        self._watch()

    def _quiet_until(self) -> float:
        """Returns when the server's silence has lasted too long."""
        if self._pong_by is not None:
            return self._pong_by
        if self._unanswered or self._is_full:
            return max(self._heard_at, self._busy_since) + _PING_AFTER
        return self._heard_at + _PING_IDLE_AFTER

    def _watch(self) -> None:
        if self.is_silent or self.why_closed is not None:
            return
        until = self._quiet_until()
        # A timer that rings too early is set again then, which costs less than a new timer for
        # each answer.
        if self._timer is not None:
            if self._timer.when() <= until:
                return
            self._timer.cancel()
        self._timer = self._loop.call_at(until, self._check_silence)

    def _check_silence(self) -> None:
        self._timer = None
        if self._loop.time() < self._quiet_until():
            self._watch()
        elif self._pong_by is None:
            self._ping(_PONG_WITHIN)
        else:
            self.is_silent = self._is_doubted = True
            self.changed.set()
            self._tell_late()

    def _ping(self, within: float) -> None:
        pong_by = self._loop.time() + max(within, self._answers_within)
        if self._pong_by is None and self._transport is not None and not self._is_full:
            self._transport.write(wire.PING.line(_OWN_TAG))
        self._pong_by = pong_by if self._pong_by is None else min(pong_by, self._pong_by)
        self._watch()

    def _tell_late(self) -> None:
        for call in self._unanswered.values():
            call.tell(NoAnswer(Fate.LATE, f"{call.link.address} accepts and doesn't answer"))
