"""What every lock has to do. A library's test class inherits these tests and has a fixture `make(seconds)` that gives a `Client`."""

import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

HOST, PORT = os.environ["FOREIGN_HOST"], int(os.environ["FOREIGN_PORT"])
URL = f"redis://{HOST}:{PORT}/0"
MAJORITY_URLS = [f"redis://{address}/0" for address in os.environ.get("FOREIGN_REDLOCK_ADDRESSES", f"{HOST}:{PORT}").split(",")]
# Lifetimes in seconds: one that a test outlasts, and one that it doesn't.
SHORT, LONG = 2, 30
# No library here renews later than after two thirds of the lifetime, so this is more than three periods.
HELD = 2.5 * SHORT


@dataclass
class Client:
    """One user of the lock, with connections of its own."""

    # One attempt.
    take: Callable[[], bool]
    release: Callable[[], object]
    # The library's own waiting; without it `take` is repeated.
    wait: Callable[[], object] | None = None
    # Left out where the library renews by itself.
    extend: Callable[[], object] = lambda: None

    def acquire(self):
        if self.wait:
            self.wait()
        else:
            until("the lock", self.take)


def until(what, holds, seconds=20):
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end, f"{what}: not within {seconds} s"
        time.sleep(0.05)


def beside(work) -> Future:
    """Runs `work` in a thread that, if it hangs, doesn't keep the process."""
    future = Future()

    def run():
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def most_inside(clients, rounds=3):
    """How many of these clients were inside at once, at most."""
    inside, counts = set(), []

    def work(index):
        for _ in range(rounds):
            clients[index].acquire()
            inside.add(index)
            time.sleep(0.02)
            counts.append(len(inside))
            inside.remove(index)
            clients[index].release()

    for worker in [beside(lambda index=index: work(index)) for index in range(len(clients))]:
        worker.result(30)
    return max(counts)


class Excludes:
    def test_refuses_a_rival_and_is_free_at_once_after_its_release(self, make):
        holder, rival = make(LONG), make(LONG)
        assert holder.take()
        assert not rival.take()
        holder.release()
        assert rival.take()
        assert not holder.take()
        rival.release()

    def test_a_waiter_gets_it_after_its_release(self, make):
        holder, waiter = make(LONG), make(LONG)
        assert holder.take()
        waiting = beside(waiter.acquire)
        time.sleep(0.5)
        assert not waiting.done()
        holder.release()
        waiting.result(5)
        assert not holder.take()
        waiter.release()

    def test_contenders_never_overlap(self, make):
        assert most_inside([make(LONG) for _ in range(4)]) == 1


class Ends:
    def test_lasts_for_its_lifetime_and_then_ends(self, make):
        holder, rival = make(SHORT), make(LONG)
        began = time.monotonic()
        assert holder.take()
        until("the end of the lock", rival.take, SHORT + 5)
        assert time.monotonic() - began > SHORT - 0.05
        rival.release()


class Renews:
    def test_held_for_three_renewal_periods_while_a_rival_tries(self, make):
        holder, rival = make(SHORT), make(SHORT)
        assert holder.take()
        end = time.monotonic() + HELD
        while time.monotonic() < end:
            assert not rival.take()
            time.sleep(0.2)
            holder.extend()
        holder.release()
        assert rival.take()
        rival.release()
