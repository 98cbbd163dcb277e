"""Caches which cell owns which names, from redirects. A stale route only costs a redirect."""

from binascii import crc32

from .._wire import SLOTS

NAMESPACES_MAX = 4_096


class Routes:
    def __init__(self) -> None:
        # Slots and the cluster id of their cell. The ranges of a namespace don't overlap.
        self._namespaces: dict[str, list[tuple[range, str]]] = {}

    def find(self, resource: str) -> str | None:
        """Returns the cluster id of the resource's cell."""
        if routes := self._namespaces.get(_namespace_of(resource)):
            slot = slot_of(resource)
            for slots, cluster in routes:
                if slot in slots:
                    return cluster
        return None

    def learn(self, resource: str, slots: range, cluster: str) -> None:
        """Replaces what is known about these slots of the resource's namespace."""
        namespace, routes = _namespace_of(resource), [(slots, cluster)]
        for old, owner in self._namespaces.pop(namespace, ()):
            below = range(old.start, min(old.stop, slots.start))
            above = range(max(old.start, slots.stop), old.stop)
            routes += [(rest, owner) for rest in (below, above) if rest]
        if len(self._namespaces) >= NAMESPACES_MAX:
            self._namespaces.clear()
        self._namespaces[namespace] = routes

    def forget(self, resource: str, cluster: str | None) -> None:
        """Drops the routes from the resource's namespace to one cell."""
        if routes := self._namespaces.get(_namespace_of(resource)):
            routes[:] = [(slots, owner) for slots, owner in routes if owner != cluster]


def slot_of(resource: str) -> int:
    return crc32("/".join(resource.split("/", 2)[:2]).encode()) % SLOTS


def _namespace_of(resource: str) -> str:
    return resource.partition("/")[0]
