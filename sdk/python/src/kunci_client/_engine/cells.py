"""The cells that a client knows. For a cluster outside a federation, that is only the home cell."""

import asyncio
from collections.abc import Container
from contextlib import suppress

from .. import _wire as wire
from .._errors import Unreachable
from .._options import Settings
from .base import BaseEngine
from .keeper import Keeper
from .links import Links
from .refusals import unreachable
from .routes import Routes
from .sessions import Sessions
from .view import Identity


class Cell:
    """The connections, renewals and sessions of one cluster, which wait for no other's."""

    def __init__(
        self, engine: BaseEngine, settings: Settings, cells: "Cells", identity: Identity
    ) -> None:
        self.keeper = Keeper(engine, settings, identity)
        self.links: Links = self.keeper.links
        self.links.view.skips_retry = lambda address: cells.skips_retry(self, address)
        self.sessions = Sessions(engine, self.keeper, settings) if settings.sessions else None
        self.name: str | None = None
        # Another cluster has taken its place, so it gets no new requests.
        self.is_replaced = False
        # How many routed requests are under way here.
        self.requests = 0

    def is_in_use(self) -> bool:
        keeper = self.keeper
        return bool(self.requests or keeper.leases or keeper.sessions or self.links.view.links_up)

    def has_place_of(self, old: "Cell") -> bool:
        """Says whether it is connected under that cell's name, or without names at its address."""
        if self.name and old.name:
            return self.name == old.name and self.links.view.links_up > 0
        return any(map(self.links.is_connected_to, old.links.view.addresses))

    def close(self) -> asyncio.Future[list[BaseException | None]]:
        self.keeper.stop_timer()
        return self.links.close()


class Cells:
    def __init__(self, engine: BaseEngine, settings: Settings) -> None:
        self._engine, self._settings = engine, settings
        self.routes = Routes()
        # The cell of the first endpoint that is admitted.
        self.home = Cell(engine, settings, self, identity=self)
        self.home.links.add(settings.addresses)
        # What `connect` found last, for lists and watches. Any thread may read this.
        self.connected = self.home
        self._others: dict[str, Cell] = {}

    def all(self) -> list[Cell]:
        return [self.home, *self._others.values()]

    def route(self, resource: str) -> Cell | None:
        if not self._others:
            return self.home
        cluster = self.routes.find(resource)
        cell = None if cluster is None else self._find(cluster)
        return None if cell is None or cell.is_replaced else cell

    async def connect(self) -> None:
        """Returns when a cell is connected, and raises `Unreachable` when each has failed."""
        cell = await self.reachable() if self._others else None
        try:
            await (cell or self.home).links.connect()
        except Unreachable:
            # The endpoints may just have turned out to be another cell's.
            if (cell := await self.reachable(without=[self.home])) is None:
                raise
        self.connected = cell or self.home

    async def reachable(self, without: Container[Cell] = ()) -> Cell | None:
        """Returns a connected cell, the home cell if possible, or else the first that connects."""
        cells = [cell for cell in self.all() if not cell.is_replaced and cell not in without]
        for cell in cells:
            if cell.links.is_up():
                return cell
        tries = [asyncio.create_task(_try_to_connect(cell)) for cell in cells]
        try:
            for done in asyncio.as_completed(tries):
                if found := await done:
                    return found
        finally:
            for task in tries:
                task.cancel()
        return None

    def follow(self, owner: wire.OwningCell) -> tuple[Cell, bool]:
        """Returns the cell that a redirect names, and whether it has got a new address."""
        if not owner.addresses and self._find(owner.cluster) is None:
            raise unreachable(f"the redirect to the cell {owner.name!r} has no usable address")
        cell = self._find_or_add(owner.cluster)
        cell.name = owner.name
        for cluster, other in list(self._others.items()):
            # A restored cell has its old name and a new cluster id. A connected one stays, because
            # a node that lags may still redirect to the old cluster.
            if other is not cell and other.name == owner.name and not other.links.view.links_up:
                other.is_replaced = True
            if other.is_replaced and not other.is_in_use():
                self._others.pop(cluster).close()
        # Endpoints that work are enough, and the members may be unreachable from here.
        if cell is self.home and cell.links.is_up():
            return cell, False
        return cell, cell.links.add(owner.addresses)

    def claim(self, address: str, cluster: str, federation: str | None) -> bool:
        # A connection from before its cluster joined has seen no federation, but redirects.
        is_known = cluster in self._others and not self._others[cluster].is_replaced
        if not is_known and (federation is None or federation != self.home.links.view.federation):
            return False
        self._find_or_add(cluster).links.add([address])
        return True

    def skips_retry(self, cell: Cell, address: str) -> bool:
        """Notes if a cell is replaced, and says whether only a call should connect it for now."""
        if cell is self.home:
            # It is never given up, because its endpoints lead to the next restored cluster.
            return any(other.links.is_connected_to(address) for other in self._others.values())
        if cell.links.view.links_up:
            return False
        cell.is_replaced = cell.is_replaced or any(other.has_place_of(cell) for other in self.all())
        return cell.is_replaced

    def leave(self) -> None:
        for cell in self._others.values():
            cell.is_replaced = True
        self.connected = self.home

    def _find(self, cluster: str) -> Cell | None:
        return self.home if cluster == self.home.links.view.cluster else self._others.get(cluster)

    def _find_or_add(self, cluster: str) -> Cell:
        if (cell := self._find(cluster)) is None:
            cell = self._others[cluster] = Cell(self._engine, self._settings, self, cluster)
        cell.is_replaced = False
        return cell


async def _try_to_connect(cell: Cell) -> Cell | None:
    with suppress(Unreachable):
        await cell.links.connect()
        return cell
    return None
