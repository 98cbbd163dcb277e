"""What a client knows about one cluster: its id, its members, and which node leads."""

import asyncio
from collections.abc import Callable
from typing import Protocol, TypeAlias

from .. import _wire as wire
from .._log import warn
from .given import GivenAddresses

# After so many late answers in a row, a node no longer counts as the leader.
_LATE_MAX = 2


class Federation(Protocol):
    """The other cells, as the home cell sees them."""

    def claim(self, address: str, cluster: str, federation: str | None) -> bool:
        """Says whether an endpoint belongs to one of them, and if so, notes that."""

    def leave(self) -> None:
        """Notes that the endpoints now lead to an unrelated cluster."""


# The id that a cluster must have. The home cell takes its id from its endpoints instead.
Identity: TypeAlias = str | Federation


class ClusterView:
    """The knowledge that all links to a cluster share."""

    def __init__(
        self,
        on_ended: Callable[[wire.Ended], None],
        on_change: Callable[[], None],
        on_announcement: Callable[[wire.Announcement], None],
        identity: Identity,
        given: GivenAddresses,
    ) -> None:
        self._identity = identity
        self.given = given
        self.on_ended = on_ended
        # This is called when there is a new list of members, and when a connection has ended.
        self.on_change = on_change
        self.on_announcement = on_announcement
        # This says whether only a call should connect to an address for now.
        self.skips_retry: Callable[[str], bool] = lambda _: False
        # The announcement with the largest term.
        self.announcement: wire.Announcement | None = None
        self.members: list[str] = []
        # The endpoints, or the addresses in the newest redirect to this cell.
        self.addresses: list[str] = []
        self.leader: str | None = None
        self.links_up = self.connections_made = 0
        # How many acquires wait in this cluster.
        self.waiters = 0
        # This is set whenever a link has come up or failed.
        self.link_settled = asyncio.Event()
        self.cluster = identity if isinstance(identity, str) else None
        self.federation: str | None = None
        # When each address last failed a list or a watch. Their threads keep this, and also read
        # `addresses`, `members` and `cluster`.
        self.http_failed_at: dict[str, float] = {}
        self._late = 0

    def would_take(self, address: str, welcome: wire.Welcome) -> bool:
        """Says whether a welcome would decide which cluster the client uses."""
        if address not in self.given or welcome.cluster in (None, self.cluster):
            return False
        is_other_cell = bool(welcome.federation) and welcome.federation == self.federation
        return self.cluster is None or not (self.links_up or is_other_cell)

    def admit(self, address: str, welcome: wire.Welcome, *, is_learned: bool) -> bool:
        """Notes a welcome. Returns `False` for an endpoint of another cell of the federation.

        Raises for a node of any other cluster, whose locks are other locks.
        """
        found = welcome.cluster
        if found is None:
            raise ConnectionError("the node belongs to no cluster yet")
        if self.cluster not in (None, found):
            if isinstance(self._identity, str) or is_learned:
                raise ConnectionError(f"its cluster is {found!r}: expected {self.cluster!r}")
            if self._identity.claim(address, found, welcome.federation):
                return False
            warn("%s belongs to cluster %r, and not to %r", address, found, self.cluster)
            if self.links_up or address not in self.given:
                raise ConnectionError(f"its cluster is {found!r}, the others' {self.cluster!r}")
            self._identity.leave()
            self.leader = self.federation = self.announcement = None
            self.has_members([])
        self.cluster = found
        if not self.announced_leader():
            self.leader = welcome.leader or self.leader
        self.federation = welcome.federation or self.federation
        return True

    def has_members(self, addresses: list[str]) -> None:
        self.members = addresses
        self.on_change()

    def announced_leader(self) -> str | None:
        """Returns the leader of the largest term, until that node fails or names another."""
        is_followed = self.announcement and self.announcement.leader == self.leader
        return self.leader if is_followed else None

    def leads(self, address: str) -> None:
        self.leader, self._late = address, 0

    def leads_no_more(self, address: str) -> None:
        if self.leader == address:
            self.leader, self._late = None, 0

    def was_late(self, address: str) -> None:
        if self.leader == address:
            self._late += 1
            if self._late >= _LATE_MAX:
                self.leads_no_more(address)
