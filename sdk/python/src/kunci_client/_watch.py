"""The iterators over a cluster's events, for threads and for asyncio."""

import math
from contextlib import suppress
from typing import Self

from ._clock import SECOND
from ._core import Core
from ._errors import Closed
from ._event import Event
from ._http.feed import Feed
from ._http.reads import Position
from ._options import Duration, nanoseconds


class _Watching:
    def __init__(self, core: Core, feed: Feed[Event | Position]) -> None:
        # A dropped client would stop following the cluster's members.
        self._core, self._feed = core, feed
        self._revision = 0
        self._cursor: str | None = None

    @property
    def revision(self) -> int:
        """The revision up to which all events were handed out. Pass it as `after` to go on."""
        return self._revision

    @property
    def cursor(self) -> str | None:
        """For a watch of several cells: what to pass as `after` in place of the revision."""
        return self._cursor

    def _note(self, found: Event | Position) -> Event | None:
        if isinstance(found, Event):
            self._revision, self._cursor = found.revision, found.cursor
            return found
        self._revision, self._cursor = (found, None) if isinstance(found, int) else (0, found)
        return None

    def __del__(self) -> None:
        # An interrupt may have come before `__init__` ran.
        with suppress(AttributeError):
            self._feed.close()


class Watch(_Watching):
    """An iterator over events, and a context manager that closes it. `Client.watch` makes it.

    When its node fails or is silent for 15 s, it continues at another without a gap or a repeat,
    and tries for as long as that takes. The iteration ends when the watch or its client is closed,
    and in a forked child. Each watch has a thread and a connection.

    The iteration raises `Refused` with the code `compacted` when the next events aren't retained
    any more or names have moved to another cell, and `other_history` when another cluster answers.
    Then list again, and watch from the list's cursor or revision. `unauthenticated` and `forbidden`
    mean that the right to read has ended.
    """

    def next(self, timeout: Duration | None = None) -> Event | None:
        """Returns the next event, or `None` after `timeout`.

        Raises:
            Closed: The watch or its client is closed.
            Refused: As in the iteration.
        """
        limit = math.inf if timeout is None else nanoseconds("timeout", timeout) / SECOND
        with suppress(TimeoutError):
            return self._note(self._feed.next(limit))
        return None

    def close(self) -> None:
        """Ends the watch. Any thread may call this."""
        self._feed.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        with suppress(Closed):
            if event := self.next():
                return event
        raise StopIteration

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncWatch(_Watching):
    """A `Watch` for `async for` and `async with`. `AsyncClient.watch` makes it.

    A cancelled `anext` loses no event, so `asyncio.timeout` can limit the wait for one.
    """

    async def close(self) -> None:
        """Ends the watch."""
        self._feed.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        with suppress(Closed):
            if event := self._note(await self._feed.next_async()):
                return event
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def establish(core: Core, feed: Feed[Event | Position]) -> Watch:
    watch = Watch(core, feed)
    try:
        watch._note(feed.next())
    except BaseException:
        feed.close()
        raise
    return watch


async def establish_async(core: Core, feed: Feed[Event | Position]) -> AsyncWatch:
    watch = AsyncWatch(core, feed)
    try:
        watch._note(await feed.next_async())
    except BaseException:
        feed.close()
        raise
    return watch
