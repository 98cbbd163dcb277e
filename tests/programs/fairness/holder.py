"""The other caller, which renews its locks at fixed times."""

import asyncio
import math
import time
from dataclasses import dataclass

from client import CONNECTIONS, FAILURES, Client, Group, reason
from rows import Step, Wire
from servers import HANG_SECONDS
from table import etcd, http, native, redis, zookeeper

# The locks take turns, each on its own connection. So a slow renewal doesn't delay the next one.
LOCKS = 12
# Long enough that only a node that withholds renewals loses a lease, and no slow machine does.
TTL_SECONDS = HANG_SECONDS
TTL_MS = 1000 * TTL_SECONDS
NAME = "holder-<unique>"
ETCD = [
    etcd.rpc("LeaseGrant", {"TTL": TTL_SECONDS, "ID": "9<unique>"}),
    etcd.rpc("Put", {"key": NAME, "lease": "9<unique>"}),
    etcd.rpc("LeaseKeepAlive", {"ID": "9<unique>"}, expect='200 .*"TTL":"[1-9]'),
]
# The last step renews what the others acquire, and gets its answer only while the lock is held.
STEPS: dict[Wire, list[Step]] = {
    "native": [native.line(f"A {NAME} {TTL_SECONDS} try", r"A A .* lease=(?P<id>\S+)"), native.line(f"N {NAME} <id>", "N N")],
    "http": [
        http.lock("acquire", {"clientId": "holder", "leaseDurationMs": TTL_MS}, NAME, http.GRANTED),
        http.lock("renew", http.PROOF, NAME),
    ],
    "redis": [redis.command(f"SET {NAME} mine NX PX {TTL_MS}", redis.OK), redis.command(f"PEXPIRE {NAME} {TTL_MS}", ":1")],
    "etcd": ETCD,
    "gateway": [etcd.by_gateway(step) for step in ETCD],
    "zookeeper": [zookeeper.create(f"/{NAME}", zookeeper.EPHEMERAL), zookeeper.ask("EXISTS", f"/{NAME}", False)],
}
# These can't renew at a follower.
STAND_INS: dict[Wire, Wire] = {"native": "http", "word": "zookeeper"}


@dataclass(frozen=True)
class Renewal:
    """Seconds on the monotonic clock."""

    planned: float
    ended: float


class Holder:
    """Locks that are renewed through one protocol at one node."""

    def __init__(self, wire: Wire, port: int, token: str, every_seconds: float) -> None:
        self.wire, self.every_seconds = wire, every_seconds
        self.clients = [Client(CONNECTIONS[wire](port, token, TTL_MS), number, Group({})) for number in range(LOCKS)]
        self.tasks: list[asyncio.Task[None]] = []
        self.renewals: list[Renewal] = []
        self.faults: list[str] = []
        self.is_over = asyncio.Event()
        self.end = math.inf

    async def acquire(self) -> None:
        await asyncio.gather(*(client.connection.open() for client in self.clients))
        await asyncio.gather(*(client.round(STEPS[self.wire]) for client in self.clients))

    def start(self) -> None:
        now = time.monotonic()
        self.tasks = [asyncio.create_task(self.keep(client, now + turn * self.every_seconds)) for turn, client in enumerate(self.clients)]

    async def keep(self, client: Client, planned: float) -> None:
        over = asyncio.create_task(self.is_over.wait())
        while not self.faults:
            await asyncio.wait([over], timeout=max(0, planned - time.monotonic()))
            if planned > self.end:
                return
            try:
                async with asyncio.timeout(TTL_SECONDS):
                    # As a library does, it repeats a renewal that a stalled node has refused. A lost lease is a wrong answer.
                    while not await client.take(STEPS[self.wire][-1]):
                        await asyncio.sleep(self.every_seconds)
            except FAILURES as failure:
                self.faults = self.faults or [f"a renewal over {self.wire} failed: {reason(failure)}"]
            self.renewals.append(Renewal(planned, time.monotonic()))
            # A late renewal leaves no backlog, which a slow machine would never work off.
            planned = max(planned + LOCKS * self.every_seconds, time.monotonic())

    async def renew_once_more(self) -> None:
        """Waits for a renewal that is planned from now on, or for a fault."""
        now = time.monotonic()
        while not self.faults and not any(renewal.planned > now for renewal in self.renewals[-LOCKS:]):
            await asyncio.sleep(self.every_seconds)

    def percentile_ms(self, percent: int) -> float:
        ordered = sorted(renewal.ended - renewal.planned for renewal in self.renewals)
        return 1000 * ordered[math.ceil(len(ordered) * percent / 100) - 1] if ordered else math.nan

    async def stop(self) -> None:
        """Waits for every renewal that was planned until now."""
        self.end = time.monotonic()
        self.is_over.set()
        await asyncio.gather(*self.tasks)
        await asyncio.gather(*(client.connection.close() for client in self.clients))
