"""Keeps a client's leases: sends the renewals that the renewer asks for, and tells the holders."""

import asyncio
import itertools
import random
from collections import OrderedDict, deque
from contextlib import suppress
from typing import TYPE_CHECKING

from .. import _wire as wire
from .._clock import MS, SECOND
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
        # Acquires with the same request id share a grant.
        self._by_grant: dict[tuple[str, int], list[Lease]] = {}
        self._renewals: dict[int, set[asyncio.Task[None]]] = {}
        # The report of an end may be read together with its grant, before the lease is kept.
        self._early_ends: OrderedDict[tuple[str, int], tuple[int, Loss]] = OrderedDict()
        self._renounced: deque[str] = deque(maxlen=_RENOUNCED_MAX)
        self._timer: asyncio.TimerHandle | None = None
        # The module's generator belongs to the program, which may have seeded it.
        self._random = random.Random()

    def keep(self, wanted: Wanted, grant: wire.Granted, term: Term) -> Lease | Loss:
        """Begins to renew a lease, or returns how it has ended since `term` began."""
        if wanted.request_id and grant.lease_id in self._renounced:
            return Loss.RELEASED
        name = (wanted.resource, grant.token)
        if early := self._early_ends.pop(name, None):
            heard_at, loss = early
            # An older report is from an earlier cluster, which had the same tokens.
            if heard_at >= term.sent_at:
                return loss
        key, jitter = next(self._keys), int(self._random.random() * JITTER_MAX)
        lease = self.leases[key] = Lease(
            engine=self._engine,
            key=key,
            resource=wanted.resource,
            owner=wanted.owner or self._engine.owner,
            token=grant.token,
            lease_id=grant.lease_id,
            timing=wanted.timing,
            facts=self._renewer.keep(key, wanted.timing, term, jitter),
            is_repeatable=wanted.request_id is not None,
        )
        self._by_grant.setdefault(name, []).append(lease)
        self._set_timer()
        return lease

    def forget(self, lease: Lease) -> None:
        """Stops renewing a lease that has ended, and tells its watchers."""
        if self.leases.pop(lease.key, None) is None:
            return
        self._renewer.forget(lease.key)
        name = (lease.resource, lease.token)
        self._by_grant[name].remove(lease)
        if not self._by_grant[name]:
            del self._by_grant[name]
        for renewal in self._renewals.pop(lease.key, ()):
            renewal.cancel()
        lease.notify()
        lease.watchers.clear()

    def lose(self, lease: Lease, loss: Loss) -> None:
        self._publish(lease, self._renewer.ended(lease.key, loss))

    def renounce(self, released: Lease) -> None:
        """Ends a grant for each acquire that shares it, now or later, before its release is sent.

        That release may take effect at any time, and no server reports a release.
        """
        self._renounced.append(released.lease_id)
        for lease in self._by_grant.get((released.resource, released.token), []).copy():
            if lease.lease_id == released.lease_id:
                self.lose(lease, Loss.RELEASED)

    def on_ended(self, ended: wire.Ended) -> None:
        """Notes a server's report that a lease has ended."""
        name, loss = (ended.resource, ended.token), ending(ended) or Loss.UNKNOWN
        if name in self._by_grant:
            for lease in self._by_grant[name].copy():
                self.lose(lease, loss)
            return
        self._early_ends[name] = (self._clock(), loss)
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
            self._publish(lease, renewer.told(lease.key, renewal, self._clock()))
            self._set_timer()
            if not isinstance(renewal, Failure):
                return
            with suppress(TimeoutError):
                async with asyncio.timeout(LATE_ANSWER_WITHIN):
                    if (decision := await tries.late()) and (late := _read(decision)):
                        self._publish(lease, renewer.told_late(lease.key, late, self._clock()))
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
        return Term(decision.sent_at, outcome.ttl_ms * MS, outcome.is_final)
    return ending(outcome)
