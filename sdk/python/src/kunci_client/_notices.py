"""Brings the loss of a lock to a callback. What that takes is obtained at the registration.

The engine announces a loss. A callback's thread or event loop also wakes at the deadline by itself,
because the library's thread may have run out of memory.
"""

import asyncio
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable

from ._courier import Courier
from ._engine.job import SIGNALS_EVERY
from ._engine.lease import GIVEN_BACK, Lease
from ._errors import SHORTAGES, exhausted
from ._reserve import spend_reserve
from ._state import Loss
from ._threads import Wakeup, threads_are_greenlets

# The most callbacks that wait on threads of their own. A session may have far more locks than a
# process can have threads.
THREADS_MAX = 256

_courier = Courier("kunci-notices", stops_at_exit=False)


class Notice(ABC):
    """Calls one callback at most once. It has no reference to the lock, which may be dropped."""

    def __init__(self, lease: Lease, callback: Callable[[Loss], object]) -> None:
        self._lease, self._pending = lease, [callback]
        self._was_held = lease.ending() is None

    def cancel(self) -> None:
        """Unregisters the callback, unless the lock has ended already."""
        if self._lease.ending() is None:
            self._pending.clear()
            self._lease.watchers.discard(self._changed)

    @abstractmethod
    def _changed(self) -> None:
        """Is called after each change of the lease. Any thread."""

    def _watch(self) -> None:
        self._lease.watchers.add(self._changed)
        self._changed()

    def _loss(self) -> Loss | None:
        end = self._lease.ending()
        is_parents = self._was_held and self._lease.engine.reactor.is_inherited()
        return None if end is None or end is GIVEN_BACK or is_parents else end.reason

    def _deliver(self) -> None:
        if loss := self._loss():
            try:
                callback = self._pending.pop()
            except IndexError:
                return
            callback(loss)

    def _deliver_aside(self) -> None:
        """Uses a new thread if the process can have one, and otherwise this one."""
        try:
            _start_thread(self._deliver)
        except SHORTAGES:
            self._deliver()


class _ThreadNotice(Notice):
    """Waits on a thread of its own. While such a greenlet waits, gevent sees no stuck program."""

    def start(self) -> None:
        self._changes = Wakeup(may_yield=threads_are_greenlets())
        self._lease.engine.reactor.waiting_notices.add(self)
        try:
            _start_thread(self._run)
        except SHORTAGES as error:
            self._lease.engine.reactor.waiting_notices.discard(self)
            raise exhausted(error) from error
        self._watch()

    def cancel(self) -> None:
        super().cancel()
        self._changed()

    def _changed(self) -> None:
        self._changes.wake()

    def _run(self) -> None:
        lease = self._lease
        try:
            loss = self._wait()
        except MemoryError:
            # Even reading the clock takes memory. Nothing from here to the callback does.
            spend_reserve()
            lease.engine.reactor.fail("the process is out of memory")
            loss = lease.loss_without_clock()
        lease.engine.reactor.waiting_notices.discard(self)
        if loss and self._pending:
            self._pending[0](loss)

    def _wait(self) -> Loss | None:
        while self._pending and self._lease.ending() is None:
            self._changes.wait(min(self._lease.look_again_in(), SIGNALS_EVERY))
        return self._loss()


class _SharedNotice(Notice):
    """Relies on the one thread that stands by for all such notices."""

    def start(self) -> None:
        if self._was_held:
            stand_by_for(self._lease)
            self._watch()
        elif self._loss():
            self._deliver_aside()

    def _changed(self) -> None:
        if self._loss():
            _courier.post(self._deliver_aside)


class LoopNotice(Notice):
    """Calls back on the running event loop, or on a thread if that loop is closed by then."""

    def __init__(self, lease: Lease, callback: Callable[[Loss], object]) -> None:
        super().__init__(lease, callback)
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(lease.look_again_in(), self._look)
        self._watch()

    def cancel(self) -> None:
        super().cancel()
        if not self._pending:
            self._timer.cancel()

    def _changed(self) -> None:
        if self._lease.ending():
            try:
                self._loop.call_soon_threadsafe(self._look)
            except RuntimeError:
                self._without_loop()

    def _without_loop(self) -> None:
        if self._loss():
            _courier.post(self._deliver_aside)

    def _look(self) -> None:
        self._timer.cancel()
        if self._lease.ending():
            self._deliver()
        else:
            self._timer = self._loop.call_later(self._lease.look_again_in(), self._look)


class TaskNotice(LoopNotice):
    """Calls back only on the running event loop, to cancel one of its tasks."""

    def _without_loop(self) -> None:
        """The tasks of a closed loop never run again."""


def notice_on_thread(lease: Lease, callback: Callable[[Loss], object]) -> Notice:
    """Registers a callback that may block, or raises `Unavailable` if it can't have a thread."""
    has_room = threads_are_greenlets() or len(lease.engine.reactor.waiting_notices) < THREADS_MAX
    kind = _ThreadNotice if has_room and lease.ending() is None else _SharedNotice
    notice = kind(lease, callback)
    notice.start()
    return notice


def stand_by_for(lease: Lease) -> None:
    """Starts the thread for callbacks that have no other, or raises `Unavailable`."""
    try:
        if lease.ending() is None:
            lease.engine.reactor.employ(_courier)
    except SHORTAGES as error:
        raise exhausted(error) from error


def _start_thread(run: Callable[[], object]) -> None:
    threading.Thread(target=run, name="kunci-on-lost", daemon=True).start()
