"""Compares the clusters of the given addresses, before the client takes one as its own.

Unrelated clusters grant the same lock twice. If each client took the cluster that answers first,
two clients with the same addresses could take different ones.
"""

import asyncio
from collections.abc import Callable, Iterable
from enum import Enum, auto

from .. import _wire as wire

_TWO_CLUSTERS = "the endpoints belong to two clusters, which can grant the same lock"


class _NoCluster(Enum):
    # No try to connect has ended yet, or its connection has broken since.
    UNKNOWN = auto()
    FAILED = auto()


class GivenAddresses:
    """How the latest try to connect has ended at each given address. It ignores any other."""

    def __init__(self, addresses: Iterable[str], connect: Callable[[str], None]) -> None:
        self._connect = connect
        self._outcomes: dict[str, wire.Welcome | _NoCluster]
        self._outcomes = dict.fromkeys(addresses, _NoCluster.UNKNOWN)
        # The last cluster of most addresses, which objects to others also while its nodes are down.
        self._majority: dict[str, wire.Welcome] = {}
        self._changed = asyncio.Event()

    def __contains__(self, address: str) -> bool:
        return address in self._outcomes

    def welcomed(self, address: str, welcome: wire.Welcome) -> None:
        self._note(address, _NoCluster.FAILED if welcome.cluster is None else welcome)

    def failed(self, address: str) -> None:
        self._note(address, _NoCluster.FAILED)

    def broke(self, address: str) -> None:
        self._note(address, _NoCluster.UNKNOWN)

    async def settled(self, welcome: wire.Welcome) -> None:
        """Returns when most addresses agree with the welcome, or none is unknown."""
        for address, outcome in self._outcomes.items():
            # A broken link may rest for longer than the welcome waits.
            if outcome is _NoCluster.UNKNOWN:
                self._connect(address)
        while not self._has_majority(welcome) and _NoCluster.UNKNOWN in self._outcomes.values():
            self._changed.clear()
            await self._changed.wait()

    def objection(self, address: str, welcome: wire.Welcome) -> str | None:
        """Returns why the client can't take the welcome's cluster, if there is a reason."""
        if self._has_majority(welcome):
            return None
        for other_address, other in (self._welcomes() | self._majority).items():
            if not _are_related(welcome, other):
                return (
                    f"{_TWO_CLUSTERS}: {address} is in cluster {welcome.cluster}, and "
                    f"{other_address} in cluster {other.cluster}; "
                    "give only the nodes of one cluster"
                )
        return None

    def explained(self, why: str) -> str:
        """Adds to a failure that no cluster can be taken, which a dead address must not hide."""
        objections = [self.objection(*each) for each in self._welcomes().items()]
        if objections and all(objections) and _TWO_CLUSTERS not in why:
            return f"{why}; {objections[0]}"
        return why

    def _note(self, address: str, outcome: wire.Welcome | _NoCluster) -> None:
        if address in self._outcomes:
            self._outcomes[address] = outcome
            if isinstance(outcome, wire.Welcome) and self._has_majority(outcome):
                self._majority = {"until now most endpoints": outcome}
            self._changed.set()

    def _welcomes(self) -> dict[str, wire.Welcome]:
        return {at: each for at, each in self._outcomes.items() if isinstance(each, wire.Welcome)}

    def _has_majority(self, welcome: wire.Welcome) -> bool:
        related = sum(_are_related(welcome, other) for other in self._welcomes().values())
        return 2 * related > len(self._outcomes)


def _are_related(one: wire.Welcome, other: wire.Welcome) -> bool:
    """Says whether they name one cluster, or cells of one federation."""
    is_federated = bool(one.federation) and one.federation == other.federation
    return one.cluster == other.cluster or is_federated
