"""The links to one cluster, and the choice among them for each try."""

import asyncio
import math
from collections.abc import Callable

from .. import _wire as wire
from .._options import Settings
from .._own_time import own_time
from .given import GivenAddresses
from .link import Health, Link
from .reactor import Reactor
from .refusals import unreachable
from .view import ClusterView, Identity

# The most addresses from redirects, and the most from lists of members. No cluster has more.
_LEARNED_MAX = 16


class Links:
    """The links to the given addresses, and to those that redirects and lists of members name."""

    def __init__(
        self,
        settings: Settings,
        reactor: Reactor,
        on_ended: Callable[[wire.Ended], None],
        on_new_leader: Callable[[], None],
        identity: Identity,
    ) -> None:
        given = GivenAddresses([] if isinstance(identity, str) else settings.addresses, self._wake)
        self.view = ClusterView(on_ended, self._follow_members, self._follow_term, identity, given)
        # This is set, and replaced, when a new leader is announced and when it begins to serve.
        self.new_leader = asyncio.Event()
        self._on_new_leader = on_new_leader
        self.loop, self.clock = reactor.loop, settings.clock
        self._settings, self._reactor = settings, reactor
        self._given: list[str] = []
        self._links: list[Link] = []
        # The links to members that have no other. Each counts only while it is in reach.
        self._learned: dict[str, Link] = {}
        self._turn = 0

    def add(self, addresses: list[str]) -> bool:
        """Adds addresses, and says whether one was new. Before the first use, nothing connects."""
        self.view.addresses = addresses or self.view.addresses
        known = {*self._given, *(link.address for link in self._all())}
        new = [address for address in dict.fromkeys(addresses) if address not in known]
        if not self._links:
            self._given += new
        else:
            for address in new[:_LEARNED_MAX]:
                self._add_link(address)
        return bool(new)

    def usable(self) -> list[Link]:
        """Returns the links that count. The first call starts those to the given addresses."""
        if not self._links:
            # A second connection to a single server survives the end of the first.
            self._given *= 2 if len(self._given) == 1 else 1
            self._links = [self._start(address) for address in self._given]
        own = [link for link in self._links if not link.is_of_other_cell] or self._links
        return own + [link for link in self._learned.values() if link.is_in_reach()]

    def is_up(self) -> bool:
        return any(link.health() is Health.UP for link in self._all())

    def is_connected_to(self, address: str) -> bool:
        return any(link.is_connected() and link.address == address for link in self._all())

    async def connect(self) -> None:
        """Returns when one link is up, and raises `Unreachable` when each has failed."""
        trying = self.usable()
        if self.is_up():
            return
        for link in self._all():
            link.wake()
        made_before = self.view.connections_made
        while trying := [link for link in trying if link.health() is Health.CONNECTING]:
            self.view.link_settled.clear()
            await self.view.link_settled.wait()
            # A new connection may have ended already, for a token that was removed just then.
            if self.is_up() or self.view.connections_made > made_before:
                return
        raise unreachable("; ".join(sorted({link.why_down for link in self._links})))

    async def first_lookup(self) -> None:
        """Waits for a new client's name lookups, so that they don't use up a request's time."""
        while not self.view.links_up and any(link.is_before_first_lookup for link in self.usable()):
            self.view.link_settled.clear()
            await self.view.link_settled.wait()

    def best(self) -> Link:
        """Returns the link for a first try."""
        return self.pick([]) or self._links[0]

    def pick(self, tried: list[Link]) -> Link | None:
        """Returns the best untried link: the leader's, working ones in turn, a broken one last."""
        best: list[Link] = []
        best_rank = math.inf
        for link in self.usable():
            if link not in tried:
                rank = 3 * link.health()
                if link.node != self.view.leader:
                    rank += 1 + link.has_old_term()
                if rank < best_rank:
                    best, best_rank = [link], rank
                elif rank == best_rank:
                    best.append(link)
        if not best or best[0].health() is not Health.UP:
            for link in self._all():
                if link.is_of_other_cell or link.address in self._learned:
                    link.wake_unless_just_failed()
        if not best:
            return None
        self._turn += 1
        return best[self._turn % len(best)]

    def note_leader(self, source: Link, leader: str) -> str:
        """Notes who leads according to an answer, unless a later term names another; returns it."""
        if source.is_behind() and (announced := self.view.announced_leader()):
            return announced
        self.view.leads(leader)
        return leader

    def follow(self, leader: str, tried: list[Link]) -> Link | None:
        """Returns the link to the leader that a redirect named; `None` if it was tried."""
        if any(leader in (link.address, link.node) for link in tried):
            return None
        if known := [link for link in self._all() if leader in (link.address, link.node)]:
            return min(known, key=Link.health)
        return self._add_link(leader)

    def close(self) -> asyncio.Future[list[BaseException | None]]:
        """Closes the links, and returns the end of their tasks."""
        for link in self._all():
            link.close()
        return asyncio.gather(*(link.task for link in self._all()), return_exceptions=True)

    def _add_link(self, address: str) -> Link:
        if len(self._links) >= len(self._given) + _LEARNED_MAX:
            self._links.pop(len(self._given)).close()
        self._links.append(self._start(address))
        return self._links[-1]

    def _wake(self, address: str) -> None:
        for link in self._links:
            if link.address == address and not link.is_connected():
                link.wake()

    def _all(self) -> list[Link]:
        return [*self._links, *self._learned.values()]

    def _follow_term(self, new: wire.Announcement) -> None:
        """Turns to the leader that a connection has announced, if that is news."""
        old = self.view.announcement
        # A term counts only while a connection has it: a restored cluster has smaller ones.
        if any(link.term > new.term for link in self._all()):
            return
        if old and old.term == new.term and (old.is_here or not new.is_here):
            return
        self.view.announcement = new
        self.view.leads(new.leader)
        # The first term shows no change: the other connections are just about to announce it too.
        is_change = old is not None and old.term < new.term
        for link in self._all():
            if link.has_old_term() or (is_change and link.is_behind()):
                self.view.http_failed_at[link.address] = own_time.monotonic()
                link.overtake()
            elif not link.is_connected() and (new.is_here or link.is_behind()):
                link.overtake()
        self.new_leader.set()
        self.new_leader = asyncio.Event()
        self._on_new_leader()

    def _follow_members(self) -> None:
        """Drops the links to former members once they are down, and starts links to new ones."""
        if not self._settings.discover:
            return
        for address, link in list(self._learned.items()):
            if address not in self.view.members and not link.is_connected():
                self._learned.pop(address).close()
        for address in self.view.members:
            is_new = all(link.address != address for link in self._all())
            if is_new and len(self._learned) < _LEARNED_MAX:
                self._learned[address] = self._start(address, is_learned=True)

    def _start(self, address: str, *, is_learned: bool = False) -> Link:
        return Link(address, self._settings, self.view, self._reactor, is_learned=is_learned)
