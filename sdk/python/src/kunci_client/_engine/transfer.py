"""Transfers a lease to another owner. Nothing here raises."""

from .. import _wire as wire
from .._clock import MS, SECOND
from .._errors import Certainty, KunciError
from .._names import new_request_id
from .._options import Recipient
from .._transferred import Transferred
from .decide import retry_briefly
from .lease import Lease
from .links import Links
from .refusals import astray, ending, error_of, is_not_here
from .release import release


async def transfer(links: Links, lease: Lease, to: Recipient) -> Transferred | KunciError:
    """Transfers a lease that has ended for its holder, or returns why not."""
    request = wire.transfer(
        lease.resource,
        lease.lease_id,
        ttl_ms=None if to.ttl is None else to.ttl // MS,
        owner=to.owner,
        caller=to.caller,
        request_id=new_request_id(),
    )
    try:
        outcome = await retry_briefly(links, request, also_after=is_not_here)
        is_granted = isinstance(outcome, wire.Granted) and outcome.is_usable()
        if not is_granted and not isinstance(outcome, wire.Refusal):
            raise astray()
    except KunciError as undecided:
        # The old lease or the new one expires, but a session would keep the old one for ever.
        if lease.session:
            lease.session.while_kept(release(links, lease.resource, lease, lease.session))
        return undecided.with_traceback(None)
    if isinstance(outcome, wire.Granted):
        return Transferred(
            resources=lease.resources,
            lease_id=outcome.lease_id,
            grant_token=outcome.token,
            token=outcome.epoch,
            # The answer has what is left of the TTL, which is less after a repeat.
            ttl=(to.ttl or lease.timing.ttl) / SECOND,
        )
    if loss := ending(outcome):
        return lease.lost_by(loss)
    error = error_of(outcome)
    # Only a release that succeeds shows that no earlier try without an answer has taken effect.
    if await release(links, lease.resource, lease, lease.session):
        error.certainty = Certainty.UNKNOWN
    return error
