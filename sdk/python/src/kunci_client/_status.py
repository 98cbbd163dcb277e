"""The status of a resource, as the cluster tells it."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A current lease of a resource, as every client may see it."""

    owner: str
    """The owner of the lease."""
    token: int
    """Its own token, as in `HeldLock.grant_token`."""
    remaining: float
    """The seconds that it lasts if it isn't renewed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """Whether a resource was held at the moment of the answer, and by whom."""

    holder: Holder | None
    """The oldest current lease, or `None` when nobody holds the resource."""
    mode: str | None
    """How the resource is held: `exclusive`, `shared` or `permits`; `None` when it isn't."""
    holder_count: int
    """The number of current leases."""
    permits: tuple[int, int] | None
    """In the mode `permits`: how many are taken, and of how many."""
    queue_length: int
    """The number of waiters."""
    lock_delay: float
    """The seconds for which a lock-delay, or a release with `close_for`, still keeps it closed."""
    is_closed: bool
    """Whether an operator has closed the resource, so that it gives no new grants."""
