"""Programs that fork, take signals and end. test_processes.py runs each in a process of its own."""

import asyncio
import faulthandler
import gc
import multiprocessing
import os
import signal
import socket
import sys
import threading
import time
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import suppress

from kunci_client import AsyncClient, Client, Hooks, LockLost, Loss

HOUR = 3_600
client = Client(os.environ["KUNCI_ENDPOINTS"])
kept: list[object] = []


def in_child(work: Callable[[], object], leave: Callable[[int], object] = sys.exit) -> None:
    """With `sys.exit`, the child leaves through its parent's blocks, and runs every finalizer."""
    if (pid := os.fork()) == 0:
        signal.alarm(60)
        work()
        leave(0)
    assert os.waitpid(pid, 0)[1] == 0


def use_the_client(_: object = None) -> int:
    with client.lock("shared") as lock:
        assert lock.owner.endswith(f"-{os.getpid()}")
        return lock.token


def wait_for_a_renewal(resource: str) -> None:
    def remaining() -> float:
        holder = client.status(resource).holder
        assert holder is not None
        return holder.remaining

    before = remaining()
    while (now := remaining()) <= before:
        before = now
        time.sleep(0.01)


def the_child_loses_the_locks_and_the_parent_keeps_them() -> None:
    def child() -> None:
        assert (lock.loss, lock.remaining, lock.lost.wait()) == (Loss.FORKED, 0, True)
        kept.clear()
        gc.collect()
        assert client.try_acquire("r") is None
        with client.lock("own", renew_every=0.1):
            wait_for_a_renewal("own")
        try:
            lock.release()
        except LockLost:
            return
        raise AssertionError("the child's release didn't report the loss")

    with client, client.lock("r", renew_every=0.1) as lock:
        lock.on_lost(lambda _: os.abort())
        kept.append(client.acquire("dropped"))
        in_child(child)
        wait_for_a_renewal("r")
        assert client.status("dropped").holder


def the_child_finds_another_cell_by_itself() -> None:
    def child() -> None:
        assert lock.loss is Loss.FORKED
        assert client.try_acquire("eu/parent") is None
        with client, client.lock("eu/child") as own:
            assert own.token % 64 == 1

    with client, client.lock("eu/parent", renew_every=0.1) as lock:
        in_child(child)
        wait_for_a_renewal("eu/parent")


def the_child_neither_uses_nor_ends_the_session_of_its_parent() -> None:
    def child() -> None:
        assert lock.loss is Loss.FORKED
        shared.acquire("closed", ttl=2).release()
        shared.close()

    def dying_child() -> None:
        kept.append(shared.acquire("left", ttl=2))

    with (
        Client(os.environ["KUNCI_ENDPOINTS"], sessions=True) as shared,
        shared.lock("r", ttl=2) as lock,
    ):
        in_child(child)
        in_child(dying_child, leave=os._exit)
        # In the parent's session, the child's lock would never expire.
        client.acquire("left", wait=30).release()
        lock.check()


def the_child_has_none_of_the_connections() -> None:
    def connections() -> int:
        count = 0
        for descriptor in range(3, 64):
            with suppress(OSError):
                sock = socket.socket(fileno=descriptor)
                count += sock.family == socket.AF_INET
                sock.detach()
        return count

    def child() -> None:
        assert connections() == 0

    client.connect()
    assert connections() > 0
    in_child(child)


def the_child_neither_ends_the_watch_of_its_parent_nor_reports_its_lock() -> None:
    released: list[str] = []
    hooks = Hooks(on_release=lambda resource, _: released.append(resource))

    def child() -> None:
        assert list(watch) == []
        assert list(hooked.list().locks) == ["r"]
        with suppress(LockLost):
            lock.release()
        hooked.close()
        assert released == []

    with Client(hooks=hooks) as hooked, hooked.lock("r") as lock, hooked.watch() as watch:
        in_child(child)
        lock.release()
        assert (next(watch).kind, released) == ("released", ["r"])


def a_grandchild_can_use_the_client() -> None:
    def child() -> None:
        use_the_client()
        in_child(use_the_client)
        use_the_client()

    use_the_client()
    in_child(child)


def forks_are_safe_while_threads_are_busy() -> None:
    stop = threading.Event()

    def open_and_close() -> None:
        with Client(os.environ["KUNCI_ENDPOINTS"]) as other:
            other.status("r")

    def repeat(work: Callable[[], object]) -> None:
        while not stop.is_set():
            work()

    with client.lock("r", ttl=HOUR, renew_every=0.01), ThreadPoolExecutor(3) as threads:
        busy = threads.map(repeat, [use_the_client, use_the_client, open_and_close])
        try:
            for _ in range(10):
                in_child(use_the_client, leave=os._exit)
        finally:
            stop.set()
        list(busy)


def the_workers_of_a_pool_take_turns() -> None:
    with client.lock("r", ttl=HOUR):
        for method in ("fork", "spawn"):
            with ProcessPoolExecutor(2, multiprocessing.get_context(method)) as pool:
                assert len(set(pool.map(use_the_client, range(8)))) == 8


def the_child_of_a_running_loop_can_run_its_own() -> None:
    shared = AsyncClient(os.environ["KUNCI_ENDPOINTS"])

    async def child() -> None:
        async with shared.lock("own"):
            assert await shared.try_acquire("r") is None

    async def parent() -> None:
        async with shared, shared.lock("r", ttl=HOUR):
            in_child(lambda: asyncio.run(child()), leave=os._exit)

    asyncio.run(parent())


def wait_on_a_thread() -> None:
    with client.lock("outer", ttl=HOUR):
        client.acquire("r")


def wait_and_clean_up_nothing() -> None:
    client.acquire("r")


def wait_on_a_loop() -> None:
    async def wait() -> None:
        waiter = AsyncClient(os.environ["KUNCI_ENDPOINTS"])
        async with waiter.lock("outer", ttl=HOUR):
            # asyncio misses a signal that comes just before it sleeps, until something wakes it.
            waiting = asyncio.create_task(waiter.acquire("r"))
            while not waiting.done():
                await asyncio.wait([waiting], timeout=0.5)

    asyncio.run(wait())


def a_program_ends_although_it_holds_locks() -> None:
    def unfinished() -> Iterator[None]:
        with client, client.lock("q"):
            yield

    next(generator := unfinished())
    kept.extend([generator, client.acquire("r")])


if __name__ == "__main__":
    # A shell starts background jobs with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    faulthandler.register(signal.SIGALRM, chain=True)
    warnings.filterwarnings("ignore", "This process .* is multi-threaded")
    globals()[sys.argv[1]]()
