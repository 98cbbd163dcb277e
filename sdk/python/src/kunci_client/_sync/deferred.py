"""Defers a release until the end of Django's transactions, so that they commit under the lock."""

from typing import TYPE_CHECKING

from .._django import Transaction, open_transactions
from .._engine.job import Claim
from .._errors import Invalid, KunciError, Refused, Retry
from .._log import alert
from .._options import Closing, Schedule, Wait
from .._state import Loss

if TYPE_CHECKING:
    from .held import HeldLock


class DeferredRelease:
    """Releases a lock when the last of its transactions has ended."""

    def __init__(self, lock: "HeldLock", closing: Closing, transactions: list[Transaction]) -> None:
        self.lock, self.closing, self._transactions = lock, closing, transactions
        for transaction in transactions:
            transaction.followers.append(self)

    def check(self) -> None:
        if loss := self.lock._lease.loss():
            raise self.lock._lease.lost_by(loss)

    def undo(self) -> None:
        # A job whose writes are undone isn't done.
        self.closing = 0

    def end(self, transaction: Transaction, *, is_committed: bool) -> None:
        self._transactions.remove(transaction)
        if not is_committed:
            self.undo()
        if self._transactions:
            return
        try:
            self.lock._release_now(self.closing)
        except KunciError as error:
            # An error would tell the program that its commit has failed.
            if is_committed and self.lock.loss is not Loss.TRANSFERRED:
                message = "the release of %r failed after its transaction had committed: %s"
                alert(message, self.lock.resource, str(error))

    def withdraw(self) -> None:
        while self._transactions:
            self._transactions.pop().followers.remove(self)


def defer_release(lock: "HeldLock", closing: Closing) -> bool:
    """Returns `False` if there is no transaction to wait for, or the lock has ended."""
    transactions = open_transactions()
    if not transactions or lock._lease.ending():
        return False
    # As without a transaction, the first release of a lock counts.
    if all(release.lock is not lock for release in _deferred_in(transactions)):
        DeferredRelease(lock, closing, transactions)
    return True


def take_again(claim: Claim) -> "HeldLock | None":
    """Returns the claimed lock if only this thread's transaction still holds it.

    Raises:
        Invalid: The request would wait for a lock that this thread's transaction holds.
        LockInDoubt: The transaction's lock is uncertain or lost.
        Refused: The request starts a job that can't run under the transaction's lock.
    """
    if not (transactions := open_transactions()):
        return None
    wanted = claim.wanted
    names = {wanted.resource, *wanted.also}
    for release in _deferred_in(transactions):
        lock, end = release.lock, release.lock._lease.ending()
        held = lock._claim
        is_given_up = end is not None and end.is_by_holder
        if held.endpoints != claim.endpoints or names.isdisjoint(lock.resources) or is_given_up:
            continue
        is_covered = names <= set(lock.resources) and held.wanted.mode in ("exclusive", wanted.mode)
        if wanted.schedule:
            _refuse_start(release, wanted.schedule)
        if is_covered and not release.closing:
            lock.check()
            release.withdraw()
            # A rollback to a savepoint may have undone the success of its earlier block.
            lock._block_closing, lock._own_closing = 0, None
            return lock
        if wanted.wait is not Wait.TRY:
            raise Invalid(
                f"the lock on {lock.resource!r} is held until this Django transaction ends, so "
                "this request would wait for itself: take one lock that covers both uses first"
            )
    return None


def _refuse_start(release: DeferredRelease, schedule: Schedule) -> None:
    """Answers in place of the server, which would let the start stand by for its own transaction.

    Returns only if the job may run again under the lock of its failed run. With a calendar or
    a period it may not, because the server has to count each attempt.
    """
    held = release.lock._claim.wanted.schedule
    if held and held.has_times_of(schedule) and release.closing and not schedule.is_again:
        release.lock.check()
        raise Refused("the job is done when this Django transaction commits", code="done")
    if release.closing or not schedule.at_least_ms or held != schedule:
        message = "held: its lock is held until this Django transaction ends, so call it after that"
        raise Refused(message, code="held", retry=Retry.ANYTIME)


def _deferred_in(transactions: list[Transaction]) -> list[DeferredRelease]:
    followers = (each for transaction in transactions for each in transaction.followers)
    return [each for each in followers if isinstance(each, DeferredRelease)]
