"""Keeps one cell's leases: sends the renewals that the renewer asks for, and tells the holders.

To the renewer, a session is one lease, and a keep is its renewal. A lease in a session has the
session's facts until it is near the hold limit that its grant has named. From then on it is renewed
singly, because only the answer to a renewal says whether the policy has raised that limit.

Cluster time stands still without a leader, so the server may still have a session that is past its
deadline. Such a session is kept if it has only waiters. With a lost lock it must expire.
"""

import asyncio
import itertools
import math
import random
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable
from contextlib import suppress

from .. import _wire as wire
from .._clock import MS, SECOND, Clock
from .._errors import LeaseEnded
from .._log import warn
from .._options import Settings, Wanted
from .._renewer import JITTER_MAX, Failure, Renewal, Renewer, Term
from .._reserve import spend_reserve
from .._state import EXPLANATIONS, OWN_LOSSES, Facts, Loss
from .._timing import Timing
from .base import BaseEngine
from .connection import LATE_ANSWER_WITHIN
from .first_tries import FirstTries, Renewals
from .give_up import expire_in_session
from .lease import End, Lease
from .links import Links
from .refusals import Passing, astray, ending
from .session import Session, send_end
from .tries import Decision, Tries
from .view import Identity

# The loop's timers stand still in a suspend, so the clock is read this often while a lock is held.
_TICK = 250 * MS
# The most reports of ended leases that are remembered. The next renewal shows the others.
_EARLY_ENDS_MAX = 1_024
# The most lease ids that `renounce` remembers.
_RENOUNCED_MAX = 4_096


class Keeper:
    def __init__(self, engine: BaseEngine, settings: Settings, identity: Identity) -> None:
        self._engine, self._loop, self._clock = engine, engine.reactor.loop, engine.clock
        self.links = Links(settings, engine.reactor, self.on_ended, self.hurry, identity)
        self._renewer = Renewer()
        self.leases: dict[int, Lease] = {}
        self.sessions: dict[Timing, Session] = {}
        # What the renewer knows, by its keys.
        self._planned: dict[int, Lease | Session] = {}
        self._keys = itertools.count()
        # The leases by their own tokens. Acquires with the same request id share a grant.
        self._by_grant: dict[int, list[Lease]] = {}
        self._first_tries = FirstTries(self.links, self._tick_or_fail, self._go_on)
        # The renewals whose first try hasn't simply succeeded, and the keeps that have a result.
        self._renewals: dict[int, dict[asyncio.Task[None], Tries]] = {}
        # The report of an end may be read together with its grant, before the lease is kept.
        self._early_ends: OrderedDict[int, tuple[int, str, Loss]] = OrderedDict()
        self._renounced: deque[str] = deque(maxlen=_RENOUNCED_MAX)
        self._timer: asyncio.TimerHandle | None = None
        # When the timer rings, on the clock of leases.
        self._rings_at = 0
        # The module's generator belongs to the program, which may have seeded it.
        self._random = random.Random()

    def keep(
        self, wanted: Wanted, grant: wire.Granted, term: Term, *, is_repeatable: bool
    ) -> Lease:
        """Begins to renew a lease, or raises if it has ended since `term` began."""
        if is_repeatable and grant.lease_id in self._renounced:
            raise LeaseEnded(Loss.RELEASED)
        self._refuse_if_ended(wanted, grant, term.sent_at)
        key = next(self._keys)
        lease = self._planned[key] = self._add(
            key, wanted, grant, self._plan(key, wanted.timing, term)
        )
        lease.queue_length, lease.is_repeatable = term.queue_length, is_repeatable
        return lease

    def keep_in(
        self, session: Session, wanted: Wanted, grant: wire.Granted, sent_at: int
    ) -> Lease | Loss | asyncio.Task[None]:
        """Adds a lease to its session, or raises if the lease has ended.

        Returns a loss if the grant came too late to be handed out. The caller then releases it.
        If the session is past its deadline, returns the task that gets it a new one.
        """
        if grant.lost is None or grant.end_age_ms is None:
            raise astray()
        self._refuse_if_ended(wanted, grant, sent_at)
        term, end_age = session.term, grant.end_age_ms * MS
        loss = self._check(session)
        if not loss and session.revival:
            return session.revival
        if not loss and self._clock() >= wanted.timing.deadline(term.sent_at, end_age - term.age):
            loss = Loss.HOLD_LIMIT
        if loss:
            return loss
        lease = self._add(next(self._keys), wanted, grant, session.facts)
        lease.session, lease.current_at, lease.end_age = session, grant.lost, end_age
        session.leases.add(lease)
        session.unreleased.add(lease.key)
        if end_age < term.age + term.remaining:
            self._renew_singly(lease, term, 0)
        return lease

    def keep_session(self, proof: wire.Proof, timing: Timing, term: Term) -> None:
        key = next(self._keys)
        facts = self._plan(key, timing, term)
        self.sessions[timing] = self._planned[key] = Session(
            key=key, proof=proof, timing=timing, facts=facts, term=term, used_at=self._clock()
        )

    def session_for(self, timing: Timing) -> Session | None:
        session = self.sessions.get(timing)
        return None if session is None or self._check(session) else session

    def end_session(self, session: Session) -> None:
        """Stops keeping a session that holds no lock, and starts to tell the server."""
        self.lose_session(session, Loss.RELEASED)
        if not session.must_expire:
            self._engine.start_chore(send_end(self.links, session))

    def lose_session(self, session: Session, loss: Loss) -> None:
        """Stops keeping a session, and loses its locks."""
        if session.facts.loss:
            return
        session.end(loss)
        del self.sessions[session.timing]
        self._unplan(session.key)
        if not (leases := list(session.leases)):
            return
        now = self._clock()
        # All are lost before the first holder is told, which takes longer.
        for lease in leases:
            own_loss = lease.facts.loss_at(now) if lease.is_single else None
            lease.facts = lease.facts.lost(own_loss or loss)
            lease.end(End(own_loss or loss))
        for lease in leases:
            self.forget(lease)
        message = "the lock on %r is lost with its session, and so are %d more: %s"
        warn(message, leases[0].resource, len(leases) - 1, EXPLANATIONS[loss])
        self._engine.settle()

    def _check(self, session: Session) -> Loss | None:
        """Returns why a session is over, by the clock."""
        if session.facts.loss_at(self._clock()):
            self._pass_deadline(session)
        return session.facts.loss

    def _pass_deadline(self, session: Session) -> None:
        if not session.has_only_waiters():
            self.lose_session(session, Loss.DEADLINE)
        elif session.revival is None:
            self._unplan(session.key)
            session.revival = session.while_kept(self._revive(session))

    async def _revive(self, session: Session) -> None:
        """Sends keeps until one gives a session a new deadline, or its last waiter has left."""
        request, timing = wire.keep(session.proof), session.timing
        try:
            term = await renew_while(
                session.has_only_waiters, self.links, request, timing, self._clock
            )
        finally:
            session.revival = None
        if isinstance(term, Term):
            session.term, session.facts = term, self._plan(session.key, timing, term)
            self._planned[session.key] = session
        else:
            self.lose_session(session, term or Loss.DEADLINE)

    def _refuse_if_ended(self, wanted: Wanted, grant: wire.Granted, sent_at: int) -> None:
        if early := self._early_ends.pop(grant.token, None):
            heard_at, resource, loss = early
            # An older report is from an earlier cluster, which had the same tokens.
            if heard_at >= sent_at and resource in (wanted.resource, *wanted.also):
                raise LeaseEnded(loss)

    def _add(self, key: int, wanted: Wanted, grant: wire.Granted, facts: Facts) -> Lease:
        lease = self.leases[key] = Lease(
            engine=self._engine,
            keeper=self,
            key=key,
            resource=wanted.resource,
            also=wanted.also,
            owner=wanted.owner or self._engine.owner,
            token=grant.epoch,
            grant_token=grant.token,
            lease_id=grant.lease_id,
            timing=wanted.timing,
            lock_delay=wanted.lock_delay,
            facts=facts,
            scheduled_at=grant.scheduled_at,
        )
        self._by_grant.setdefault(grant.token, []).append(lease)
        return lease

    def _plan(self, key: int, timing: Timing, term: Term) -> Facts:
        facts = self._renewer.keep(key, timing, term, int(self._random.random() * JITTER_MAX))
        self._set_timer()
        return facts

    def _unplan(self, key: int) -> None:
        self._planned.pop(key, None)
        self._renewer.forget(key)
        self._first_tries.withdraw(key)
        if renewals := self._renewals.pop(key, None):
            for task, tries in renewals.items():
                task.cancel()
                tries.close()

    def forget(self, lease: Lease) -> None:
        """Stops renewing a lease that has ended, and tells its watchers."""
        if self.leases.pop(lease.key, None) is None:
            return
        self._unplan(lease.key)
        self._by_grant[lease.grant_token].remove(lease)
        if not self._by_grant[lease.grant_token]:
            del self._by_grant[lease.grant_token]
        if lease.session:
            lease.session.leases.remove(lease)
            lease.session.used_at = self._clock()
        lease.notify()
        lease.watchers.clear()

    def lose(self, lease: Lease, loss: Loss) -> None:
        if lease.session and not lease.is_single and loss is Loss.DEADLINE:
            # A holder saw the deadline pass just before a keep was applied.
            self.lose_session(lease.session, loss)
        elif lease.key in self.leases:
            facts = self._renewer.ended(lease.key, loss)
            self._publish(lease, facts or lease.facts.lost(loss))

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

    def hurry(self) -> None:
        """Repeats the failed renewals now, because there is a new leader."""
        self._renewer.hurry(self._clock())
        self._set_timer()

    def tick(self, renewed: Iterable[Renewals] = ()) -> None:
        """Publishes what answers and time have changed, and starts the renewals that are due."""
        self.stop_timer()
        now = self._clock()
        for term, keys in renewed:
            for key in keys:
                if lease := self.leases.get(key):
                    lease.queue_length = term.queue_length
                    if facts := self._renewer.told(key, term, now):
                        self._tell_holder(lease, facts)
        due = self._renewer.due(now)
        for key, facts in due.changed:
            # The loss of a session takes its single leases along.
            if entry := self._planned.get(key):
                self._publish(entry, facts)
        batches: defaultdict[int, dict[int, wire.Request]] = defaultdict(dict)
        for key in due.renew:
            entry = self._planned.get(key)
            if isinstance(entry, Lease):
                entry.renewal = entry.renewal or wire.renew(entry.resource, entry.lease_id)
                batches[entry.timing.answer_within][key] = entry.renewal
            elif entry is None:
                # A closed client ends a session with its last lock.
                continue
            elif entry.is_idle(now):
                self.end_session(entry)
            else:
                batches[entry.timing.answer_within][key] = wire.keep(entry.proof)
        for within, requests in batches.items():
            self._first_tries.send(requests, within / SECOND)
        self._set_timer()

    def stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _set_timer(self) -> None:
        until = math.inf if self._timer is None else self._rings_at
        if (wake_at := self._renewer.wake_at(until)) is not None:
            self.stop_timer()
            now = self._clock()
            self._rings_at = min(wake_at, now + _TICK)
            self._timer = self._loop.call_later((self._rings_at - now) / SECOND, self._tick_or_fail)

    def _tick_or_fail(self, renewed: Iterable[Renewals] = ()) -> None:
        try:
            self.tick(renewed)
        except Exception as error:
            spend_reserve()
            # Without the next tick, nothing would be renewed, and no holder would be told.
            self._engine.reactor.fail(f"of {error!r}")

    def _go_on(self, key: int, tries: Tries) -> None:
        renewals = self._renewals.setdefault(key, {})
        task = self._loop.create_task(self._renew(self._planned[key], tries))
        renewals[task] = tries
        task.add_done_callback(renewals.pop)

    async def _renew(self, entry: Lease | Session, tries: Tries) -> None:
        links, renewer = self.links, self._renewer
        with tries:
            renewal = await _renew_once(links, tries, entry.timing)
            renewal = await self._confirm(entry, renewal, entry.timing.answer_within / SECOND)
            self._note(entry, renewal, renewer.told(entry.key, renewal, self._clock()))
            if not isinstance(renewal, Failure):
                return
            with suppress(TimeoutError):
                async with asyncio.timeout(LATE_ANSWER_WITHIN):
                    if (decision := await tries.late()) and (late := _read(decision)):
                        # No other try waits for this one, so its list may be slow as well.
                        renewal = await self._confirm(entry, late, None)
                        facts = renewer.told_late(entry.key, renewal, self._clock())
                        self._note(entry, renewal, facts)

    async def _confirm(
        self, entry: Lease | Session, renewal: Renewal, within: float | None
    ) -> Renewal:
        """Loses the leases that a session no longer has, before a keep extends their deadline."""
        if not isinstance(entry, Session) or not isinstance(renewal, Term):
            return renewal
        if doubted := [lease for lease in entry.leases if lease.current_at != renewal.lost]:
            tokens = await entry.list_tokens(self.links, within)
            if not isinstance(tokens, set):
                return tokens
            for lease in doubted:
                if lease.grant_token in tokens:
                    lease.current_at = renewal.lost
                else:
                    self.lose(lease, Loss.UNKNOWN)
        return renewal

    def _note(self, entry: Lease | Session, renewal: Renewal, facts: Facts | None) -> None:
        if isinstance(renewal, Term):
            if isinstance(entry, Lease):
                entry.queue_length = renewal.queue_length
            elif facts and not facts.loss:
                self._apply_hold_limits(entry, renewal)
        self._publish(entry, facts)
        self._set_timer()

    def _apply_hold_limits(self, session: Session, term: Term) -> None:
        """Singles out the leases that a keep would extend beyond their hold limits."""
        if (reach := term.age + term.remaining) <= session.term.age + session.term.remaining:
            return
        session.term = term
        for lease in [lease for lease in session.leases if lease.end_age < reach]:
            if not lease.is_single:
                # As with any renewal, the deadline that the lease has stays valid.
                self._renew_singly(
                    lease, term, lease.facts.deadline + lease.timing.margin - term.sent_at
                )

    def _renew_singly(self, lease: Lease, term: Term, at_least: int) -> None:
        own = Term(term.sent_at, max(lease.end_age - term.age, at_least), is_at_limit=True)
        lease.is_single, self._planned[lease.key] = True, lease
        self._publish(lease, self._plan(lease.key, lease.timing, own))
        self._renewer.renew_now(lease.key, self._clock())
        self._set_timer()

    def _publish(self, entry: Lease | Session, facts: Facts | None) -> None:
        if facts is None:
            return
        if isinstance(entry, Lease):
            self._tell_holder(entry, facts)
        elif facts.loss is Loss.DEADLINE:
            self._pass_deadline(entry)
        elif facts.loss:
            self.lose_session(entry, facts.loss)
        else:
            entry.share(facts, self._clock)

    def _tell_holder(self, lease: Lease, facts: Facts) -> None:
        before, lease.facts = lease.facts, facts
        if facts.loss:
            lease.end(End(facts.loss))
            if lease.session and facts.loss in OWN_LOSSES:
                lease.session.must_expire = True
                # An unanswered renewal may have raised its limit, and keeps would prolong it.
                expire_in_session(lease)
            self.forget(lease)
            warn("the lock on %r is lost: %s", lease.resource, EXPLANATIONS[facts.loss])
            self._engine.settle()
            return
        if lease.watchers:
            lease.notify()
        if facts.is_final and not before.is_final:
            warn("the lock on %r is near the policy's limit on holding it", lease.resource)


async def renew_while(
    is_wanted: Callable[[], bool], links: Links, request: wire.Request, timing: Timing, clock: Clock
) -> Term | Loss | None:
    """Retries a renewal until it gives a deadline in the future, or isn't wanted any more."""
    failed = 0
    with Tries(links, request) as tries:
        while True:
            renewal = await _renew_once(links, tries, timing)
            if isinstance(renewal, Loss):
                return renewal
            if isinstance(renewal, Term):
                if clock() < timing.deadline(renewal.sent_at, renewal.remaining):
                    return renewal
                # The answer came after its own deadline, so the lock would be handed out as lost.
                renewal = Failure(len(links.usable()), is_refusal=True)
            if not is_wanted():
                return None
            failed += 1
            if renewal.is_refusal or failed % renewal.connections == 0:
                await tries.pause(timing.retry_after / SECOND)


async def _renew_once(links: Links, tries: Tries, timing: Timing) -> Renewal:
    """Tries a renewal on one link and where its redirects lead."""
    tries.begin_round()
    result = await tries.next(timing.answer_within / SECOND)
    if isinstance(result, Decision) and (renewal := _read(result)):
        return renewal
    return Failure(len(links.usable()), is_refusal=isinstance(result, Decision | Passing))


def _read(decision: Decision) -> Term | Loss | None:
    outcome = decision.outcome
    if isinstance(outcome, wire.Renewed):
        return Term(decision.sent_at, outcome.ttl_ms * MS, outcome.is_final, outcome.queue)
    if isinstance(outcome, wire.Kept):
        return term_of(outcome, decision.sent_at)
    return ending(outcome)


def term_of(kept: wire.Kept, sent_at: int) -> Term:
    return Term(sent_at, kept.ttl_ms * MS, age=kept.age_ms * MS, lost=kept.lost)
