"""Runs a blocking read on a thread, and hands its results to threads and event loops."""

import asyncio
import copy
import math
import os
import socket
import threading
from collections import deque
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Any, Generic, TypeVar

from .._engine.job import SIGNALS_EVERY
from .._engine.reactor import call_on
from .._errors import Certainty, Closed, KunciError, thread_died
from .._own_time import own_time
from .._sockets import OwnSocket
from .._threads import Wakeup

T = TypeVar("T")

# With so many results that nobody has taken, the read pauses.
_AHEAD_MAX = 1_024


class Stop:
    """Lets any thread interrupt the reading thread. It takes no lock, so a finalizer may too."""

    def __init__(self) -> None:
        self._pid, self._is_set = os.getpid(), False
        self._wakeup: Wakeup | None = None
        # The thread that takes a socket out closes it, so no other uses a stale descriptor.
        self._sockets: list[socket.socket] = []

    def is_set(self) -> bool:
        return self._is_set or self._pid != os.getpid()

    def set(self) -> None:
        # A forked child must not shut down its parent's connection.
        if not self.is_set():
            self._is_set = True
            self._hang_up()
            self.wake()

    def wake(self) -> None:
        if (wakeup := self._wakeup) is not None:
            wakeup.wake()

    def sleep(self, seconds: float, unless: Callable[[], bool] = lambda: False) -> None:
        """Pauses the reading thread until `wake` at the latest."""
        self._wakeup = Wakeup()
        if not self.is_set() and not unless():
            self._wakeup.wait(seconds)
        self._wakeup = None
        self.check()

    def check(self) -> None:
        if self.is_set():
            raise Closed

    @contextmanager
    def covering(self, sock: OwnSocket) -> Iterator[None]:
        """Makes `set` shut the connection down."""
        sock.check()
        self._sockets.append(OwnSocket(fileno=socket.dup(sock.fileno())))
        try:
            self.check()
            yield
        finally:
            self._hang_up()

    def _hang_up(self) -> None:
        with suppress(IndexError, OSError), closing(self._sockets.pop()) as sock:
            sock.shutdown(socket.SHUT_RDWR)


class Feed(Generic[T]):
    """The results of one read. A wait that is interrupted or cancelled takes none of them."""

    def __init__(
        self, read: Callable[[Stop], Generator[T, None, None]], running: set["Feed[Any]"]
    ) -> None:
        self._stop = Stop()
        self._results: deque[T] = deque()
        self._error: Exception | None = None
        self._waiters: set[Callable[[], object]] = set()
        running.add(self)
        run = partial(self._run, read, running)
        threading.Thread(target=run, name="kunci-http", daemon=True).start()

    def next(self, timeout: float = math.inf) -> T:
        """Returns the next result. Raises the read's error, `Closed` or `TimeoutError`."""
        until, changes = own_time.monotonic() + timeout, Wakeup()
        with self._waking(changes.wake):
            while (result := self._take()) is None:
                if not (left := until - own_time.monotonic()) > 0:
                    raise TimeoutError
                changes.wait(min(left, SIGNALS_EVERY))
        return result

    async def next_async(self) -> T:
        changed = asyncio.Event()
        with self._waking(partial(call_on, asyncio.get_running_loop(), changed.set)):
            while (result := self._take()) is None:
                await changed.wait()
                changed.clear()
        return result

    def close(self) -> None:
        self._stop.set()
        self._notify()

    def _take(self) -> T | None:
        # The error is read first, so that no result before it is missed.
        error = self._error
        self._stop.check()
        with suppress(IndexError):
            result = self._results.popleft()
            if len(self._results) == _AHEAD_MAX // 2:
                self._stop.wake()
            return result
        if error is not None:
            # A cycle through the traceback would keep the caller's frames, and their locks.
            raise copy.copy(error) if isinstance(error, KunciError) else error
        return None

    @contextmanager
    def _waking(self, wake: Callable[[], object]) -> Iterator[None]:
        try:
            self._waiters.add(wake)
            yield
        finally:
            self._waiters.discard(wake)

    def _notify(self) -> None:
        for wake in self._waiters.copy():
            wake()

    def _has_room(self) -> bool:
        return len(self._results) < _AHEAD_MAX

    def _run(
        self, read: Callable[[Stop], Generator[T, None, None]], running: set["Feed[Any]"]
    ) -> None:
        try:
            with closing(read(self._stop)) as results:
                for result in results:
                    self._results.append(result)
                    self._notify()
                    while not self._has_room():
                        self._stop.sleep(SIGNALS_EVERY, unless=self._has_room)
        except Exception as error:
            # The frames tell a caller nothing, and their variables hold the access token.
            self._error = error.with_traceback(None) if isinstance(error, KunciError) else error
        except BaseException as error:
            self._error = thread_died(f"of {error!r}", Certainty.NOT_APPLIED)
        finally:
            self._notify()
            running.discard(self)
