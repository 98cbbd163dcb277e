"""Runs the program's code, which may block, on another thread than the library's."""

import _thread
import atexit
import os
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from ._own_time import own_time
from ._threads import Wakeup, original, relay_to_callers, threads_are_greenlets

# How long an ending program waits for the last calls.
_EXIT_WITHIN = 1.0


class Courier:
    """Makes calls one at a time, in their order. Beyond `backlog_max`, the oldest are dropped.

    A thread stands by while the courier has a user. At other times a call starts a short-lived one.
    """

    def __init__(
        self, name: str, backlog_max: int | None = None, *, stops_at_exit: bool = True
    ) -> None:
        self._name = name
        self._backlog: deque[Callable[[], object]] = deque(maxlen=backlog_max)
        self._working = original(_thread, "allocate_lock")()
        self._users: set[object] = set()
        # Wakes the thread that stands by.
        self._standing: Wakeup | None = None
        self._thread: threading.Thread | None = None
        if stops_at_exit:
            _couriers.append(self)
        if sys.platform != "win32":
            os.register_at_fork(after_in_child=self._forget_parent)

    def stand_by(self, user: object) -> None:
        """Keeps a thread ready until `dismiss`. Any thread that holds `reactor.running`."""
        if self._standing is None and not threads_are_greenlets():
            posts = self._standing = Wakeup(may_yield=False)
            try:
                self._thread = threading.Thread(
                    target=self._serve, args=(posts,), name=self._name, daemon=True
                )
                self._thread.start()
            except BaseException:
                self._standing = None
                posts.wake()
                raise
        self._users.add(user)

    def dismiss(self, user: object) -> threading.Thread | None:
        """Returns the thread if it ends at once. Any thread that holds `reactor.running`."""
        self._users.discard(user)
        if not self._users and (posts := self._standing):
            self._standing = None
            is_idle = not self._backlog and not self._working.locked()
            posts.wake()
            return self._thread if is_idle else None
        return None

    def post(self, call: Callable[[], object]) -> None:
        """Returns without waiting for the call. Any thread may use this."""
        self._backlog.append(call)
        # A patched program has locks that only its greenlets may take.
        if relay := relay_to_callers():
            relay(self._start)
        else:
            self._start()

    def finish(self) -> None:
        if relay_to_callers():
            # No other greenlet runs any more.
            self._call_backlog()
            return
        until = own_time.monotonic() + _EXIT_WITHIN
        while self._backlog and own_time.monotonic() < until:
            time.sleep(0.001)
        # The lock is kept: a daemon thread that writes while the interpreter ends can abort it.
        self._working.acquire(timeout=max(until - own_time.monotonic(), 0))

    def _start(self) -> None:
        if not self._backlog or sys.is_finalizing():
            return
        if (posts := self._standing) and not threads_are_greenlets():
            posts.wake()
        elif self._working.acquire(blocking=False):
            try:
                threading.Thread(target=self._work, name=self._name, daemon=True).start()
            except (RuntimeError, MemoryError):
                # The process can't have another thread now. The next post tries again.
                self._working.release()

    def _serve(self, posts: Wakeup) -> None:
        is_dismissed = False
        while not is_dismissed:
            try:
                posts.wait(None)
                is_dismissed = self._standing is not posts
                if self._working.acquire(blocking=False):
                    self._work()
            except MemoryError:
                continue

    def _work(self) -> None:
        try:
            self._call_backlog()
        finally:
            self._working.release()
            self._start()

    def _call_backlog(self) -> None:
        while self._backlog:
            try:
                self._backlog.popleft()()
            except (Exception, SystemExit):
                # The thread has to outlive the call, because the process may get no other.
                with suppress(Exception):
                    traceback.print_exc()

    def _forget_parent(self) -> None:
        self._backlog.clear()
        self._users.clear()
        self._standing = None
        if self._working.locked():
            self._working.release()


_couriers: list[Courier] = []


@atexit.register
def _before_exit() -> None:
    # The log's courier is the first, and the others may still warn.
    for courier in reversed(_couriers):
        courier.finish()
