"""The status of a resource, as the cluster tells it."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """The current lease of a resource, as every client may see it."""

    owner: str
    """The owner of the lease."""
    token: int
    """Its fencing token."""
    remaining: float
    """The seconds that it lasts if it isn't renewed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """Whether a resource was held at the moment of the answer, and by whom."""

    holder: Holder | None
    """The current lease, or `None` when nobody holds the resource."""
    queue_length: int
    """The number of waiters."""
    lock_delay: float
    """The seconds for which a lock-delay still keeps the resource closed."""
