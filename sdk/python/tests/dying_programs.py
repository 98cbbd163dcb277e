"""Programs in which a thread of the library dies. test_processes.py runs them."""

import asyncio
import ctypes
import gc
import os
import socket
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress
from unittest import mock

from kunci_client import AsyncClient, Client, LockLost, Loss, Unavailable, Unreachable
from support import HOUR, LONG, on_thread, until


def threads(name: str = "kunci") -> list[threading.Thread]:
    return [thread for thread in threading.enumerate() if thread.name == name]


def kill(name: str = "kunci") -> None:
    (thread,) = threads(name)
    ctypes.pythonapi.PyThreadState_SetAsyncExc(
        ctypes.c_ulong(thread.ident or 0), ctypes.py_object(SystemExit)
    )


def everybody_is_told(client: Client, accident: Callable[[], object]) -> None:
    told: Future[Loss] = Future()
    lock = client.acquire("r", ttl=HOUR)
    lock.on_lost(told.set_result)
    waiter = on_thread(lambda: client.acquire("r"))
    candidate = on_thread(client.election("r").campaign)
    until(lambda: client.status("r").queue_length == 2)
    (thread,) = threads()
    accident()
    assert told.result(LONG) is Loss.DEADLINE
    assert isinstance(waiter.exception(LONG), Unavailable)
    thread.join()
    assert client.status("r").holder, "the holder may still work, so its lease has to expire"
    until(lambda: client.status("r").queue_length == 1)
    assert not candidate.done()
    client.close()


def descriptors_are_closed() -> None:
    everybody_is_told(Client(), lambda: os.closerange(3, 64))


def the_thread_of_a_session_is_killed() -> None:
    everybody_is_told(Client(sessions=True), kill)


def the_timer_of_renewals_fails() -> None:
    errors: list[Exception] = []

    def clock() -> int:
        if errors:
            raise errors.pop()
        return time.monotonic_ns()

    everybody_is_told(Client(clock=clock), lambda: errors.append(MemoryError()))


def the_numbers_go_to_sockets_of_the_program() -> None:
    with Client() as client, client.watch("b") as watch:
        lock = client.acquire("a", ttl=HOUR)
        # No check protects a read that has begun, so the watch's thread has to be in its wait.
        (reader,) = threads("kunci-http")
        until(lambda: sys._current_frames()[reader.ident or 0].f_code.co_name == "_wait")
        os.closerange(3, 64)
        own = [sock for _ in range(30) for sock in socket.socketpair()]
        for sock in own:
            sock.send(b"mine")
        with client.lock("b", wait=LONG):
            assert lock.lost
        assert next(watch).kind == "granted"
    until(lambda: not threads() and not threads("kunci-http"))
    del client, watch, lock
    gc.collect()
    for sock in own:
        sock.send(b"!")
    assert {sock.recv(100) for sock in own} == {b"mine!"}


def a_body_is_cancelled_and_a_task_is_answered() -> None:
    async def main() -> None:
        async with AsyncClient() as client:
            with suppress(LockLost):
                async with client.lock("r", ttl=HOUR):
                    waiter = asyncio.create_task(client.acquire("r"))
                    while not (await client.status("r")).queue_length:
                        pass
                    kill()
                    await asyncio.Event().wait()
            await asyncio.wait([waiter])
            assert isinstance(waiter.exception(), Unavailable)

    asyncio.run(main())


def the_thread_of_a_watch_is_killed() -> None:
    with Client() as client, client.watch() as watch:
        kill("kunci-http")
        assert isinstance(on_thread(watch.next).exception(LONG), Unavailable)


def the_thread_of_a_lookup_dies() -> None:
    with closing(Client(os.environ["KUNCI_ENDPOINTS"].replace("127.0.0.1", "localhost"))) as client:
        with mock.patch("socket.getaddrinfo", side_effect=SystemExit), suppress(Unreachable):
            client.connect()
        client.status("r")


if __name__ == "__main__":
    globals()[sys.argv[1]]()
