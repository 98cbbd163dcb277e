"""Deletes the oldest ephemeral znode under a lock's name, which is how an operator of ZooKeeper forces a release."""

import os
from collections.abc import Iterator

from kazoo.client import KazooClient

client = KazooClient(os.environ["ENDPOINTS"])


def ephemerals(path: str) -> Iterator[tuple[int, str]]:
    children, stat = client.get_children(path, include_data=True)
    if stat.ephemeralOwner:
        yield stat.czxid, path
    for child in children:
        yield from ephemerals(f"{path}/{child}")


client.start()
client.delete(min(ephemerals(os.environ["ZNODE"]))[1])
client.stop()
