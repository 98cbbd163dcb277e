"""Decides when to renew which lease, and knows the state of each, without a clock or a network.

Callers pass the time in, and get back the renewals to send and the changes.
`tests/vectors/renewer.txt` specifies these rules for all kunci libraries.
"""

import math
from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from itertools import chain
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
# A timetable sorts its times only into slots, in which they differ in so many bits: about 67 ms.
_SLOT_BITS = 26
_KEY, _DEADLINE = attrgetter("key"), attrgetter("facts.deadline")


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
    _last: tuple[Timing, Facts] | None = field(default=None, init=False, compare=False)

    def facts(self, timing: Timing) -> Facts:
        """Returns what this term alone shows. The leases of a batch share the result."""
        if self._last is None or self._last[0] is not timing:
            deadline = timing.deadline(self.sent_at, self.remaining)
            doubt_at = None if self.is_final else min(self.sent_at + timing.doubt_after, deadline)
            facts = Facts(deadline, doubt_at, self.is_final, False, None, self.is_at_limit)
            self._last = (timing, facts)
        return self._last[1]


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
        # The next renewals, without those under way, and the next changes of state.
        self._renewals, self._turns = _Timetable(), _Timetable()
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
        self._renewals.move(plan, plan.renewal, None)
        self._turns.move(plan, plan.turn, None)

    def wake_at(self, until: float = math.inf) -> int | None:
        """Returns when to ask `due` again; `None` if that isn't before `until`."""
        renewal = self._renewals.first(until) if self._under_way < UNDER_WAY_MAX else None
        turn = self._turns.first(until if renewal is None else renewal)
        return renewal if turn is None else turn

    def due(self, now: int) -> Due:
        """Returns what is due, each thing once. Each renewal's result goes to `told`."""
        changed = []
        for plan in sorted(self._turns.near(now), key=attrgetter("turn", "key")):
            if plan.turns_at() <= now:
                before = plan.facts
                plan.time_passed(now)
                if facts := self._changed(plan, before):
                    changed.append((plan.key, facts))
        room = UNDER_WAY_MAX - self._under_way
        if not room or self._renewals.first(now + 1) is None:
            return Due([], changed)
        # Leases that are due soon go along, so that one write carries all.
        soon = self._renewals.near(now + _TOGETHER_MAX)
        near = [plan for plan in soon if plan.renew_at - now <= plan.early_max]
        # The lease that would be lost next is renewed next. Two sorts need no tuple for each lease.
        near.sort(key=_KEY)
        near.sort(key=_DEADLINE)
        del near[room:]
        for plan in near:
            self._renewals.move(plan, plan.renewal, None)
            plan.renewal, plan.is_under_way = None, True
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

    def _changed(self, plan: "_Plan", before: Facts) -> Facts | None:
        facts = plan.facts
        if facts.loss is None:
            self._schedule(plan)
        else:
            self.forget(plan.key)
        return facts if facts.deadline != before.deadline or facts != before else None

    def _schedule(self, plan: "_Plan") -> None:
        if not plan.is_under_way:
            self._renewals.move(plan, plan.renewal, plan.renew_at)
            plan.renewal = plan.renew_at
        self._turns.move(plan, plan.turn, turn := plan.turns_at())
        plan.turn = turn


class _Timetable:
    """A time for each plan. A change costs the same however many plans there are."""

    def __init__(self) -> None:
        # The slots that aren't empty, by their numbers, and those numbers in order.
        self._slots: dict[int, dict[_Plan, int]] = {}
        self._numbers: list[int] = []

    def move(self, plan: "_Plan", old: int | None, new: int | None) -> None:
        """Changes a plan's time. `None` means that it has none."""
        if old is not None and (slot := self._slots.get(number := old >> _SLOT_BITS)):
            slot.pop(plan, None)
            if not slot:
                del self._slots[number], self._numbers[bisect_left(self._numbers, number)]
        if new is not None:
            if slot := self._slots.get(number := new >> _SLOT_BITS):
                slot[plan] = new
            else:
                insort(self._numbers, number)
                self._slots[number] = {plan: new}

    def first(self, until: float) -> int | None:
        """Returns the earliest time, if it is before `until`."""
        if not self._numbers or self._numbers[0] << _SLOT_BITS >= until:
            return None
        first = min(self._slots[self._numbers[0]].values())
        return first if first < until else None

    def near(self, until: int) -> Iterator["_Plan"]:
        """Returns the plans up to a time, and the rest of that time's slot."""
        numbers = self._numbers[: bisect_right(self._numbers, until >> _SLOT_BITS)]
        return chain.from_iterable(self._slots[number] for number in numbers)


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
        self.key, self.timing, self.facts = key, timing, term.facts(timing)
        self.is_under_way = False
        earlier = timing.renew_every // (10 * JITTER_MAX) * min(jitter, JITTER_MAX)
        self._renew_every = timing.renew_every - earlier
        # A repeated grant has less than its TTL left, and is renewed sooner.
        self.renew_at = term.sent_at + min(self._renew_every, term.remaining // 3)
        # How much earlier than that a renewal may go, together with one that is due.
        self.early_max = min(timing.renew_every // 20, _TOGETHER_MAX)
        self.failed_in_a_row = 0
        self._is_doubted = False
        # Its times in the renewer's timetables.
        self.renewal: int | None = None
        self.turn: int | None = None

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
        old = self.facts
        if not isinstance(renewal, Term):
            if isinstance(renewal, Loss):
                self.facts = old.lost(renewal)
            return
        if now >= old.deadline:
            # A lost lease stays lost, even if a good answer comes late.
            self.time_passed(now)
            return
        sent_at, new = renewal.sent_at, renewal.facts(self.timing)
        # The server never shortens a lease, so the later of two deadlines is right.
        if new.deadline <= old.deadline:
            # Only an answer that moves the deadline shows that the hold limit was raised.
            is_final = new.is_final or old.is_final
            doubt_at = None if is_final else min(sent_at + self.timing.doubt_after, old.deadline)
            new = Facts(old.deadline, doubt_at, is_final)
        if old.doubt_at is not None and new.doubt_at is not None and old.doubt_at > new.doubt_at:
            new = replace(new, doubt_at=old.doubt_at)
        self.facts = new
        # After a late answer the next renewal may be due at once, but never earlier than planned.
        if (renew_at := sent_at + self._renew_every) > self.renew_at:
            self.renew_at = renew_at
        self.failed_in_a_row, self._is_doubted = 0, False
