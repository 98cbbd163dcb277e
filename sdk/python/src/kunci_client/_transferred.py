"""A lease on its way from one holder to the next."""

from collections.abc import Sequence
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Transferred:
    """What `HeldLock.transfer` returns, and `Client.adopt` takes. Nobody renews it in between.

    It can be pickled, or sent as `dataclasses.asdict(it)` and rebuilt with `Transferred(**fields)`.
    """

    resources: Sequence[str]
    """The locked resources."""
    lease_id: str = field(repr=False)
    """The new lease id. It is enough to renew and release the lock, so keep it secret."""
    grant_token: int
    """The new lease's own token."""
    token: int
    """The fencing token."""
    ttl: float
    """The lease's TTL in seconds. It has to be adopted within that time."""
