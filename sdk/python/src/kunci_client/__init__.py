"""The client of kunci, a distributed lock service.

`Client` is for threads and `AsyncClient` for asyncio. Both renew their locks on a thread of the
library, so a blocked caller or event loop loses no lock. Times are seconds or `timedelta`s.
`kunci_client.testing` starts a server for tests.
"""

from ._async.client import AsyncClient
from ._async.election import AsyncElection
from ._async.held import AsyncFlag, AsyncHeldLock
from ._errors import (
    Cancelled,
    Certainty,
    Closed,
    Invalid,
    KunciError,
    LeaseEnded,
    LockInDoubt,
    LockLost,
    LockUncertain,
    Refused,
    Retry,
    TimedOut,
    Unavailable,
    Unreachable,
)
from ._options import ClientOptions, Duration, LockOptions
from ._state import Loss, State
from ._status import Holder, Status
from ._sync.client import Client
from ._sync.election import Election
from ._sync.held import Flag, HeldLock
from ._transferred import Transferred

__version__ = "0.1.0"

__all__ = [
    "AsyncClient",
    "AsyncElection",
    "AsyncFlag",
    "AsyncHeldLock",
    "Cancelled",
    "Certainty",
    "Client",
    "ClientOptions",
    "Closed",
    "Duration",
    "Election",
    "Flag",
    "HeldLock",
    "Holder",
    "Invalid",
    "KunciError",
    "LeaseEnded",
    "LockInDoubt",
    "LockLost",
    "LockOptions",
    "LockUncertain",
    "Loss",
    "Refused",
    "Retry",
    "State",
    "Status",
    "TimedOut",
    "Transferred",
    "Unavailable",
    "Unreachable",
]
