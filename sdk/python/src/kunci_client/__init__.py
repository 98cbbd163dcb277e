"""The client of kunci, a distributed lock service.

`Client` is for threads and `AsyncClient` for asyncio. Both renew their locks on a thread of the
library, so a blocked caller or event loop loses no lock. Times are seconds or `timedelta`s.
`run_once` decorates a scheduled job, `fence` protects a PostgreSQL transaction, and
`kunci_client.testing` starts a server for tests.

## Fork, exit and greenlets

A client survives `os.fork`. The parent keeps its locks. In the child they are `lost` with the
reason `forked`, and the client reconnects. Python 3.12 and later warn when a process with threads
forks; the client starts its thread at first use.

At exit, a program waits up to 5 s for pending releases and cancellations, and for the release of a
successful job until its lease ends. Locks that it still holds expire. Closing a client doesn't
release them either.

`Client` works with gevent and eventlet, patched before or after the import. A greenlet that waits
for a lock lets others run, and one that never yields doesn't lose its lock.
"""

from ._async.client import AsyncClient
from ._async.election import AsyncElection
from ._async.held import AsyncFlag, AsyncHeldLock
from ._errors import (
    AttemptsUsed,
    Busy,
    Cancelled,
    Certainty,
    Closed,
    Invalid,
    KunciError,
    LeaseEnded,
    LockInDoubt,
    LockLost,
    LockUncertain,
    OtherSchedule,
    Refused,
    Retry,
    TimedOut,
    Unavailable,
    Unreachable,
    Unrecorded,
)
from ._event import Event
from ._fence import fence, fence_async
from ._hooks import Hooks
from ._once import current_lock, run_once
from ._options import ClientOptions, Duration, LockOptions
from ._state import Loss, State
from ._status import Holder, Listing, Status
from ._sync.client import Client
from ._sync.election import Election
from ._sync.held import Flag, HeldLock
from ._transferred import Transferred
from ._watch import AsyncWatch, Watch

__version__ = "0.5.0"

__all__ = [
    "AsyncClient",
    "AsyncElection",
    "AsyncFlag",
    "AsyncHeldLock",
    "AsyncWatch",
    "AttemptsUsed",
    "Busy",
    "Cancelled",
    "Certainty",
    "Client",
    "ClientOptions",
    "Closed",
    "Duration",
    "Election",
    "Event",
    "Flag",
    "HeldLock",
    "Holder",
    "Hooks",
    "Invalid",
    "KunciError",
    "LeaseEnded",
    "Listing",
    "LockInDoubt",
    "LockLost",
    "LockOptions",
    "LockUncertain",
    "Loss",
    "OtherSchedule",
    "Refused",
    "Retry",
    "State",
    "Status",
    "TimedOut",
    "Transferred",
    "Unavailable",
    "Unreachable",
    "Unrecorded",
    "Watch",
    "current_lock",
    "fence",
    "fence_async",
    "run_once",
]
