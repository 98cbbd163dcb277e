#!/usr/bin/python3
"""A job that works until a signal comes, and then cleans up. It keeps its files in the directory that `JOB` names, or its argument."""

import fcntl
import os
import signal
import sys
from pathlib import Path

STOPS = {signal.SIGTERM, signal.SIGINT, signal.SIGHUP}
CLEAN_UP_SECONDS = 0.5

directory = Path(sys.argv[1] if sys.argv[1:] else os.environ["JOB"])
signal.pthread_sigmask(signal.SIG_BLOCK, STOPS)
with open(directory / "busy") as busy:
    fcntl.flock(busy, fcntl.LOCK_EX | fcntl.LOCK_NB)
    (directory / "pid").write_text(f"{os.getpid()}\n")
    # The test's end removes the directory.
    while not (got := signal.sigtimedwait(STOPS, 1)) and directory.exists():
        pass
    signals = []
    while got:
        signals.append(f"{signal.Signals(got.si_signo).name} from {got.si_pid}\n")
        got = signal.sigtimedwait(STOPS, CLEAN_UP_SECONDS)
    (directory / "cleaned").write_text("".join(signals))
sys.exit(1)
