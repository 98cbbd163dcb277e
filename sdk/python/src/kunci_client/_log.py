"""Warnings for the logger `kunci_client`.

A short-lived thread passes them on, because a handler is the program's code and may block.
"""

import _thread
import atexit
import logging
import os
import sys
import threading
from collections import deque

from ._threads import original, relay_to_callers

logger = logging.getLogger("kunci_client")
logger.addHandler(logging.NullHandler())

# While a handler blocks, older warnings than these are dropped.
_BACKLOG_MAX = 1_024
# How long an ending program waits for the last warnings.
_EXIT_WITHIN = 1.0

_backlog: deque[tuple[str, tuple[object, ...]]] = deque(maxlen=_BACKLOG_MAX)
_writing = original(_thread, "allocate_lock")()


def warn(message: str, *values: object) -> None:
    """Logs a warning without waiting for its handlers. Any thread may call this."""
    _backlog.append((message, values))
    # The handlers of a patched program have locks that only its greenlets may take.
    if relay := relay_to_callers():
        relay(_start_writer)
    else:
        _start_writer()


def _start_writer() -> None:
    if _backlog and not sys.is_finalizing() and _writing.acquire(blocking=False):
        try:
            threading.Thread(target=_write, name="kunci-log", daemon=True).start()
        except RuntimeError:
            # The process can't have another thread now. The next warning tries again.
            _writing.release()


def _write() -> None:
    try:
        _write_backlog()
    finally:
        _writing.release()
        _start_writer()


def _write_backlog() -> None:
    while _backlog:
        message, values = _backlog.popleft()
        logger.warning(message, *values)


@atexit.register
def _finish_writing() -> None:
    if relay_to_callers():
        # No other greenlet runs any more.
        _write_backlog()
        return
    # The lock is kept, because a daemon thread that writes while the interpreter ends can abort it.
    _writing.acquire(timeout=_EXIT_WITHIN)


def _forget_parent() -> None:
    _backlog.clear()
    if _writing.locked():
        _writing.release()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_forget_parent)
