"""Acquires, from the first try to leases that the caller can rely on.

However an acquire ends, it leaves no request behind: one that a server may know is cancelled.
"""

import asyncio

from .. import _wire as wire
from .._clock import MS, SECOND
from .._errors import Certainty, Invalid, KunciError, LeaseEnded, Retry, TimedOut, Unreachable
from .._log import warn
from .._names import new_request_id
from .._options import Wait, Wanted
from .._renewer import Failure, Term
from .._state import Loss
from .._timing import Timing
from .._transferred import Transferred
from .decide import Patience, decide, insist
from .engine import Engine
from .keeper import renew_once
from .lease import Lease
from .refusals import BEST_EFFORT, PAUSE, astray, best_effort, error_of, session_ending, timed_out
from .session import Session
from .tries import Tries

# A candidate asks again after this time, even if a server names a longer one.
_CAMPAIGN_PAUSE_MAX = 60.0
# No wait takes more characters in a line.
_LONGEST_WAIT = 99_999_999_999 * MS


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
    request = wire.renew(wanted.resource, grant.lease_id, ttl_ms)
    await engine.links.first_lookup()
    sent_at = engine.clock()
    # Unlike an acquirer, this caller may lack the right to renew, and must get that error.
    outcome = await insist(engine.links, request)
    if not isinstance(outcome, wire.Renewed):
        raise error_of(outcome)
    term = Term(sent_at, outcome.ttl_ms * MS, outcome.is_final, outcome.queue)
    if not _is_exact(term, wanted.timing, engine):
        term = await _renew_at_once(request, wanted.timing, engine)
    return engine.keeper.keep(wanted, grant, term, is_repeatable=True)


async def campaign(wanted: Wanted, engine: Engine) -> Lease:
    """Acquires a lock, through every error that may be retried."""
    while True:
        try:
            return await acquire(wanted, engine)
        except KunciError as error:
            if error.retry is Retry.NEVER:
                raise
            warn("the campaign for %r goes on after an error: %s", wanted.resource, str(error))
            await asyncio.sleep(min(max(error.retry_after, PAUSE), _CAMPAIGN_PAUSE_MAX))


async def acquire(wanted: Wanted, engine: Engine) -> Lease:
    """Acquires a lock, as soon as the client may ask for it."""
    if wanted.wait is Wait.TRY:
        await engine.links.first_lookup()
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
        return await _ask(wanted, engine, waited)
    finally:
        engine.waits.release()


async def _ask(wanted: Wanted, engine: Engine, waited: int = 0) -> Lease:
    """Sends one request after another, until there is a lease or the wait is over."""
    began_at = asked_at = engine.clock()
    sessions = engine.sessions if engine.sessions and _suits_session(wanted, engine) else None
    has_lost_session = False
    while True:
        wait = _rest_of(wanted.wait, waited + asked_at - began_at)
        session = await sessions.find(wanted.timing) if sessions else None
        if sessions and isinstance(wait, int):
            # The begin counts towards the wait, but even after a slow one a free lock is taken.
            wait = max(wait - (engine.clock() - asked_at) // MS * MS, MS)
        try:
            return await _request(wanted, wait, engine, session)
        except TimedOut:
            # Without a limit, only the policy's longest wait is over.
            if wanted.request_id or wait is not Wait.NO_LIMIT:
                raise
        except LeaseEnded:
            if session and session.facts.loss and not has_lost_session:
                has_lost_session, asked_at = True, engine.clock()
                continue
            # The lease was granted while no connection was up, and has ended since.
            if wanted.request_id or wait is Wait.TRY:
                raise
        if (engine.clock() - asked_at) / SECOND < PAUSE:
            await asyncio.sleep(PAUSE)
        asked_at = engine.clock()


def _rest_of(wait: Wait | int, waited: int) -> Wait | int:
    if not isinstance(wait, int):
        return wait
    if wait - waited < MS:
        raise timed_out()
    return wait - waited


def _suits_session(wanted: Wanted, engine: Engine) -> bool:
    # A lock under the caller's own request id has to outlive this process's sessions.
    if wanted.request_id:
        return False
    if not wanted.also:
        return True
    # Names that fit a line only without a session are locked without one.
    request = _line(wanted, _LONGEST_WAIT, new_request_id(), engine, wire.LONGEST_PROOF)
    return request.bytes_max() <= wire.LINE_BYTES_MAX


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
        metadata=wanted.metadata,
        proof=proof,
    )


async def _request(
    wanted: Wanted, wait: Wait | int, engine: Engine, session: Session | None
) -> Lease:
    """Asks under one request id."""
    request_id = wanted.request_id or new_request_id()
    request = _line(wanted, wait, request_id, engine, session.proof if session else None)
    if wanted.also and (size := request.bytes_max()) > wire.LINE_BYTES_MAX:
        raise Invalid(
            f"the names make a request of {size} bytes, and {wire.LINE_BYTES_MAX} fit: "
            "use fewer or shorter names, or less metadata"
        )
    patience = Patience(engine.patience)
    if session:
        session.acquires += 1
    try:
        decision = await decide(engine.links, request, wait, patience)
        if decision.outcome is BEST_EFFORT:
            raise best_effort(patience.certainty)
        if not isinstance(decision.outcome, wire.Granted):
            if session and (loss := session_ending(decision.outcome)):
                engine.keeper.lose_session(session, loss)
            raise error_of(decision.outcome)
        if not decision.outcome.is_usable():
            raise astray()
        if session:
            return engine.keeper.keep_in(session, wanted, decision.outcome, decision.sent_at)
        return await _hand_out(wanted, decision.outcome, decision.sent_at, engine)
    except (Exception, asyncio.CancelledError) as error:
        # After a try without an answer even a refusal isn't certain: that try may still arrive.
        is_refused = isinstance(error, KunciError) and error.certainty is Certainty.NOT_APPLIED
        if not is_refused or patience.certainty is Certainty.UNKNOWN:
            engine.take_back(wanted, request_id, session)
        raise
    finally:
        if session:
            session.acquires -= 1
            session.used_at = engine.clock()


async def _hand_out(wanted: Wanted, grant: wire.Granted, sent_at: int, engine: Engine) -> Lease:
    term, timing = Term(sent_at, grant.ttl_ms * MS), wanted.timing
    # The client doesn't know when the lease began during a wait, and a repeated answer may leave
    # little time. A renewal gives the lease its full time and an exact deadline.
    if not _is_exact(term, timing, engine):
        term = await _renew_at_once(wire.renew(wanted.resource, grant.lease_id), timing, engine)
    return engine.keeper.keep(wanted, grant, term, is_repeatable=wanted.request_id is not None)


def _is_exact(term: Term, timing: Timing, engine: Engine) -> bool:
    return engine.clock() - term.sent_at <= timing.margin and term.remaining >= timing.ttl // 2


async def _renew_at_once(request: wire.Request, timing: Timing, engine: Engine) -> Term:
    """Retries a renewal until the retry timeout or the lease ends."""
    links = engine.links
    give_up_at = links.loop.time() + min(timing.ttl / SECOND, engine.patience)
    failed = 0
    with Tries(links, request) as tries:
        while True:
            renewal = await renew_once(links, tries, timing)
            if isinstance(renewal, Loss):
                raise LeaseEnded(renewal)
            if isinstance(renewal, Term):
                if engine.clock() < timing.deadline(renewal.sent_at, renewal.remaining):
                    return renewal
                # The answer came after its own deadline, so the lock would be handed out as lost.
                renewal = Failure(len(links.usable()), is_refusal=True)
            if links.loop.time() >= give_up_at:
                message = "the lock was granted, and no server has answered in time since"
                raise Unreachable(message, certainty=Certainty.UNKNOWN, retry=Retry.ANYTIME)
            failed += 1
            if renewal.is_refusal or failed % renewal.connections == 0:
                await asyncio.sleep(timing.retry_after / SECOND)
