"""Shows that a row can fail: takes a lock from the holder, and makes the leader as silent as a long call would."""

import asyncio
import os
import signal
from collections.abc import Sequence

from client import Client, Group
from holder import NAME as LOCK
from holder import TTL_MS, Holder
from nodes import Nodes
from servers import until
from table import named, native
from wires import Native

NAME = "the control, which must report an election and a lost lease"
# It needs no filling.
ROW = named("redis EVAL: the whole budget in a loop")
WITHIN_SECONDS = 20


async def disturb(nodes: Nodes, at_leader: Holder) -> None:
    target = nodes.target_of("holder")
    leader, follower, _ = target.ports
    twin = Client(Native(leader, target.token, TTL_MS), 0, Group(at_leader.clients[0].variables))
    async with asyncio.timeout(WITHIN_SECONDS):
        await twin.connection.open()
        await twin.take(native.line(f"R {LOCK} <id>", "R R"))
        await twin.connection.close()
        while not at_leader.faults:
            await asyncio.sleep(0.05)
    process_id = nodes.process_ids[nodes.ports.index(leader)]
    os.kill(process_id, signal.SIGSTOP)
    try:
        await asyncio.to_thread(until, "an election", lambda: nodes.term(follower) not in nodes.first_terms, WITHIN_SECONDS)
    finally:
        os.kill(process_id, signal.SIGCONT)


def is_noticed(faults: Sequence[str]) -> bool:
    expected = ("there was an election", "a renewal over native failed: N got")
    return all(any(fault.startswith(words) for fault in faults) for words in expected)
