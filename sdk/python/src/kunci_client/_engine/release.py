"""Releases leases, and cancels requests that may have been granted. Nothing here raises.

A lease in a session doesn't expire while the session is kept. So there, a release or a cancel that
fails is repeated in the background.
"""

from .. import _wire as wire
from .._clock import MS
from .._errors import Invalid, KunciError, LockLost, Unrecorded, unrecorded
from .._log import warn
from .._options import Closing, Wanted
from .._state import EXPLANATIONS
from .._transferred import Transferred
from .call import NoAnswer
from .decide import retry_briefly, retry_slowly, retry_while
from .lease import Lease
from .links import Links
from .refusals import ending, error_of, is_moving, is_not_here
from .session import Session

_Releasable = Lease | wire.Granted | Transferred


async def release(
    links: Links,
    resource: str,
    lease: _Releasable,
    session: Session | None,
    close_for: int = 0,
    cause: str = "",
) -> KunciError | None:
    """Releases a lease within 5 s, or returns why not."""
    try:
        request = wire.release(resource, lease.lease_id, close_for // MS, _proof(session), cause)
        outcome = await retry_briefly(links, request, also_after=is_not_here)
        if isinstance(outcome, wire.Released):
            return None
        if loss := ending(outcome):
            return LockLost(resource, lease.token, loss)
        raise error_of(outcome)
    except KunciError as error:
        if cause and isinstance(error, Invalid):
            # A cause is only a note, which a node may be too old for.
            return await release(links, resource, lease, session, close_for)
        if close_for and isinstance(error, Invalid):
            # The policy allows no such time. The lease goes on, and nobody renews it.
            return await release(links, resource, lease, session) or error.with_traceback(None)
        then = "its lease will expire"
        if session and not session.facts.loss:
            then = "the client keeps trying"
            session.while_kept(_release_later(links, resource, lease, session, close_for, cause))
        warn("the lock on %r wasn't released, so %s: %s", resource, then, str(error))
        return error.with_traceback(None)


async def release_as_done(lease: Lease) -> Unrecorded | None:
    """Reports a job's success until it is answered or the lease's deadline has passed."""
    links, session, clock = lease.keeper.links, lease.session, lease.engine.clock
    request = wire.release_as_done(lease.resource, lease.lease_id, _proof(session))
    with lease.engine.reactor.delaying_exit():
        last = await retry_while(lambda: clock() < lease.facts.deadline, links, request)
    if isinstance(last, wire.Released):
        return None
    if isinstance(last, wire.Refusal) and (loss := ending(last)):
        return unrecorded(lease.resource, f"its lock is lost: {EXPLANATIONS[loss]}", last.code)
    if session:
        session.while_kept(_release_later(links, lease.resource, lease, session, "done"))
    if last is None or isinstance(last, NoAnswer):
        return unrecorded(lease.resource, "no server has answered before its lease ended")
    error = error_of(last)
    return unrecorded(lease.resource, error, error.code)


async def _release_later(
    links: Links,
    resource: str,
    lease: _Releasable,
    session: Session,
    closing: Closing,
    cause: str = "",
) -> None:
    if closing == "done":
        request = wire.release_as_done(resource, lease.lease_id, session.proof)
    else:
        request = wire.release(resource, lease.lease_id, closing // MS, session.proof, cause)

    def is_field_refused(outcome: wire.Outcome) -> bool:
        return bool(closing or cause) and isinstance(error_of(outcome), Invalid)

    outcome = await retry_slowly(links, request, lambda it: _is_answer(it) or is_field_refused(it))
    if is_field_refused(outcome):
        await _release_later(links, resource, lease, session, 0)


async def cancel(
    links: Links, wanted: Wanted, request: wire.Request, session: Session | None
) -> None:
    """Sends a cancel for 5 s, and releases the request's grant if that came first.

    A grant under the caller's own request id is left: a repeat, even in another process, may hold
    it by now, and no server would tell that holder of the release.
    """

    async def release_grant(outcome: wire.Outcome) -> None:
        if isinstance(outcome, wire.Granted) and outcome.is_usable() and not wanted.request_id:
            await release(links, wanted.narrowed_to(outcome.members).resource, outcome, session)

    async def cancel_later() -> None:
        await release_grant(await retry_slowly(links, request, _is_answer))

    try:
        outcome = await retry_briefly(links, request, also_after=None if session else is_moving)
        if session and is_not_here(outcome):
            # The cancel wasn't recorded. A grant is unlikely, but would never expire.
            session.while_kept(cancel_later())
        elif session and not _is_answer(outcome):
            raise error_of(outcome)
    except KunciError as error:
        then = "any grant will expire"
        if session and not session.facts.loss:
            then = "the client keeps trying"
            session.while_kept(cancel_later())
        warn("a request for %r wasn't cancelled, so %s: %s", wanted.resource, then, str(error))
    else:
        await release_grant(outcome)


def _is_answer(outcome: wire.Outcome) -> bool:
    """Says whether a release or a cancel has done all that it can."""
    return not isinstance(outcome, wire.Refusal) or ending(outcome) is not None


def _proof(session: Session | None) -> wire.Proof | None:
    return session.proof if session else None
