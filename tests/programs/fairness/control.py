"""Shows that a row can fail: takes a lock from the holder, and keeps the leader silent until an election begins."""

import asyncio
from collections.abc import Sequence

from client import Client, Group
from holder import NAME as LOCK
from holder import TTL_MS, Holder
from nodes import Nodes
from servers import HANG_SECONDS, until
from table import named, native
from wires import Native

NAME = "the control, which must report an election and a lost lease"
# It needs no filling.
ROW = named("redis EVAL: the whole budget in a loop")


async def disturb(nodes: Nodes, at_leader: Holder) -> None:
    target = nodes.target_of("holder")
    twin = Client(Native(target.ports[0], target.token, TTL_MS), 0, Group(at_leader.clients[0].variables))
    async with asyncio.timeout(HANG_SECONDS):
        await twin.connection.open()
        await twin.take(native.line(f"R {LOCK} <id>", "R R"))
        await twin.connection.close()
        while not at_leader.faults:
            await asyncio.sleep(0.05)
    follower = nodes.follower()
    nodes.first_leader.pause()
    try:
        await asyncio.to_thread(until, "an election", lambda: follower.metric("kunci_term") != nodes.first_term)
    finally:
        nodes.first_leader.resume()


def is_noticed(faults: Sequence[str]) -> bool:
    expected = ("there was an election", "a renewal over native failed: N got")
    return all(any(fault.startswith(words) for fault in faults) for words in expected)
