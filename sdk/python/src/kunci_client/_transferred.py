"""A lease that was transferred and isn't adopted yet."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from ._errors import Invalid
from ._names import wrong_type


@dataclass(frozen=True, slots=True, kw_only=True)
class Transferred:
    """What `HeldLock.transfer` returns, and `Client.adopt` takes. Nobody renews it in between.

    It can be pickled, or sent as `dataclasses.asdict(it)` and rebuilt with `Transferred(**fields)`.
    """

    resources: Sequence[str]
    lease_id: str = field(repr=False)
    """The new lease id. It is enough to renew and release the lock, so keep it secret."""
    grant_token: int
    """The token of the new lease, as in `HeldLock.grant_token`."""
    token: int
    """The fencing token."""
    ttl: float
    """The lease's TTL in seconds. It has to be adopted within that time."""


def check_transferred(given: Transferred) -> None:
    """Checks the types of a value that has come from another process."""
    if not hasattr(given, "lease_id"):
        raise wrong_type("the lease", given, "a Transferred, such as Transferred(**fields)")
    tokens = (given.token, given.grant_token)
    if not isinstance(given.lease_id, str) or not all(isinstance(each, int) for each in tokens):
        raise Invalid("the lease id or a token is malformed: expected a str and two int")
