"""Keeps one address connected, and holds the calls that wait for the connection."""

import asyncio
import itertools
from collections import OrderedDict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from enum import IntEnum, auto

from .. import _wire as wire
from .._credentials import explain
from .._names import split_address
from .._options import Settings
from .call import Call, Fate, NoAnswer
from .connection import Connection
from .dial import CONNECT_WITHIN, LOOKUP_WITHIN, Dialer
from .reactor import Reactor
from .refusals import describe
from .view import ClusterView

# How long TLS and the welcome may take. A server that only accepts doesn't count as one.
_WELCOME_WITHIN = 2.5
# How long a welcome waits for the outcomes of the other given addresses.
_COMPARED_WITHIN = 0.5
_LIMIT_STEPS = 10
# A broken link is tried again this often: in the background, and when a call needs it.
_RETRY_EVERY = 3.0
_RETRY_AT_ONCE_EVERY = 0.1
# The same while an acquire waits, which has to reach a new leader within 2 s to keep its turn.
_RETRY_FOR_WAITERS_EVERY = 0.75


class Health(IntEnum):
    """The state of a link, the best first."""

    UP = auto()
    CONNECTING = auto()
    DOWN = auto()


class Link:
    """One connection after another to one address."""

    def __init__(
        self,
        address: str,
        settings: Settings,
        view: ClusterView,
        reactor: Reactor,
        *,
        is_learned: bool,
    ) -> None:
        self.address = address
        # The address by which the cluster names the node. Only a leader says if it is another.
        self.node = address
        # The last term that was announced on the current connection, or 0.
        self.term = 0
        # The address is from a list of members, and may be unreachable from here.
        self._is_learned = is_learned
        # The address led to another cell, so it is tried again only when no other link works.
        self.is_of_other_cell = False
        self.tags = itertools.count(1)
        self.why_down = f"{address} isn't connected"
        self.is_before_first_lookup = True
        self._settings, self._view, self._loop = settings, view, reactor.loop
        self._reactor, self._dialer = reactor, Dialer(reactor)
        self._queue: OrderedDict[int, Call] = OrderedDict()
        self._serving: Connection | None = None
        # The newest connection, also after its end, until a try to connect fails.
        self._last: Connection | None = None
        # These include the one that is being opened, and retired ones.
        self._connections: list[Connection] = []
        # This is set from when a new connection is wanted until the try has ended.
        self._wanted = asyncio.Event()
        self._wanted.set()
        self._not_before = 0.0
        self.task = self._loop.create_task(self._run())

    def health(self) -> Health:
        if self._serving is not None and self._serving.why_closed is None:
            return Health.UP if self._serving.is_healthy() else Health.DOWN
        return Health.CONNECTING if self._wanted.is_set() else Health.DOWN

    def is_in_reach(self) -> bool:
        """Says whether it is up, or only has to connect again with a new access token."""
        if self._last is not None and self._last.why_closed is not None:
            return self._last.has_old_token()
        return self.health() is Health.UP

    def is_connected(self) -> bool:
        return self._serving is not None

    def is_behind(self) -> bool:
        """Says whether the node neither has announced the largest term nor leads in it."""
        newest = self._view.announcement
        return newest is not None and self.term < newest.term and self.node != newest.leader

    def has_old_term(self) -> bool:
        """Says whether it is behind, and not because its node has announced no term yet."""
        return self.term > 0 and self.is_behind()

    def overtake(self) -> None:
        """Sends the callers that wait here to the new leader."""
        why = f"no answer from {self.address} before a new leader was announced"
        if self._serving is not None:
            self._serving.overtake(why)
        self._fail_queued(NoAnswer(Fate.NOT_SENT, why, is_overtaken=True))

    def wake_unless_just_failed(self) -> None:
        if self._serving is None and self._loop.time() >= self._not_before:
            self.wake()

    def wake(self) -> None:
        """Ends the rest after a failure."""
        self._wanted.set()

    def send(self, *calls: Call) -> None:
        # A working node also closes a connection, when its access token is removed.
        may_connect = self._serving or self._last or self._wanted.is_set()
        if not may_connect and self._loop.time() < self._not_before:
            for call in calls:
                call.tell(NoAnswer(Fate.NOT_SENT, self.why_down))
            return
        for call in calls:
            self._queue[call.tag] = call
        if self._serving is None:
            self.wake()
        else:
            self._serving.flush_soon()

    def withdraw(self, call: Call) -> None:
        """Forgets a call. If it wasn't sent yet, it won't be."""
        self._queue.pop(call.tag, None)
        for connection in self._connections:
            connection.withdraw(call)

    def time_out(self, call: Call, waited: float) -> None:
        """Tells a call that it is late, and has the connection check whether the node is there."""
        if self._serving is not None:
            self._serving.doubt(waited)
        why = f"no answer from {self.address} within {waited:.3g} s"
        call.tell(NoAnswer(Fate.LATE, why, is_node_up=self.health() is Health.UP))

    def close(self) -> None:
        self.task.cancel()
        self._last = None
        self._wanted.clear()
        self._view.link_settled.set()
        self._fail_queued()
        for connection in self._connections:
            connection.close("the client no longer uses it")

    async def _run(self) -> None:
        while True:
            began_at = self._loop.time()
            try:
                connection = await self._open()
            except ConnectionError as error:
                self.why_down = f"can't connect to {self.address}: {error}"
                self._not_before = self._loop.time() + _RETRY_AT_ONCE_EVERY
                self._last = None
                self._wanted.clear()
                self._fail_queued()
            else:
                why = await self._serve(connection)
                self.why_down = f"the connection to {self.address} broke: {why}"
                # A connection that has worked for a while may be made again at once.
                self._not_before = began_at + _RETRY_AT_ONCE_EVERY
                self._view.on_change()
                if self._is_learned:
                    # No call is sent to it while it is down, so none would end its rest.
                    self.wake_unless_just_failed()
            if not self._queue and not self._wanted.is_set():
                await self._rest()
            self._wanted.set()
            if self._last is not None:
                await asyncio.sleep(self._not_before - self._loop.time())

    async def _rest(self) -> None:
        self._view.link_settled.set()
        retry_at = self._loop.time() + _RETRY_EVERY
        while True:
            with suppress(TimeoutError):
                pause = None if self.is_of_other_cell else _RETRY_FOR_WAITERS_EVERY
                async with asyncio.timeout(pause):
                    await self._wanted.wait()
            is_due = self._view.waiters > 0 or self._loop.time() >= retry_at
            if self._wanted.is_set() or (is_due and not self._view.skips_retry(self.address)):
                return

    async def _serve(self, connection: Connection) -> str:
        """Carries calls until there is no connection any more, and returns the reason."""
        self._view.links_up += 1
        try:
            while True:
                self._serving = self._last = connection
                self.node, self.term = self.address, 0
                self._wanted.clear()
                self._view.connections_made += 1
                self._view.link_settled.set()
                connection.serve(self._queue)
                while connection.why_closed is None and not connection.is_silent:
                    connection.changed.clear()
                    self._take_news(connection)
                    await connection.changed.wait()
                if connection.why_closed is not None:
                    return connection.why_closed
                # The silent connection serves meanwhile, because the network may only be slow.
                try:
                    connection = await self._open()
                except ConnectionError:
                    return "the server accepts and doesn't answer"
                finally:
                    self._serving.retire()
        finally:
            self._serving = None
            self._view.links_up -= 1
            self._view.given.broke(self.address)
            self._view.leads_no_more(self.node)
            self.node, self.term = self.address, 0

    def _take_news(self, connection: Connection) -> None:
        members, connection.members = connection.members, None
        announcement, connection.announcement = connection.announcement, None
        # Only a welcome has passed the check of the cluster id.
        if members is not None and isinstance(connection.greeting, wire.Welcome):
            self._view.has_members(members)
            if announcement is not None:
                self.node = announcement.leader if announcement.is_here else self.address
                self.term = announcement.term
                self._view.on_announcement(announcement)

    async def _open(self) -> Connection:
        """Returns a connection whose hello was answered, or raises `ConnectionError`."""
        pause = 0.0
        while True:
            shown = self._settings.access_token.current
            try:
                return await self._open_once()
            except ConnectionError:
                if self._settings.access_token.current == shown:
                    raise
            # The token was replaced while there was no connection, and the server is still there.
            await asyncio.sleep(pause)
            pause = _RETRY_AT_ONCE_EVERY

    async def _open_once(self) -> Connection:
        connection = Connection(self._settings, self._reactor, self._view.on_ended)
        self._connections = [each for each in self._connections if each.why_closed is None]
        self._connections.append(connection)
        try:
            await self._greet(connection)
        except Exception as error:
            # Whatever failed, the link has to go on: it may be the only way to renew a lock.
            connection.close(explain(error))
            if connection.greeting is None and not connection.has_old_token():
                self._view.given.failed(self.address)
            raise ConnectionError(explain(error)) from None
        return connection

    async def _greet(self, connection: Connection) -> None:
        host, port = split_address(self.address)
        try:
            async with _within(LOOKUP_WITHIN, "no address for its name"):
                targets = await self._dialer.look_up(host, port)
        finally:
            self.is_before_first_lookup = False
            self._view.link_settled.set()
        async with _within(CONNECT_WITHIN, "no connection"):
            sock = await self._dialer.dial(targets)
        tls = self._settings.tls
        async with _within(_WELCOME_WITHIN, "connected, and no welcome"):
            await self._loop.create_connection(
                lambda: connection,
                sock=sock,
                ssl=tls.context() if tls else None,
                server_hostname=host if tls else None,
            )
            await connection.changed.wait()
        if connection.greeting is None:
            raise ConnectionError(connection.why_closed)
        if isinstance(connection.greeting, wire.Welcome):
            self._view.given.welcomed(self.address, connection.greeting)
            if self._view.would_take(self.address, connection.greeting):
                await self._compare(connection.greeting)
            is_own = self._view.admit(
                self.address, connection.greeting, is_learned=self._is_learned
            )
            self.is_of_other_cell = not is_own
            if not is_own:
                raise ConnectionError("it belongs to another cell")
            return
        self._view.given.failed(self.address)
        if self._is_learned or self.is_of_other_cell:
            # The node may be another cluster's, and would refuse requests that others accept.
            raise ConnectionError(describe(connection.greeting))

    async def _compare(self, welcome: wire.Welcome) -> None:
        """Waits for the other given addresses, and raises unless the cluster may be taken."""
        with suppress(ConnectionError):
            async with _within(_COMPARED_WITHIN, "no outcome at another address"):
                await self._view.given.settled(welcome)
        if why := self._view.given.objection(self.address, welcome):
            raise ConnectionError(why)

    def _fail_queued(self, result: NoAnswer | None = None) -> None:
        while self._queue:
            _, call = self._queue.popitem(last=False)
            call.tell(result or NoAnswer(Fate.NOT_SENT, self.why_down))


@asynccontextmanager
async def _within(limit: float, missing: str) -> AsyncIterator[None]:
    """Limits a block. It counts in steps, so that a pause of this process costs only one."""
    loop, timeout = asyncio.get_running_loop(), asyncio.timeout(None)
    timer: asyncio.Handle

    def step(left: int) -> None:
        nonlocal timer
        if left:
            timer = loop.call_later(limit / _LIMIT_STEPS, step, left - 1)
        else:
            timeout.reschedule(loop.time())

    timer = loop.call_soon(step, _LIMIT_STEPS)
    try:
        async with timeout:
            yield
    except TimeoutError:
        raise ConnectionError(f"{missing} within {limit:g} s") from None
    finally:
        timer.cancel()
