"""Decides when to renew which lease, and knows the state of each, without a clock or a network.

Callers pass the time in, and get back the renewals to send and the changes.
`tests/vectors/renewer.txt` specifies these rules for all kunci libraries.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from typing import NamedTuple, TypeAlias

from ._clock import MS
from ._state import Facts, Loss
from ._timing import Timing

# The most renewals under way at once. A connection carries 4,096 requests at most.
UNDER_WAY_MAX = 1_024
JITTER_MAX = 1_000
# Renewals that are due within this time are sent together.
_TOGETHER_MAX = 250 * MS


class Term(NamedTuple):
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
        # Sorted pairs of a time and a key: the next renewals, and the next changes of state.
        self._renewals: list[tuple[int, int]] = []
        self._turns: list[tuple[int, int]] = []
        self._under_way = 0

    def keep(self, key: int, timing: Timing, term: Term, jitter: int) -> Facts:
        """Begins to keep a lease. A `jitter` of `JITTER_MAX` renews it a tenth earlier."""
        plan = _Plan(timing, term, jitter)
        self._put(key, plan)
        return plan.facts

    def forget(self, key: int) -> None:
        self._take(key)

    def wake_at(self) -> int | None:
        """Returns when to ask `due` again; `None` while no lease is kept."""
        if self._renewals and self._under_way < UNDER_WAY_MAX:
            return min(self._renewals[0][0], self._turns[0][0])
        return self._turns[0][0] if self._turns else None

    def due(self, now: int) -> Due:
        """Returns what is due, each thing once. Each renewal's result goes to `told`."""
        changed = []
        while self._turns and self._turns[0][0] <= now:
            key = self._turns[0][1]
            if facts := self._change(key, lambda plan: plan.time_passed(now)):
                changed.append((key, facts))
        # The lease that would be lost next is renewed next.
        renew = sorted(self._near(now), key=lambda key: (self._plans[key].facts.deadline, key))
        del renew[UNDER_WAY_MAX - self._under_way :]
        for key in renew:
            self._change(key, _Plan.sent)
        return Due(renew, changed)

    def told(self, key: int, renewal: Renewal, now: int) -> Facts | None:
        """Notes the result of the renewal that is under way."""
        if key not in self._plans or not self._plans[key].is_under_way:
            return None
        return self._change(key, lambda plan: plan.told(renewal, now))

    def told_late(self, key: int, renewal: Renewal, now: int) -> Facts | None:
        """Notes a late answer to a try that counted as failed."""
        return self._change(key, lambda plan: plan.answered(renewal, now))

    def ended(self, key: int, loss: Loss) -> Facts | None:
        """Notes that a lease has ended."""
        return self._change(key, lambda plan: plan.lose(loss))

    def hurry(self, now: int) -> None:
        """Ends the pauses after failed renewals."""
        for key in [key for key, plan in self._plans.items() if plan.failed_in_a_row]:
            self._change(key, lambda plan: plan.hurry(now))

    def renew_now(self, key: int, now: int) -> None:
        self._change(key, lambda plan: plan.hurry(now))

    def _near(self, now: int) -> Iterator[int]:
        """Yields the leases whose renewal is due now or soon, so that one write carries all."""
        if not self._renewals or self._renewals[0][0] > now:
            return
        for at, key in self._renewals:
            if at - now > _TOGETHER_MAX:
                return
            if at - now <= self._plans[key].timing.renew_every // 20:
                yield key

    def _change(self, key: int, change: Callable[["_Plan"], None]) -> Facts | None:
        plan = self._take(key)
        if plan is None:
            return None
        before = plan.facts
        change(plan)
        if plan.facts.loss is None:
            self._put(key, plan)
        return None if plan.facts == before else plan.facts

    def _take(self, key: int) -> "_Plan | None":
        plan = self._plans.pop(key, None)
        if plan is None:
            return None
        if plan.is_under_way:
            self._under_way -= 1
        else:
            del self._renewals[bisect_left(self._renewals, (plan.renew_at, key))]
        del self._turns[bisect_left(self._turns, (plan.turns_at(), key))]
        return plan

    def _put(self, key: int, plan: "_Plan") -> None:
        if plan.is_under_way:
            self._under_way += 1
        else:
            insort(self._renewals, (plan.renew_at, key))
        insort(self._turns, (plan.turns_at(), key))
        self._plans[key] = plan


class _Plan:
    """One lease, and the effect of each event on it."""

    def __init__(self, timing: Timing, term: Term, jitter: int) -> None:
        deadline = timing.deadline(term.sent_at, term.remaining)
        doubt_at = None if term.is_final else min(term.sent_at + timing.doubt_after, deadline)
        self.timing = timing
        self.facts = Facts(deadline, doubt_at, term.is_final, is_at_limit=term.is_at_limit)
        self.is_under_way = False
        earlier = timing.renew_every // (10 * JITTER_MAX) * min(jitter, JITTER_MAX)
        self._renew_every = timing.renew_every - earlier
        # A repeated grant has less than its TTL left, and is renewed sooner.
        self.renew_at = term.sent_at + min(self._renew_every, term.remaining // 3)
        self.failed_in_a_row = 0
        self._is_doubted = False

    def turns_at(self) -> int:
        """Returns when the state changes by time alone."""
        doubt_at = self.facts.doubt_at
        return self.facts.deadline if doubt_at is None or self._is_doubted else doubt_at

    def time_passed(self, now: int) -> None:
        self._is_doubted = True
        if loss := self.facts.loss_at(now):
            self.lose(loss)
        else:
            self.facts = self.facts._replace(is_failing=not self.facts.is_final)

    def lose(self, loss: Loss) -> None:
        self.facts = self.facts._replace(loss=loss)

    def hurry(self, now: int) -> None:
        self.renew_at = min(self.renew_at, now)

    def sent(self) -> None:
        self.is_under_way = True

    def told(self, renewal: Renewal, now: int) -> None:
        self.is_under_way = False
        if isinstance(renewal, Failure):
            self._failed(renewal, now)
        else:
            self.answered(renewal, now)

    def answered(self, renewal: Renewal, now: int) -> None:
        match renewal:
            case Term() if now >= self.facts.deadline:
                # A lost lease stays lost, even if a good answer comes late.
                self.time_passed(now)
            case Term():
                self._renewed(renewal)
            case Loss():
                self.lose(renewal)

    def _failed(self, failure: Failure, now: int) -> None:
        self.failed_in_a_row += 1
        have_all_failed = self.failed_in_a_row % max(failure.connections, 1) == 0
        pauses = have_all_failed or failure.is_refusal
        self.renew_at = now + self.timing.retry_after if pauses else now
        if have_all_failed and not self.facts.is_final:
            self.facts = self.facts._replace(is_failing=True)

    def _renewed(self, term: Term) -> None:
        # The server never shortens a lease, so the later of two deadlines is right.
        deadline = max(self.facts.deadline, self.timing.deadline(term.sent_at, term.remaining))
        # Only an answer that moves the deadline shows that the hold limit was raised.
        if term.is_final or (self.facts.is_final and deadline == self.facts.deadline):
            self.facts = Facts(deadline, None, is_final=True)
        else:
            doubt_at = min(term.sent_at + self.timing.doubt_after, deadline)
            if self.facts.doubt_at is not None:
                doubt_at = max(self.facts.doubt_at, doubt_at)
            self.facts = Facts(deadline, doubt_at, is_final=False)
        # After a late answer the next renewal may be due at once, but never earlier than planned.
        self.renew_at = max(self.renew_at, term.sent_at + self._renew_every)
        self.failed_in_a_row, self._is_doubted = 0, False
