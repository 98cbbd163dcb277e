"""An event of a cluster, as a watch reports it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """A change of ownership, of a queue or of the cluster."""

    revision: int
    """Its number in the cluster's history. Each cell of a federation counts by itself."""
    kind: str
    """What happened, such as `queued`, `granted`, `released` or `expired`. docs/http.md lists the
    kinds, and a newer server may send others."""
    resource: str | None
    """The resource, or `None` for an event about a prefix or the whole cluster."""
    owner: str | None
    """The owner of the request or the lease."""
    token: int | None
    """The token of the lease that began or ended, as in `HeldLock.grant_token`."""
    fields: Mapping[str, Any] = field(repr=False, hash=False)
    """The whole event under the names of the HTTP API, such as `ttlMs`, `mode` and `reason`."""
    cursor: str | None = field(default=None, repr=False, compare=False)
    """In a watch of several cells: what to pass as `after` in place of the revision."""
