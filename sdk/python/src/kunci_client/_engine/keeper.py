"""Keeps a client's leases: sends the renewals that the renewer asks for, and tells the holders."""

import asyncio
import itertools
import random
from collections import OrderedDict, deque
from contextlib import suppress
from typing import TYPE_CHECKING

from .. import _wire as wire
from .._clock import MS, SECOND
from .._errors import LeaseEnded
from .._log import warn
from .._options import Wanted
from .._renewer import JITTER_MAX, Failure, Renewal, Renewer, Term
from .._state import EXPLANATIONS, Facts, Loss
from .._timing import Timing
from .connection import LATE_ANSWER_WITHIN
from .lease import End, Lease
from .links import Links
from .refusals import Passing, ending
from .tries import Decision, Tries

if TYPE_CHECKING:
    from .engine import Engine

# The loop's timers stand still in a suspend, so the clock is read this often while a lock is held.
_TICK = 0.25
# The most reports of ended leases that are remembered. The next renewal shows the others.
_EARLY_ENDS_MAX = 1_024
# The most lease ids that `renounce` remembers.
_RENOUNCED_MAX = 4_096


class Keeper:
    def __init__(self, engine: "Engine") -> None:
        self._engine, self._loop, self._clock = engine, engine.reactor.loop, engine.clock
        self._renewer = Renewer()
        self.leases: dict[int, Lease] = {}
        self._keys = itertools.count()
        # The leases by their own tokens. Acquires with the same request id share a grant.
        self._by_grant: dict[int, list[Lease]] = {}
        self._renewals: dict[int, set[asyncio.Task[None]]] = {}
        # The report of an end may be read together with its grant, before the lease is kept.
        self._early_ends: OrderedDict[int, tuple[int, str, Loss]] = OrderedDict()
        self._renounced: deque[str] = deque(maxlen=_RENOUNCED_MAX)
        self._timer: asyncio.TimerHandle | None = None
        # The module's generator belongs to the program, which may have seeded it.
        self._random = random.Random()

    def keep(
        self, wanted: Wanted, grant: wire.Granted, term: Term, *, is_repeatable: bool
    ) -> Lease:
        """Begins to renew a lease, or raises if it has ended since `term` began."""
        if is_repeatable and grant.lease_id in self._renounced:
            raise LeaseEnded(Loss.RELEASED)
        if early := self._early_ends.pop(grant.token, None):
            heard_at, resource, loss = early
            # An older report is from an earlier cluster, which had the same tokens.
            if heard_at >= term.sent_at and resource in (wanted.resource, *wanted.also):
                raise LeaseEnded(loss)
        key, jitter = next(self._keys), int(self._random.random() * JITTER_MAX)
        lease = self.leases[key] = Lease(
            engine=self._engine,
            key=key,
            resource=wanted.resource,
            also=wanted.also,
            owner=wanted.owner or self._engine.owner,
            token=grant.epoch,
            grant_token=grant.token,
            lease_id=grant.lease_id,
            timing=wanted.timing,
            facts=self._renewer.keep(key, wanted.timing, term, jitter),
            queue_length=term.queue_length,
            is_repeatable=is_repeatable,
        )
        self._by_grant.setdefault(grant.token, []).append(lease)
        self._set_timer()
        return lease

    def forget(self, lease: Lease) -> None:
        """Stops renewing a lease that has ended, and tells its watchers."""
        if self.leases.pop(lease.key, None) is None:
            return
        self._renewer.forget(lease.key)
        self._by_grant[lease.grant_token].remove(lease)
        if not self._by_grant[lease.grant_token]:
            del self._by_grant[lease.grant_token]
        for renewal in self._renewals.pop(lease.key, ()):
            renewal.cancel()
        lease.notify()
        lease.watchers.clear()

    def lose(self, lease: Lease, loss: Loss) -> None:
        self._publish(lease, self._renewer.ended(lease.key, loss))

    def renounce(self, ended: Lease, how: Loss) -> None:
        """Ends a grant for each call that shares it, now or later, before its end is sent.

        That request may take effect at any time, and no server reports a release.
        """
        self._renounced.append(ended.lease_id)
        for lease in self._by_grant.get(ended.grant_token, []).copy():
            if lease.lease_id == ended.lease_id:
                self.lose(lease, how)

    def on_ended(self, ended: wire.Ended) -> None:
        """Notes a server's report that a lease has ended."""
        loss = ending(ended) or Loss.UNKNOWN
        for lease in self._by_grant.get(ended.token, []).copy():
            if ended.resource in lease.resources:
                self.lose(lease, loss)
        self._early_ends[ended.token] = (self._clock(), ended.resource, loss)
        if len(self._early_ends) > _EARLY_ENDS_MAX:
            self._early_ends.popitem(last=False)

    def tick(self) -> None:
        """Publishes what time has changed, and starts the renewals that are due."""
        self.stop_timer()
        due = self._renewer.due(self._clock())
        for key, facts in due.changed:
            self._publish(self.leases[key], facts)
        for key in due.renew:
            renewals = self._renewals.setdefault(key, set())
            task = self._loop.create_task(self._renew(self.leases[key]))
            renewals.add(task)
            task.add_done_callback(renewals.discard)
        self._set_timer()

    def stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _set_timer(self) -> None:
        if (wake_at := self._renewer.wake_at()) is None:
            return
        at = self._loop.time() + min(max(wake_at - self._clock(), 0) / SECOND, _TICK)
        if self._timer is None or at < self._timer.when():
            self.stop_timer()
            self._timer = self._loop.call_at(at, self.tick)

    async def _renew(self, lease: Lease) -> None:
        links, renewer = self._engine.links, self._renewer
        with Tries(links, wire.renew(lease.resource, lease.lease_id)) as tries:
            renewal = await renew_once(links, tries, lease.timing)
            self._note(lease, renewal, renewer.told(lease.key, renewal, self._clock()))
            if not isinstance(renewal, Failure):
                return
            with suppress(TimeoutError):
                async with asyncio.timeout(LATE_ANSWER_WITHIN):
                    if (decision := await tries.late()) and (late := _read(decision)):
                        self._note(lease, late, renewer.told_late(lease.key, late, self._clock()))

    def _note(self, lease: Lease, renewal: Renewal, facts: Facts | None) -> None:
        if isinstance(renewal, Term):
            lease.queue_length = renewal.queue_length
        self._publish(lease, facts)
        self._set_timer()

    def _publish(self, lease: Lease, facts: Facts | None) -> None:
        if facts is None:
            return
        before, lease.facts = lease.facts, facts
        if facts.loss:
            lease.end(End(facts.loss))
            self.forget(lease)
            warn("the lock on %r is lost: %s", lease.resource, EXPLANATIONS[facts.loss])
            self._engine.settle()
            return
        lease.notify()
        if facts.is_final and not before.is_final:
            warn("the lock on %r is near the policy's limit on holding it", lease.resource)


async def renew_once(links: Links, tries: Tries, timing: Timing) -> Renewal:
    """Tries a renewal on one link and where its redirects lead."""
    tries.begin_round()
    result = await tries.next(timing.answer_within / SECOND)
    if isinstance(result, Decision) and (renewal := _read(result)):
        return renewal
    return Failure(len(links.all()), is_refusal=isinstance(result, Decision | Passing))


def _read(decision: Decision) -> Term | Loss | None:
    outcome = decision.outcome
    if isinstance(outcome, wire.Renewed):
        return Term(decision.sent_at, outcome.ttl_ms * MS, outcome.is_final, outcome.queue)
    return ending(outcome)
