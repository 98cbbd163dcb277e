"""The links of one client, and the choice among them for each try."""

import asyncio
import math
from collections.abc import Callable

from .. import _wire as wire
from .._options import Settings
from .link import Health, Link
from .reactor import Reactor
from .refusals import unreachable
from .view import ClusterView

# The most addresses that are learned from redirects. A cluster has fewer members.
_LEARNED_MAX = 16


class Links:
    """The links to the given addresses, and to those that redirects name."""

    def __init__(
        self, settings: Settings, reactor: Reactor, on_ended: Callable[[wire.Ended], None]
    ) -> None:
        self.view = ClusterView(on_ended)
        self.loop, self.clock = reactor.loop, settings.clock
        self._settings, self._reactor = settings, reactor
        # A second connection to a single server survives the end of the first.
        self._given = settings.addresses * (2 if len(settings.addresses) == 1 else 1)
        self._links: list[Link] = []
        self._turn = 0

    def all(self) -> list[Link]:
        """Returns the links. The first call starts them."""
        if not self._links:
            self._links = [self._start(address) for address in self._given]
        return self._links

    async def connect(self) -> None:
        """Returns when one link is up, and raises `Unreachable` when each has failed."""
        trying = self.all()
        if any(link.health() is Health.UP for link in trying):
            return
        for link in trying:
            link.wake()
        while trying := [link for link in trying if link.health() is Health.CONNECTING]:
            self.view.link_settled.clear()
            await self.view.link_settled.wait()
            if any(link.health() is Health.UP for link in self._links):
                return
        raise unreachable("; ".join(sorted({link.why_down for link in self._links})))

    async def first_lookup(self) -> None:
        """Waits for a new client's name lookups, so that they don't use up a request's time."""
        while any(link.is_before_first_lookup for link in self.all()):
            if self.view.links_up:
                return
            self.view.link_settled.clear()
            await self.view.link_settled.wait()

    def pick(self, tried: list[Link]) -> Link | None:
        """Returns the best untried link: the leader's, working ones in turn, a broken one last."""
        best: list[Link] = []
        best_rank = math.inf
        for link in self.all():
            if link not in tried:
                rank = 2 * link.health() + (link.address != self.view.leader)
                if rank < best_rank:
                    best, best_rank = [link], rank
                elif rank == best_rank:
                    best.append(link)
        if not best:
            return None
        self._turn += 1
        return best[self._turn % len(best)]

    def follow(self, leader: str, tried: list[Link]) -> Link | None:
        """Returns the link to the leader that a redirect named; `None` if it was tried."""
        self.view.leads(leader)
        if any(link.address == leader for link in tried):
            return None
        if known := [link for link in self._links if link.address == leader]:
            return min(known, key=Link.health)
        if len(self._links) >= len(self._given) + _LEARNED_MAX:
            self._links.pop(len(self._given)).close()
        self._links.append(self._start(leader))
        return self._links[-1]

    async def close(self) -> None:
        for link in self._links:
            link.close()
        await asyncio.gather(*(link.task for link in self._links), return_exceptions=True)

    def _start(self, address: str) -> Link:
        return Link(address, self._settings, self.view, self._reactor)
