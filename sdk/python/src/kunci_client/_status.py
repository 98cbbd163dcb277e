"""The status of a resource, as the cluster reports it."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A current lease of a resource, as every client may see it."""

    owner: str
    token: int
    """The token of this lease, as in `HeldLock.grant_token`."""
    remaining: float
    """The seconds until the lease expires if it isn't renewed."""
    metadata: str | None = None
    """The text that the holder gave as `metadata`, if any."""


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
    """In the mode `permits`: the number of permits taken, and the total."""
    queue_length: int
    """The number of waiters."""
    lock_delay: float
    """The seconds for which a lock-delay or a release with `close_for` still prevents grants."""
    is_closed: bool
    """Whether an operator has blocked new grants on the resource with `kunci close`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Listing:
    """The resources that are held, in a lock-delay or waited for."""

    locks: dict[str, Status]
    """The status of each resource, in the order of their names."""
    revision: int
    """The revision of the first page of 1,000. A watch after it misses no change, but may report
    one that a later page already shows."""
    cursor: str | None = field(default=None, repr=False, compare=False)
    """For a list of several cells: what a watch takes as `after` in place of the revision."""
