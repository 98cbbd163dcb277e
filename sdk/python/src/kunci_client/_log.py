"""Warnings for the logger `kunci_client`.

A short-lived thread passes them on, because a handler is the program's code and may block.
"""

import atexit
import logging
import os
import sys
import threading
from collections import deque

logger = logging.getLogger("kunci_client")
logger.addHandler(logging.NullHandler())

# While a handler blocks, older warnings than these are dropped.
_BACKLOG_MAX = 1_024
# How long an ending program waits for the last warnings.
_EXIT_WITHIN = 1.0

_backlog: deque[tuple[str, tuple[object, ...]]] = deque(maxlen=_BACKLOG_MAX)
_writing = threading.Lock()


def warn(message: str, *values: object) -> None:
    """Logs a warning without waiting for its handlers. Any thread may call this."""
    _backlog.append((message, values))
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
        while _backlog:
            message, values = _backlog.popleft()
            logger.warning(message, *values)
    finally:
        _writing.release()
        _start_writer()


@atexit.register
def _finish_writing() -> None:
    # The lock is kept, because a daemon thread that writes while the interpreter ends can abort it.
    _writing.acquire(timeout=_EXIT_WITHIN)


def _forget_parent() -> None:
    _backlog.clear()
    if _writing.locked():
        _writing.release()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_forget_parent)
