"""Runs the program's code, which may block, on a short-lived thread instead of the library's."""

import _thread
import atexit
import os
import sys
import threading
from collections import deque
from collections.abc import Callable

from ._threads import original, relay_to_callers

# How long an ending program waits for the last calls.
_EXIT_WITHIN = 1.0


class Courier:
    """Makes calls one at a time, in their order. Beyond `backlog_max`, the oldest are dropped."""

    def __init__(self, name: str, backlog_max: int | None = None) -> None:
        self._name = name
        self._backlog: deque[Callable[[], object]] = deque(maxlen=backlog_max)
        self._working = original(_thread, "allocate_lock")()
        _couriers.append(self)
        if sys.platform != "win32":
            os.register_at_fork(after_in_child=self._forget_parent)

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
        # The lock is kept: a daemon thread that writes while the interpreter ends can abort it.
        self._working.acquire(timeout=_EXIT_WITHIN)

    def _start(self) -> None:
        if self._backlog and not sys.is_finalizing() and self._working.acquire(blocking=False):
            try:
                threading.Thread(target=self._work, name=self._name, daemon=True).start()
            except RuntimeError:
                # The process can't have another thread now. The next post tries again.
                self._working.release()

    def _work(self) -> None:
        try:
            self._call_backlog()
        finally:
            self._working.release()
            self._start()

    def _call_backlog(self) -> None:
        while self._backlog:
            self._backlog.popleft()()

    def _forget_parent(self) -> None:
        self._backlog.clear()
        if self._working.locked():
            self._working.release()


_couriers: list[Courier] = []


@atexit.register
def _before_exit() -> None:
    # The log's courier is the first, and the others may still warn.
    for courier in reversed(_couriers):
        courier.finish()
