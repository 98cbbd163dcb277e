"""The library's thread and its event loop, and what a fork and an exit mean for them.

All clients of a process share one reactor. It starts with the first engine and ends with the last.
If it fails, its locks are lost, its waiting calls get an error, and the next call starts a new one.
"""

import _thread
import asyncio
import atexit
import os
import selectors
import socket
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable, Iterator, Sized
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from typing import Any, ClassVar, Protocol, TypeAlias
from weakref import WeakSet

from .._courier import Courier
from .._errors import SHORTAGES, exhausted
from .._log import log_courier, warn
from .._own_time import own_time
from .._reserve import spend_reserve
from .._sockets import take_over
from .._threads import (
    SystemSelector,
    Wakeup,
    is_patched,
    original,
    start_system_thread,
)

_Events: TypeAlias = list[tuple[selectors.SelectorKey, int]]

# How long an ending program waits for releases and cancellations that have begun.
_EXIT_WITHIN = 5.0
# A fork doesn't wait longer for `running`, so that a stuck finalizer can't stop the program.
_PAUSE_WITHIN = 5.0
# While the loop has work, it polls no more often than this. Each poll gives the interpreter's lock
# away, and a thread that computes keeps that for 5 ms.
_POLL_EVERY = 0.001
# Nothing can end a wait after the program has closed the loop's sockets.
_WAIT_MAX = 1.0
# A busy loop checks those sockets no more often than this.
_CHECK_EVERY = 0.05
# How long a failed reactor goes on with the releases and cancellations that are left.
_WIND_DOWN_WITHIN = 10.0
_IGNORING_OS_ERRORS = suppress(OSError)


class _Running:
    """A reentrant lock of the system. Eventlet replaces each one that it finds in an attribute."""

    def __init__(self) -> None:
        lock = original(_thread, "RLock")()
        self.acquire, self.release = lock.acquire, lock.release
        # `Condition` and `logging` use these two private methods as well.
        self.is_owned: Callable[[], bool] = lock._is_owned
        self.held: Callable[[], AbstractContextManager[object]] = lambda: lock
        if sys.platform != "win32":
            # The parent's hooks run no Python code, so no signal handler can keep the lock from
            # release.
            os.register_at_fork(
                before=partial(lock.acquire, timeout=_PAUSE_WITHIN),
                after_in_parent=lock.release,
                after_in_child=lock._at_fork_reinit,
            )


_running: list[_Running] = []


def running() -> _Running:
    """Returns the lock that the thread holds except while it waits for events.

    A fork takes it, so the child inherits no half-made socket, and no lock of OpenSSL that the
    thread held. It is made at its first use, because eventlet complains about earlier locks.
    """
    if not _running:
        _running.append(_Running())
    return _running[0]


class User(Protocol):
    """An engine, as its reactor sees it. A reactor that has failed calls these in this order."""

    def lose_all(self) -> None: ...

    def close(self) -> None: ...


class Reactor:
    """A daemon thread that runs an event loop, and the ways into and out of it."""

    current: ClassVar["Reactor | None"] = None

    @classmethod
    def attach(cls, user: User) -> "Reactor":
        """Returns the reactor, which runs until `detach`. Any thread that holds `running`."""
        if cls.current is None or not cls.current.check():
            try:
                cls.current = cls()
            except SHORTAGES as error:
                raise exhausted(error) from error
        cls.current._users.add(user)
        return cls.current

    def __init__(self) -> None:
        self.sockets: WeakSet[socket.socket] = WeakSet()
        self.is_stopped = False
        self._pid: int | None = os.getpid()
        # Why the thread can't go on.
        self.failure: str | None = None
        self._is_winding_down = False
        # For each caller who waits, the function that tells it of a failure.
        self.unanswered: set[Callable[[], None]] = set()
        self._users: set[User | Wakeup] = set()
        # The releases and cancellations of all engines, which the end of the program waits for.
        self.chores: set[asyncio.Task[Any]] = set()
        # How many of them report the success of a job.
        self._exit_delays = 0
        # The `on_lost` callbacks that wait on threads of their own.
        self.waiting_notices: set[object] = set()
        self._couriers: set[Courier] = set()
        self._dismissed: list[threading.Thread] = []
        self._inbox: deque[Callable[[], object]] = deque()
        self._outbox: dict[asyncio.AbstractEventLoop, list[asyncio.Future[None]]] = {}
        # The thread calls each of these once before it polls next. They set no timer below 1 s.
        self.flushes: deque[Callable[[], None]] = deque()
        # An object for the wait that is under way, and that of the last wait that `post` has ended.
        self._wait: object = None
        self._ended_wait: object = None
        self._polled_at = self._checked_at = 0.0
        self._selector = SystemSelector()
        # So the reactor acts before and after each wait of its loop.
        self._selector.select = partial(self._select, self._selector.select)
        self.loop = _Loop(self._selector)
        self.loop.set_debug(False)
        # The loop has made the two sockets that wake it, and offers no way to choose them.
        inner: Any = self.loop
        self._wake_reader = inner._ssock = take_over(inner._ssock)
        self._wake_writer = inner._csock = take_over(inner._csock)
        self._ready: Sized = inner._ready
        self.loop.add_reader(self._wake_reader.fileno(), self._read_wakeups)
        self._running = running()
        self._get_ident: Callable[[], int] = original(_thread, "get_ident")
        self._ident: int | None = None
        try:
            self.employ(log_courier)
            self._thread = start_system_thread(self._run, "kunci")
        except SHORTAGES:
            self._end()
            raise

    def employ(self, courier: Courier) -> None:
        """Has a courier's thread stand by for as long as this reactor runs. Any thread."""
        if courier not in self._couriers:
            with self._running.held():
                if not self.is_stopped:
                    courier.stand_by(self)
                    self._couriers.add(courier)

    def join(self) -> None:
        """Waits for the end of a stopped reactor's thread, if `threading` can. Any other thread."""
        if self._thread is not None and not is_patched():
            self._thread.join()
            for thread in self._dismissed:
                thread.join(_WAIT_MAX)

    def detach(self, user: User) -> None:
        self._users.remove(user)
        if not self._users:
            if Reactor.current is self:
                Reactor.current = None
            self.is_stopped = True
            self.loop.stop()

    def check(self) -> bool:
        """Notes closed descriptors, and says whether this process can use it. Any thread."""
        if self.is_inherited():
            return False
        is_intact = self._wake_reader.is_intact() and self._wake_writer.is_intact()
        if not is_intact and not self.is_stopped:
            self.fail("the program has closed its descriptors")
        return self.failure is None

    def fail(self, why: str) -> None:
        """Makes the thread give up at its next wait. Any thread."""
        self.failure = self.failure or why

    def is_inherited(self) -> bool:
        """Says whether the thread belongs to a parent of this process. Any thread."""
        return self._pid != os.getpid()

    def needs_this_thread(self) -> bool:
        """Says whether a wait for the reactor would never end. Any thread.

        A program's finalizer may run on the library's own thread, or on one that holds `running`.
        """
        return self._running.is_owned() or self._get_ident() == self._ident

    def post(self, order: Callable[[], object]) -> bool:
        """Has the thread call `order`. Returns `False` if the thread may never do so.

        Any thread. It takes no lock, so it is safe in a finalizer and in a signal handler, and an
        interrupt at any point harms no other caller.
        """
        # Daemon threads don't run while the interpreter ends.
        if self.is_stopped or self.failure or sys.is_finalizing() or self.is_inherited():
            return False
        self._inbox.append(order)
        if (wait := self._wait) is not None and wait is not self._ended_wait:
            # A full socket wakes the thread as well, and `check` notices a closed one.
            with _IGNORING_OS_ERRORS:
                self._wake_writer.send(b"\0")
            self._ended_wait = wait
        return not self.is_stopped

    def wake(self, future: asyncio.Future[None]) -> None:
        """Resolves a future of a caller's loop. One system call serves all futures of a turn."""
        self._outbox.setdefault(future.get_loop(), []).append(future)

    @contextmanager
    def delaying_exit(self) -> Iterator[None]:
        """Has the end of the program wait for this part of a chore, however long it takes."""
        self._exit_delays += 1
        try:
            yield
        finally:
            self._exit_delays -= 1

    def finish_chores(self) -> None:
        """Waits for the chores, also those of orders that were just posted. Any other thread."""

        async def finish() -> None:
            if self.chores:
                await asyncio.wait(self.chores)

        def begin() -> None:
            if self.is_stopped:
                done.wake()
            else:
                # The loop must not stop before it has answered.
                self._users.add(done)
                self.loop.create_task(finish()).add_done_callback(lambda _: done.wake())

        done = Wakeup(may_yield=False)
        if self.post(begin):
            while not done.wait(_EXIT_WITHIN) and self._exit_delays and not self.is_stopped:
                pass

    def disown(self) -> None:
        """Closes a forked child's copies of the descriptors, without a word on any of them."""
        self._pid = None
        for sock in self.sockets:
            with suppress(OSError):
                sock.close()

    def _run(self) -> None:
        self._ident = self._get_ident()
        self._running.acquire()
        try:
            try:
                self.loop.run_forever()
            except BaseException as error:
                spend_reserve()
                self.fail(f"of {error!r}")
                self._wind_down()
            self._take_orders()
        finally:
            try:
                self._end()
            finally:
                self._running.release()
        # A later thread may get the same number.
        self._ident = None

    def _wind_down(self) -> None:
        """Tells the holders, and then runs the loop again to close the engines."""
        self._is_winding_down = True
        # The exception may have come just before or after a wait.
        if not self._running.is_owned():
            self._running.acquire()
        engines = [user for user in self._users if not isinstance(user, Wakeup)]
        # Releases that were posted go before the close, after which none would be sent.
        self._inbox.extendleft(engine.lose_all for engine in engines)
        self._inbox.extend(engine.close for engine in engines)
        self._take_orders()
        warn("the library's thread ends and its locks are lost, because %s", self.failure)
        self.loop.remove_reader(self._wake_reader.fileno())
        self.loop.call_later(_WIND_DOWN_WITHIN if engines else 0, self.loop.stop)
        self.loop.run_forever()

    def _end(self) -> None:
        self.is_stopped = True
        if self.failure:
            for tell in self.unanswered.copy():
                tell()
        self._wake_callers()
        for sock in self.sockets:
            sock.close()
        self.loop.close()
        self._dismissed = [thread for each in self._couriers if (thread := each.dismiss(self))]

    def _read_wakeups(self) -> None:
        """Replaces the loop's own reader, which would log a closed descriptor at each turn."""
        try:
            self._wake_reader.recv(4_096)
        except OSError:
            self.check()

    def _raise_if_failed(self) -> None:
        if self.failure and not self._is_winding_down:
            raise RuntimeError(self.failure)

    def _select(self, select: Callable[[float | None], _Events], timeout: float | None) -> _Events:
        self._raise_if_failed()
        if timeout == 0 and own_time.monotonic() - self._polled_at < _POLL_EVERY:
            return []
        while self.flushes:
            self.flushes.popleft()()
        # The loop has chosen the timeout before the flushes, which may have given it work.
        timeout = 0 if self._ready else timeout
        self._wake_callers()
        # `post` appends and then reads `_wait`; this sets `_wait` and then reads the inbox. So one
        # of the two sees the other.
        self._wait = None if timeout == 0 else object()
        timeout = _WAIT_MAX if timeout is None else min(timeout, _WAIT_MAX)
        self._running.release()
        try:
            events = select(0 if self._inbox else timeout)
        finally:
            self._wait = None
            self._running.acquire()
        self._polled_at = own_time.monotonic()
        if self._polled_at - self._checked_at >= _CHECK_EVERY:
            self._checked_at = self._polled_at
            self.check()
        self._raise_if_failed()
        self._take_orders()
        return events

    def _take_orders(self) -> None:
        # Later orders wait for the next turn, so that a flood of them doesn't delay renewals.
        for _ in range(len(self._inbox)):
            try:
                self._inbox.popleft()()
            except Exception:
                warn("a task failed, which is a bug in kunci_client: %s", traceback.format_exc())

    def _wake_callers(self) -> None:
        while self._outbox:
            loop, futures = self._outbox.popitem()
            call_on(loop, partial(resolve, *futures))


class _Loop(asyncio.SelectorEventLoop):
    """An event loop whose timers go on while a test has frozen the program's time."""

    time = staticmethod(own_time.monotonic)


def call_on(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Has a loop call `callback`, unless the loop is closed. Any thread."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback)


def resolve(*futures: asyncio.Future[None]) -> None:
    for future in futures:
        if not future.done():
            future.set_result(None)


# A child keeps its parent's reactor, because the finalizers of its tasks must not run here.
_inherited: list[Reactor] = []


def _after_fork_in_child() -> None:
    if Reactor.current is not None:
        _inherited.append(Reactor.current)
        Reactor.current.disown()
        Reactor.current = None


@atexit.register
def _before_exit() -> None:
    if (reactor := Reactor.current) is not None:
        reactor.finish_chores()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_after_fork_in_child)
