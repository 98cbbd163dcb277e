"""The fields, work and reports of a holder."""

import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

field = os.environ.get
KEY, ENDPOINTS = field("key"), field("endpoints")
# A client of one address gets a follower.
HOST, PORT = ENDPOINTS.split(",")[-1].split(":")
TTL = int(field("ttl", "0")) // 1000
PASSWORD = Path(field("token_file")).read_text().strip() if field("token_file") else None
Errors = tuple[type[Exception], ...]

is_lost = threading.Event()


def report(word: str, detail: str = "") -> None:
    os.write(1, f"{word} {time.monotonic_ns()} {detail}\n".encode())


def lose(reason: object) -> None:
    report("told", repr(reason))
    is_lost.set()


def keep(extend: Callable[[], object], ttl: float, passing: Errors) -> None:
    """Renews a lock whose library leaves that to the program. The lock is lost when a renewal fails for good, or comes too late."""

    def deadline(since: float) -> threading.Timer:
        timer = threading.Timer(since + 0.9 * ttl - time.monotonic(), lose, ["deadline"])
        timer.start()
        return timer

    def renew(timer: threading.Timer) -> None:
        while not is_lost.wait(ttl / 4):
            sent_at = time.monotonic()
            try:
                extend()
            except passing:
                continue
            except Exception as error:
                lose(error)
            timer.cancel()
            timer = deadline(sent_at)

    threading.Thread(target=renew, args=[deadline(time.monotonic())], daemon=True).start()


def hold(acquire: Callable[[], bool], release: Callable[[], object], passing: Errors) -> None:
    """Acquires until that succeeds, or fails with an error that isn't `passing`. Then works and releases."""
    try:
        while not attempt(acquire, passing):
            time.sleep(0.25)
        is_finished = work()
        report("ended", "ok" if release() is not False and is_finished else "error lost")
    except Exception as error:
        report("ended", f"error {type(error).__name__} {error}")
    is_lost.set()
    sys.stdin.read()
    os._exit(0)


def attempt(acquire: Callable[[], bool], passing: Errors) -> bool:
    report("asking")
    try:
        return acquire()
    except passing:
        return False


def work() -> bool:
    report("started")
    child = field("child") and subprocess.Popen(["sh", "-c", field("child")], stdin=subprocess.DEVNULL)
    is_finished = False
    while not is_finished:
        now = time.monotonic_ns()
        if is_lost.is_set() and not field("stubborn"):
            break
        os.write(1, f"working {now}\n".encode())
        time.sleep(0.05)
        is_finished = os.path.exists(field("finish"))
    if child:
        child.kill()
        child.wait()
    report("stopped", "finished" if is_finished else "cancelled")
    return is_finished
