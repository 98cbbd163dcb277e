"""Releases leases, and cancels requests that may have been granted. Nothing here raises."""

from .. import _wire as wire
from .._clock import MS
from .._errors import Invalid, KunciError, LockLost
from .._log import warn
from .._transferred import Transferred
from .decide import insist
from .lease import Lease
from .links import Links
from .refusals import ending, error_of


async def release(
    links: Links, resource: str, lease: Lease | wire.Granted | Transferred, close_for: int = 0
) -> KunciError | None:
    """Releases a lease within 5 s, or returns why not."""
    try:
        outcome = await insist(links, wire.release(resource, lease.lease_id, close_for // MS))
        if isinstance(outcome, wire.Released):
            return None
        if loss := ending(outcome):
            return LockLost(resource, lease.token, loss)
        raise error_of(outcome)
    except KunciError as error:
        if close_for and isinstance(error, Invalid):
            # The policy allows no such time. The lease goes on, and nobody renews it.
            return await release(links, resource, lease) or error.with_traceback(None)
        warn("the lock on %r wasn't released, so its lease will expire: %s", resource, str(error))
        return error.with_traceback(None)


async def cancel(
    links: Links, resource: str, *, request_id: str, owner: str
) -> wire.Granted | None:
    """Cancels a request within 5 s, and returns its grant if that came first."""
    try:
        outcome = await insist(links, wire.cancel(resource, request_id=request_id, owner=owner))
    except KunciError as error:
        warn(
            "a request for %r wasn't cancelled, so any grant will expire: %s", resource, str(error)
        )
        return None
    return outcome if isinstance(outcome, wire.Granted) and outcome.is_usable() else None
