"""Decides when to renew which lease, and knows the state of each, without a clock or a network.

Callers pass the time in, and get back the renewals to send and the changes.
`tests/vectors/renewer.txt` specifies these rules for all kunci libraries.
"""

import math
from bisect import bisect_left, insort
from dataclasses import dataclass, replace
from heapq import heapify, heappop, heappush, heapreplace
from operator import attrgetter
from typing import NamedTuple, TypeAlias

from ._clock import MS
from ._state import Facts, Loss
from ._timing import Timing

# The most renewals under way at once. A connection carries 4,096 requests at most.
UNDER_WAY_MAX = 1_024
JITTER_MAX = 1_000
# Renewals that are due within this time are sent together.
_TOGETHER_MAX = 250 * MS
# The schedules are swept when their void entries outnumber the others by this many.
_VOID_MAX = 256
_URGENCY = attrgetter("facts.deadline", "key")

# A time and a key.
_Entry: TypeAlias = tuple[int, int]


@dataclass(slots=True)
class Term:
    """A grant or a renewal: the lease lasts `remaining` from `sent_at`."""

    sent_at: int
    remaining: int
    is_final: bool = False
    queue_length: int = 0
    # For a session: its age, and the value that changes when others end one of its leases.
    age: int = 0
    lost: int = 0
    # For a lease in a session: it lasts until the hold limit that its grant has named.
    is_at_limit: bool = False


class Failure(NamedTuple):
    """A try without a result, on one of so many connections."""

    connections: int
    # A server can't decide now, so asking the others at once would only add load.
    is_refusal: bool


Renewal: TypeAlias = Term | Failure | Loss


class Due(NamedTuple):
    """The renewals to send, in this order, and the leases with new facts."""

    renew: list[int]
    changed: list[tuple[int, Facts]]


class Renewer:
    """The leases in one cell, by key. Methods that note an event return the new facts, if any."""

    def __init__(self) -> None:
        self._plans: dict[int, _Plan] = {}
        # A sorted list of the next renewals, and a heap of the next changes of state. An entry is
        # void unless its plan refers to it. A turn that is put off keeps its entry until that time.
        self._renewals: list[_Entry] = []
        self._turns: list[_Entry] = []
        self._under_way = 0

    def keep(self, key: int, timing: Timing, term: Term, jitter: int) -> Facts:
        """Begins to keep a lease. A `jitter` of `JITTER_MAX` renews it a tenth earlier."""
        plan = self._plans[key] = _Plan(key, timing, term, jitter)
        self._schedule(plan)
        return plan.facts

    def forget(self, key: int) -> None:
        if (plan := self._plans.pop(key, None)) is None:
            return
        self._under_way -= plan.is_under_way
        if len(self._turns) + len(self._renewals) > 4 * len(self._plans) + _VOID_MAX:
            self._renewals = [each.renewal for each in self._plans.values() if each.renewal]
            self._turns = [each.turn for each in self._plans.values() if each.turn]
            self._renewals.sort()
            heapify(self._turns)

    def wake_at(self) -> int | None:
        """Returns when to ask `due` again; `None` while no lease is kept."""
        renewing = self._next_to_renew() if self._under_way < UNDER_WAY_MAX else None
        if turning := self._next_to_turn(renewing.renew_at if renewing else math.inf):
            return turning.turns_at()
        return renewing.renew_at if renewing else None

    def due(self, now: int) -> Due:
        """Returns what is due, each thing once. Each renewal's result goes to `told`."""
        changed = []
        while plan := self._next_to_turn(now):
            before = plan.facts
            plan.time_passed(now)
            if facts := self._changed(plan, before):
                changed.append((plan.key, facts))
        room = UNDER_WAY_MAX - self._under_way
        if not room or (plan := self._next_to_renew()) is None or plan.renew_at > now:
            return Due([], changed)
        # The lease that would be lost next is renewed next.
        near = sorted(self._take_near(now), key=_URGENCY)
        for plan in near[room:]:
            self._schedule(plan)
        del near[room:]
        for plan in near:
            plan.is_under_way = True
        self._under_way += len(near)
        return Due([plan.key for plan in near], changed)

    def told(self, key: int, renewal: Renewal, now: int) -> Facts | None:
        """Notes the result of the renewal that is under way."""
        if (plan := self._plans.get(key)) is None or not plan.is_under_way:
            return None
        before, plan.is_under_way = plan.facts, False
        self._under_way -= 1
        if isinstance(renewal, Failure):
            plan.failed(renewal, now)
        else:
            plan.answered(renewal, now)
        return self._changed(plan, before)

    def told_late(self, key: int, renewal: Renewal, now: int) -> Facts | None:
        """Notes a late answer to a try that counted as failed."""
        if (plan := self._plans.get(key)) is None:
            return None
        before = plan.facts
        plan.answered(renewal, now)
        return self._changed(plan, before)

    def ended(self, key: int, loss: Loss) -> Facts | None:
        """Notes that a lease has ended."""
        return self.told_late(key, loss, 0)

    def hurry(self, now: int) -> None:
        """Ends the pauses after failed renewals."""
        for key, plan in self._plans.items():
            if plan.failed_in_a_row:
                self.renew_now(key, now)

    def renew_now(self, key: int, now: int) -> None:
        if plan := self._plans.get(key):
            plan.renew_at = min(plan.renew_at, now)
            self._schedule(plan)

    def _next_to_renew(self) -> "_Plan | None":
        found, void = None, 0
        for entry in self._renewals:
            if (plan := self._plans.get(entry[1])) and plan.renewal is entry:
                found = plan
                break
            void += 1
        del self._renewals[:void]
        return found

    def _next_to_turn(self, until: float) -> "_Plan | None":
        turns = self._turns
        while turns and (entry := turns[0])[0] <= until:
            if (plan := self._plans.get(entry[1])) is None or plan.turn is not entry:
                heappop(turns)
            elif (at := plan.turns_at()) == entry[0]:
                return plan
            else:
                plan.turn = (at, plan.key)
                heapreplace(turns, plan.turn)
        return None

    def _take_near(self, now: int) -> list["_Plan"]:
        """Takes the leases whose renewal is due now or soon, so that one write carries all."""
        count = bisect_left(self._renewals, (now + _TOGETHER_MAX + 1,))
        near, later = [], []
        for entry in self._renewals[:count]:
            if (plan := self._plans.get(entry[1])) and plan.renewal is entry:
                if entry[0] - now <= plan.early_max:
                    plan.renewal = None
                    near.append(plan)
                else:
                    later.append(entry)
        self._renewals[:count] = later
        return near

    def _changed(self, plan: "_Plan", before: Facts) -> Facts | None:
        facts = plan.facts
        if facts.loss is None:
            self._schedule(plan)
        else:
            self.forget(plan.key)
        return facts if facts.deadline != before.deadline or facts != before else None

    def _schedule(self, plan: "_Plan") -> None:
        if not plan.is_under_way and (plan.renewal is None or plan.renewal[0] != plan.renew_at):
            plan.renewal = entry = (plan.renew_at, plan.key)
            insort(self._renewals, entry)
        at = plan.turns_at()
        if plan.turn is None or at < plan.turn[0]:
            plan.turn = entry = (at, plan.key)
            heappush(self._turns, entry)


class _Plan:
    """One lease, and the effect of each event on it."""

    __slots__ = (
        "_is_doubted",
        "_renew_every",
        "early_max",
        "facts",
        "failed_in_a_row",
        "is_under_way",
        "key",
        "renew_at",
        "renewal",
        "timing",
        "turn",
    )

    def __init__(self, key: int, timing: Timing, term: Term, jitter: int) -> None:
        deadline = timing.deadline(term.sent_at, term.remaining)
        doubt_at = None if term.is_final else min(term.sent_at + timing.doubt_after, deadline)
        self.key, self.timing = key, timing
        self.facts = Facts(deadline, doubt_at, term.is_final, is_at_limit=term.is_at_limit)
        self.is_under_way = False
        earlier = timing.renew_every // (10 * JITTER_MAX) * min(jitter, JITTER_MAX)
        self._renew_every = timing.renew_every - earlier
        # A repeated grant has less than its TTL left, and is renewed sooner.
        self.renew_at = term.sent_at + min(self._renew_every, term.remaining // 3)
        # How much earlier than that a renewal may go, together with one that is due.
        self.early_max = timing.renew_every // 20
        self.failed_in_a_row = 0
        self._is_doubted = False
        # Its entries in the renewer's schedules.
        self.renewal: _Entry | None = None
        self.turn: _Entry | None = None

    def turns_at(self) -> int:
        """Returns when the state changes by time alone."""
        doubt_at = self.facts.doubt_at
        return self.facts.deadline if doubt_at is None or self._is_doubted else doubt_at

    def time_passed(self, now: int) -> None:
        self._is_doubted = True
        if loss := self.facts.loss_at(now):
            self.facts = self.facts.lost(loss)
        else:
            self.facts = replace(self.facts, is_failing=not self.facts.is_final)

    def failed(self, failure: Failure, now: int) -> None:
        self.failed_in_a_row += 1
        have_all_failed = self.failed_in_a_row % max(failure.connections, 1) == 0
        pauses = have_all_failed or failure.is_refusal
        self.renew_at = now + self.timing.retry_after if pauses else now
        if have_all_failed and not self.facts.is_final:
            self.facts = replace(self.facts, is_failing=True)

    def answered(self, renewal: Renewal, now: int) -> None:
        # Each renewal passes through here, and a comparison costs a fifth of `min` or `max`.
        old = self.facts
        if not isinstance(renewal, Term):
            if isinstance(renewal, Loss):
                self.facts = old.lost(renewal)
            return
        if now >= old.deadline:
            # A lost lease stays lost, even if a good answer comes late.
            self.time_passed(now)
            return
        sent_at = renewal.sent_at
        deadline = self.timing.deadline(sent_at, renewal.remaining)
        # The server never shortens a lease, so the later of two deadlines is right.
        deadline = deadline if deadline > old.deadline else old.deadline
        # Only an answer that moves the deadline shows that the hold limit was raised.
        is_final = renewal.is_final or (old.is_final and deadline == old.deadline)
        doubt_at = None
        if not is_final:
            doubt_at = sent_at + self.timing.doubt_after
            doubt_at = doubt_at if doubt_at < deadline else deadline
            if old.doubt_at is not None and old.doubt_at > doubt_at:
                doubt_at = old.doubt_at
        self.facts = Facts(deadline, doubt_at, is_final)
        # After a late answer the next renewal may be due at once, but never earlier than planned.
        if (renew_at := sent_at + self._renew_every) > self.renew_at:
            self.renew_at = renew_at
        self.failed_in_a_row, self._is_doubted = 0, False
