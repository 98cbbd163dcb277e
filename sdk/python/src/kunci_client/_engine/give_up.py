"""The ways in which a client gives up a lease: a release, a transfer, or letting it expire."""

import asyncio
from collections.abc import Callable

from .._clock import SECOND
from .._errors import KunciError
from .._options import Closing, Recipient
from .._state import AWAITS_RELEASE, Loss
from .._transferred import Transferred
from .lease import Lease
from .release import release, release_as_done
from .transfer import transfer


def give_back(
    lease: Lease,
    closing: Closing = 0,
    on_done: Callable[[asyncio.Task[KunciError | None]], None] | None = None,
) -> bool:
    """Starts to release a lease. If that is worth waiting for, `on_done` will be called.

    Returns whether it is.
    """
    if lease.is_given_back:
        return False
    _stop_keeping(lease)
    if lease.is_repeatable:
        lease.keeper.renounce(lease, Loss.RELEASED)
    loss = lease.loss()
    is_awaited = lease.engine.stopping is None and loss is None
    # After its own deadline or a forced end, a release spares others the wait for the server's.
    if lease.engine.stopping is None and (loss is None or loss in AWAITS_RELEASE):
        chore = (
            release_as_done(lease)
            if closing == "done"
            else release(
                lease.keeper.links, lease.resource, lease, lease.session, closing, lease.cause
            )
        )
        task = lease.engine.start_chore(chore, on_done if is_awaited else None)
        lease.release = task if is_awaited else None
    lease.engine.settle()
    return is_awaited


def let_expire(lease: Lease) -> None:
    """Gives up a lease whose work may go on. Others get it after its TTL and lock-delay."""
    if lease.session:
        expire_in_session(lease)
        lease.notify()
    else:
        _stop_keeping(lease)
        lease.engine.settle()


def expire_in_session(lease: Lease) -> None:
    """Counts the TTL and the lock-delay of a lease that would last as long as its session."""
    after = (lease.timing.ttl + lease.lock_delay) / SECOND
    lease.engine.reactor.loop.call_later(after, give_back, lease)


def pass_on(
    lease: Lease,
    to: Recipient,
    on_done: Callable[[asyncio.Task[Transferred | KunciError]], None],
) -> None:
    """Starts to transfer a lease that is still kept."""
    _stop_keeping(lease)
    if lease.is_repeatable:
        lease.keeper.renounce(lease, Loss.TRANSFERRED)
    lease.engine.start_chore(transfer(lease.keeper.links, lease, to), on_done)


def discard_transferred(lease: Lease, new: Transferred) -> None:
    """Starts to release the new lease of a transfer whose caller has gone."""
    if lease.engine.stopping is None:
        lease.engine.start_chore(release(lease.keeper.links, new.resources[0], new, None))


def discard(lease: Lease) -> None:
    """Gives up a lease that never reached its caller, by the rule of `cancel`."""
    if lease.is_repeatable:
        _stop_keeping(lease)
        lease.engine.settle()
    else:
        give_back(lease)


def _stop_keeping(lease: Lease) -> None:
    lease.is_given_back = True
    lease.end()
    if lease.session:
        lease.session.unreleased.discard(lease.key)
    lease.keeper.forget(lease)
