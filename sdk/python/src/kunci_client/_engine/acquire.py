"""Acquires, from the first try to leases that the caller can rely on.

However an acquire ends, it leaves no request behind: one that a server may know is cancelled.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import TypeAlias

from .. import _wire as wire
from .._clock import MS, SECOND
from .._errors import (
    Cancelled,
    Certainty,
    Invalid,
    KunciError,
    LeaseEnded,
    Refused,
    Retry,
    TimedOut,
    Unavailable,
    Unreachable,
)
from .._log import warn
from .._names import new_request_id
from .._options import WAIT_SECONDS_MAX, Wait, Wanted
from .._renewer import Term
from .._state import Loss
from .._timing import Timing
from .._transferred import Transferred
from .cells import Cell
from .decide import Retries, decide, limits_of, retry_briefly
from .engine import Engine
from .keeper import renew_while
from .lease import Lease
from .links import Links
from .refusals import (
    BEST_EFFORT,
    NOT_GRANTED,
    PAUSE,
    NotHere,
    astray,
    best_effort,
    error_of,
    raise_if_not_here,
    session_ending,
    timed_out,
)
from .routing import routed
from .session import Session
from .tries import Decision, Tries

# A candidate asks again after this time, even if a server names a longer one.
_CAMPAIGN_PAUSE_MAX = 60.0
# A campaign logs no more than one error in this time.
_CAMPAIGN_WARNS_EVERY = 60.0
# The pause of a waiter after its retries have failed. A new leader counts it as attached for 2 s.
_OUTAGE_PAUSE = 0.5
# No wait takes more characters in a line.
_LONGEST_WAIT = WAIT_SECONDS_MAX * SECOND - MS
# The least wait that is left after a redirect or a move. A busy node lets a shorter one time out
# even if the lock is free.
_LATER_WAIT_MIN = 100 * MS
_REDIRECT_WITHIN = 1.0

# Is told each error that a wait outlasts.
_OnOutage: TypeAlias = Callable[[KunciError], None] | None


async def adopt(wanted: Wanted, transferred: Transferred, engine: Engine) -> Lease:
    """Keeps a transferred lease. A failure releases nothing, so that the caller can try again."""
    ttl_ms = wanted.timing.ttl // MS
    grant = wire.Granted(
        transferred.grant_token,
        transferred.lease_id,
        ttl_ms,
        is_repeated=False,
        epoch=transferred.token,
    )
    if not grant.is_usable():
        raise Invalid("the lease id or a token is malformed: expected the values of a transfer")
    return await routed(engine, wanted.resource, partial(_adopt_in, wanted, grant, engine))


async def _adopt_in(wanted: Wanted, grant: wire.Granted, engine: Engine, cell: Cell) -> Lease:
    request = wire.renew(wanted.resource, grant.lease_id, grant.ttl_ms)
    await cell.links.first_lookup()
    sent_at = engine.clock()
    # Unlike an acquirer, this caller may lack the right to renew, and must get that error.
    outcome = await retry_briefly(cell.links, request)
    if not isinstance(outcome, wire.Renewed):
        raise_if_not_here(outcome)
        raise error_of(outcome)
    term = Term(sent_at, outcome.ttl_ms * MS, outcome.is_final, outcome.queue)
    if not _is_exact(term, wanted.timing, engine):
        term = await _renew_at_once(cell.links, request, wanted.timing, engine)
    return cell.keeper.keep(wanted, grant, term, is_repeatable=True)


async def campaign(wanted: Wanted, engine: Engine) -> Lease:
    """Acquires a lock, through every error that may be retried."""
    now, quiet_until = engine.reactor.loop.time, 0.0

    def report(error: KunciError) -> None:
        nonlocal quiet_until
        if now() >= quiet_until:
            quiet_until = now() + _CAMPAIGN_WARNS_EVERY
            warn("the campaign for %r goes on after an error: %s", wanted.resource, str(error))

    while True:
        try:
            return await acquire(wanted, engine, report)
        except KunciError as error:
            if error.retry is Retry.NEVER:
                raise
            report(error)
            await asyncio.sleep(min(max(error.retry_after, PAUSE), _CAMPAIGN_PAUSE_MAX))


async def acquire(wanted: Wanted, engine: Engine, on_outage: _OnOutage = None) -> Lease:
    """Acquires a lock, as soon as the client may ask for it."""
    if wanted.wait is Wait.TRY:
        return await _ask(wanted, engine)
    waited = 0
    if engine.waits.locked() and isinstance(wanted.wait, int):
        began_at = engine.clock()
        try:
            async with asyncio.timeout(wanted.wait / SECOND):
                await engine.waits.acquire()
        except TimeoutError:
            raise timed_out() from None
        waited = engine.clock() - began_at
    else:
        await engine.waits.acquire()
    try:
        return await _ask(wanted, engine, waited, on_outage)
    finally:
        engine.waits.release()


async def _ask(
    wanted: Wanted, engine: Engine, waited: int = 0, on_outage: _OnOutage = None
) -> Lease:
    """Sends one request after another, until there is a lease or the wait is over."""
    began_at = asked_at = engine.clock()
    has_lost_session = was_queued = False
    while True:
        wait = _rest_of(wanted.wait, waited + asked_at - began_at)
        request = _Request(wanted, wait, engine, was_queued=was_queued)
        try:
            return await request.run(on_outage)
        except TimedOut:
            # Below feature level 9, a wait without a limit ends at the policy's longest wait.
            # A standby's wait ends with its job's period.
            if wanted.request_id or wanted.schedule or wait is not Wait.NO_LIMIT:
                raise
        except Cancelled:
            if wanted.request_id or wait is Wait.TRY or not request.was_dropped:
                raise
        except LeaseEnded:
            if request.session and request.session.facts.loss and not has_lost_session:
                has_lost_session, asked_at = True, engine.clock()
                continue
            # The lease was granted while no connection was up, and has ended since.
            if wanted.request_id or wait is Wait.TRY:
                raise
        finally:
            was_queued = request.was_queued
        if (engine.clock() - asked_at) / SECOND < PAUSE:
            await asyncio.sleep(PAUSE)
        asked_at = engine.clock()


def _rest_of(wait: Wait | int, waited: int) -> Wait | int:
    if not isinstance(wait, int):
        return wait
    if wait - waited < MS:
        raise timed_out()
    return wait - waited


def _is_outage(error: KunciError) -> bool:
    is_temporary = isinstance(error, Refused) and error.retry is Retry.AFTER
    is_decided = error.code in NOT_GRANTED
    return (is_temporary and not is_decided) or isinstance(error, Unavailable | Unreachable)


def _suits_session(wanted: Wanted, engine: Engine) -> bool:
    # A lock under the caller's own request id has to outlive this process's sessions.
    if wanted.request_id:
        return False
    if not wanted.also:
        return True
    # Names that fit a line only without a session are locked without one.
    request = _line(wanted, _LONGEST_WAIT, new_request_id(), engine, wire.LONGEST_PROOF)
    return request.bytes_max() <= _line_bytes_max(wanted)


def _line_bytes_max(wanted: Wanted) -> int:
    return wire.POOL_LINE_BYTES_MAX if wanted.any else wire.LINE_BYTES_MAX


def _line(
    wanted: Wanted, wait: Wait | int, request_id: str, engine: Engine, proof: wire.Proof | None
) -> wire.Request:
    return wire.acquire(
        wanted.resource,
        ttl_ms=wanted.timing.ttl // MS,
        wait_ms=wait // MS if isinstance(wait, int) else wait,
        request_id=request_id,
        owner=wanted.owner or engine.owner,
        delay_ms=wanted.lock_delay // MS,
        mode=wanted.mode,
        also=wanted.also,
        count=wanted.any,
        metadata=wanted.metadata,
        schedule=wanted.schedule,
        proof=proof,
    )


class _Request:
    """Asks under one request id, in as many cells as that takes."""

    def __init__(
        self, wanted: Wanted, wait: Wait | int, engine: Engine, *, was_queued: bool
    ) -> None:
        self._wanted, self._wait, self._engine = wanted, wait, engine
        self._id = wanted.request_id or new_request_id()
        self._began_at, self._cells_asked = engine.clock(), 0
        # The end of the wait, on the loop's clock.
        self._ends_at = engine.reactor.loop.time() + limits_of(wait)[0]
        # This request, or an earlier one of the same acquire, may have been in a queue.
        self.was_queued = was_queued
        # It was taken out of the queue while it had no open call.
        self.was_dropped = False
        # The session of the newest try.
        self.session: Session | None = None
        # The cells that may have the request. None gets a cancel before the end, because a redirect
        # may lead back to it, or after a grant, which shows that no other cell owns the resource.
        self._to_cancel: dict[Cell, Session | None] = {}

    async def run(self, on_outage: _OnOutage) -> Lease:
        try:
            return await self._ask_through_outages(on_outage)
        except (Exception, asyncio.CancelledError) as error:
            for cell, session in self._to_cancel.items():
                self._engine.take_back(cell, self._wanted, self._id, session)
            if self._to_cancel and isinstance(error, Unavailable | Unreachable):
                error.certainty = Certainty.UNKNOWN
            raise
        finally:
            for session in filter(None, self._to_cancel.values()):
                session.leave(self._id, self._engine.clock())

    async def _ask_through_outages(self, on_outage: _OnOutage) -> Lease:
        """Asks again while a request that may be in a queue has some of its wait left."""
        now = self._engine.reactor.loop.time
        left, _ = limits_of(self._wait)
        while True:
            try:
                return await routed(self._engine, self._wanted.resource, self._ask_in, left)
            except KunciError as error:
                if not self.was_queued or not _is_outage(error) or now() >= self._ends_at:
                    raise
                if on_outage:
                    on_outage(error)
            await asyncio.sleep(min(_OUTAGE_PAUSE, self._ends_at - now()))
            left = self._ends_at - now()

    async def _ask_in(self, cell: Cell) -> Lease:
        wanted, engine = self._wanted, self._engine
        self._cells_asked += 1
        if self._wait is not Wait.NO_LIMIT:
            await cell.links.first_lookup()
        session = self.session = await _find_session(wanted, engine, cell)
        if (earlier := self._to_cancel.get(cell)) and earlier.facts.loss:
            # A request id stays with the session in which it was first sent.
            raise LeaseEnded(earlier.facts.loss)
        wait = self._wait_left(cell)
        request = _line(wanted, wait, self._id, engine, session.proof if session else None)
        if wanted.also and (size := request.bytes_max()) > _line_bytes_max(wanted):
            raise Invalid(
                f"the names make a request of {size} bytes, and {_line_bytes_max(wanted)} fit: "
                "use fewer or shorter names, or less metadata"
            )
        retries = Retries(engine.retry_timeout)
        if session:
            session.acquires.add(self._id)
        try:
            while True:
                decision = await self._decide(cell, request, wait, retries)
                grant = self._grant_in(decision.outcome, cell, retries.certainty)
                if not session:
                    return await self._hand_out(grant, decision.sent_at, cell)
                granted = wanted.narrowed_to(grant.members)
                kept = cell.keeper.keep_in(session, granted, grant, decision.sent_at)
                if isinstance(kept, Lease):
                    return kept
                if isinstance(kept, Loss):
                    engine.discard_grant(cell, granted, grant, session)
                    raise LeaseEnded(kept)
                # A keep doesn't show that the grant has lasted, so the request is then repeated.
                retries.note_unknown()
                await self._wait_for_keep(kept)
                wait = self._wait_left(cell)
        except (Exception, asyncio.CancelledError) as error:
            is_refused = isinstance(error, NotHere) or (
                isinstance(error, KunciError) and error.certainty is Certainty.NOT_APPLIED
            )
            # After a try without an answer even a refusal isn't certain: that try may still arrive.
            if not is_refused or retries.certainty is Certainty.UNKNOWN:
                self._to_cancel[cell] = session
                if session and self._may_go_elsewhere(error):
                    # Another cell may repeat a grant of this session, whose end would release it.
                    session.must_expire = True
            raise
        finally:
            # A request that the cell may have stays in its session between two tries.
            if session and cell not in self._to_cancel:
                session.leave(self._id, engine.clock())

    async def _decide(
        self, cell: Cell, request: wire.Request, wait: Wait | int, retries: Retries
    ) -> Decision:
        """Is `decide`, and notes what its tries show about the request's place in the queue."""
        waiters = 0 if wait is Wait.TRY else 1
        cell.links.view.waiters += waiters
        retries.had_outage = self.was_queued
        try:
            decision = await decide(cell.links, request, wait, retries)
        finally:
            cell.links.view.waiters -= waiters
            self.was_queued |= retries.may_be_queued
        match decision.outcome:
            case wire.Refusal(code="cancelled", is_repeated=True):
                self.was_queued = self.was_dropped = True
            case wire.Granted() | wire.Refusal(code="timed_out" | "lease_ended"):
                self.was_queued = True
        return decision

    async def _hand_out(self, grant: wire.Granted, sent_at: int, cell: Cell) -> Lease:
        wanted, engine = self._wanted.narrowed_to(grant.members), self._engine
        term, timing = Term(sent_at, grant.ttl_ms * MS), wanted.timing
        # The client doesn't know when the lease began during a wait, and a repeated answer may
        # leave little time. A renewal gives the lease its full time and an exact deadline.
        if not _is_exact(term, timing, engine):
            request = wire.renew(wanted.resource, grant.lease_id)
            waits_for = self._ends_at - cell.links.loop.time()
            term = await _renew_at_once(cell.links, request, timing, engine, waits_for)
        return cell.keeper.keep(wanted, grant, term, is_repeatable=wanted.request_id is not None)

    async def _wait_for_keep(self, revival: asyncio.Task[None]) -> None:
        """Waits until the session has a new deadline or has ended. One try always has its time."""
        engine, timing = self._engine, self._wanted.timing
        one_try = (timing.retry_after + timing.answer_within) / SECOND
        within = _confirm_within(timing, engine, self._ends_at - engine.reactor.loop.time())
        await asyncio.wait([revival], timeout=max(within, one_try))
        if not revival.done():
            raise _unconfirmed()

    def _may_go_elsewhere(self, error: BaseException) -> bool:
        knows_others = len(self._engine.cells.all()) > 1
        return isinstance(error, NotHere) or (isinstance(error, Unreachable) and knows_others)

    def _wait_left(self, cell: Cell) -> Wait | int:
        is_first = self._cells_asked == 1 and cell is self._engine.cells.home
        if not isinstance(self._wait, int) or (is_first and not cell.sessions):
            return self._wait
        # A session's begin counts towards the wait, but even after a slow one a free lock is taken.
        at_least = MS if is_first else min(self._wait, _LATER_WAIT_MIN)
        return max(self._wait - (self._engine.clock() - self._began_at) // MS * MS, at_least)

    def _grant_in(self, outcome: wire.Outcome, cell: Cell, certainty: Certainty) -> wire.Granted:
        if outcome is BEST_EFFORT:
            raise best_effort(certainty)
        if not isinstance(outcome, wire.Granted):
            raise_if_not_here(outcome)
            if self.session and (loss := session_ending(outcome)):
                cell.keeper.lose_session(self.session, loss)
            raise error_of(outcome)
        if not outcome.is_usable() or len(outcome.members) != self._wanted.any:
            raise astray()
        return outcome


async def _find_session(wanted: Wanted, engine: Engine, cell: Cell) -> Session | None:
    if not cell.sessions or not _suits_session(wanted, engine):
        return None
    try:
        return await cell.sessions.find(wanted.timing)
    except Unavailable:
        # A cell without a leader begins no session, but still redirects a request with a name.
        if cell.links.view.federation:
            with Tries(cell.links, wire.status(wanted.resource)) as tries:
                if isinstance(result := await tries.next(_REDIRECT_WITHIN), Decision):
                    raise_if_not_here(result.outcome)
        raise


def _is_exact(term: Term, timing: Timing, engine: Engine) -> bool:
    return engine.clock() - term.sent_at <= timing.margin and term.remaining >= timing.ttl // 2


async def _renew_at_once(
    links: Links, request: wire.Request, timing: Timing, engine: Engine, waits_for: float = 0
) -> Term:
    """Retries a renewal until the lease ends, or both the retry timeout and the wait are over."""
    now = links.loop.time
    give_up_at = now() + _confirm_within(timing, engine, waits_for)
    renewal = await renew_while(lambda: now() < give_up_at, links, request, timing, engine.clock)
    if renewal is None:
        raise _unconfirmed()
    if isinstance(renewal, Loss):
        raise LeaseEnded(renewal)
    return renewal


def _confirm_within(timing: Timing, engine: Engine, waits_for: float) -> float:
    return min(timing.ttl / SECOND, max(engine.retry_timeout, waits_for))


def _unconfirmed() -> Unreachable:
    message = "the lock was granted, and no server has answered in time since"
    return Unreachable(message, certainty=Certainty.UNKNOWN, retry=Retry.ANYTIME)
