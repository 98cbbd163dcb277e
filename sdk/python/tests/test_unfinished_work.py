"""A lock isn't released while its work may go on."""

import asyncio
import gc
import inspect
import threading
import time
from collections.abc import AsyncGenerator, Callable, Generator
from concurrent.futures import BrokenExecutor, Future, ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from kunci_client import (
    AsyncClient,
    AsyncHeldLock,
    Busy,
    Client,
    HeldLock,
    LockLost,
    Loss,
    current_lock,
    run_once,
)
from kunci_client.testing import TestServer
from readme import code_of, section
from support import (
    HOUR,
    LONG,
    called,
    forever,
    holder,
    on_loop,
    on_thread,
    python,
    until,
    until_waiters,
)

WAYS = ["decorator", "once", "election"]


def call_locked(way: str, client: Client | AsyncClient, body: Any) -> Any:
    if way == "election":
        return client.election("r", ttl=HOUR).run(body)
    once: Any = run_once("r", every=HOUR, retry_after=0, client=client, ttl=HOUR)
    return (once if way == "once" else client.lock("r", ttl=HOUR))(body)()


@pytest.mark.parametrize("sessions", [False, True])
@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_lock_is_renewed_although_nothing_refers_to_it_or_its_client(
    kunci: TestServer, kind: type[Client | AsyncClient], sessions: bool
) -> None:
    def remaining() -> float:
        found = observer.status("r").holder
        assert found
        return found.remaining

    observer, options = kunci.client(), {"ttl": HOUR, "renew_every": 0.02}
    assert asyncio.run(called(kind(kunci.endpoint, sessions=sessions).try_acquire, "r", **options))
    gc.collect()
    for _ in range(3):
        kunci.advance(HOUR / 2)
        until(lambda: remaining() > HOUR / 2)
    kunci.lose("r", "forced")


def test_the_lock_of_a_dropped_future_expires_with_its_lock_delay(kunci: TestServer) -> None:
    with kunci.client() as client:
        client.lock("r", ttl=HOUR, lock_delay=600)(Future[None])()
        until(lambda: gc.collect() >= 0 and not client._core.engine.leases())  # type: ignore[union-attr]
    assert holder(kunci)
    kunci.advance(HOUR + 1)
    assert kunci.client().status("r").lock_delay > 0


def test_a_lock_of_a_session_expires_after_its_ttl_and_lock_delay(kunci: TestServer) -> None:
    kunci.freeze()
    client, future = kunci.client(sessions=True), Future[None]()
    with client.lock("other", ttl=1):
        client.lock("r", ttl=1, lock_delay=0.2)(lambda: future)()
        before = time.monotonic()
        future.cancel()
        until(lambda: client.status("r").holder is None)
        assert time.monotonic() - before >= 1.2


def test_a_lock_that_is_dropped_after_its_deadline_is_not_released(kunci: TestServer) -> None:
    now = [0]
    with kunci.client(clock=lambda: now[0]) as client:
        lock = client.acquire("r", ttl=HOUR)
        now[0] = HOUR * 10**9
        del lock
    assert holder(kunci)


def test_a_block_that_is_collected_without_its_end_keeps_its_lock(kunci: TestServer) -> None:
    lock = ExitStack().enter_context(kunci.client().lock("r"))
    gc.collect()
    lock.check()
    lock.release()


def test_a_closed_loop_keeps_the_lock_and_its_callback_is_still_told(kunci: TestServer) -> None:
    told: Future[Loss] = Future()
    loop, block = asyncio.new_event_loop(), kunci.async_client().lock("r")

    async def begin() -> None:
        (await block.__aenter__()).on_lost(told.set_result)

    loop.run_until_complete(begin())
    loop.run_until_complete(loop.shutdown_asyncgens())
    loop.close()
    kunci.lose("r", "forced")
    assert told.result(LONG) is Loss.FORCED


@on_loop
async def test_a_closed_coroutine_leaves_its_lock_to_expire(kunci: TestServer) -> None:
    async def work() -> None:
        async with lock:
            await asyncio.sleep(0)

    async with kunci.async_client() as client:
        lock, coroutine = await client.acquire("r", ttl=HOUR), work()
        coroutine.send(None)
        coroutine.close()
    assert (lock.loss, holder(kunci)) == (Loss.DEADLINE, lock.owner)


@on_loop
async def test_a_closed_generator_releases_its_lock(kunci: TestServer) -> None:
    def steps() -> Generator[None]:
        with kunci.client().lock("r", ttl=HOUR):
            yield

    async def locked_steps() -> AsyncGenerator[None]:
        async with kunci.async_client().lock("r", ttl=HOUR):
            yield

    next(plain := steps())
    plain.close()
    await anext(awaited := locked_steps())
    await awaited.aclose()
    until(lambda: holder(kunci) is None)


@pytest.mark.parametrize("way", WAYS)
def test_a_returned_future_keeps_the_lock(kunci: TestServer, way: str) -> None:
    future = Future[None]()
    with kunci.client() as client:
        assert call_locked(way, client, lambda *_: future) is future
    assert holder(kunci)
    future.set_result(None)
    until(lambda: holder(kunci) is None)


def test_a_loss_before_a_future_is_returned_is_raised(kunci: TestServer) -> None:
    def start() -> Future[None]:
        kunci.lose(current_lock())
        return Future()

    with pytest.raises(LockLost):
        call_locked("once", kunci.client(), start)


@pytest.mark.parametrize(
    ("end", "is_done"),
    [
        (lambda future: future.set_result(None), True),
        (lambda future: future.set_exception(KeyError()), False),
    ],
)
def test_a_job_is_done_only_if_its_future_succeeds(
    kunci: TestServer, end: Callable[[object], object], is_done: bool
) -> None:
    with kunci.client() as client:
        end(run_once("r", at_least=HOUR, retry_after=0, client=client)(lambda: Future[None]())())
    status = kunci.client().status("r")
    assert (status.holder, status.lock_delay > 0) == (None, is_done)


def test_a_job_whose_future_fails_before_it_is_returned_is_not_done(kunci: TestServer) -> None:
    failed, once = (
        Future[None](),
        run_once("r", at_least=HOUR, retry_after=0, client=kunci.client()),
    )
    failed.set_exception(KeyError())
    assert once(lambda: failed)() is failed
    assert once(lambda: "ran")() == "ran"


@pytest.mark.parametrize("way", WAYS)
@on_loop
async def test_a_returned_task_keeps_the_lock_and_a_loss_cancels_it(
    kunci: TestServer, way: str
) -> None:
    async def start(*_: object) -> asyncio.Task[None]:
        return asyncio.create_task(forever())

    task = await call_locked(way, kunci.async_client(), start)
    assert holder(kunci)
    kunci.lose("r")
    await asyncio.wait([task])
    assert task.cancelled()


@on_loop
async def test_a_cancelled_future_of_an_executor_releases_nothing(kunci: TestServer) -> None:
    async def start() -> asyncio.Future[None]:
        return asyncio.get_running_loop().run_in_executor(None, time.sleep, 0)

    async with kunci.async_client() as client:
        (await call_locked("decorator", client, start)).cancel()
        await asyncio.sleep(0)
    assert holder(kunci)


@on_loop
async def test_the_task_of_a_plain_function_keeps_the_lock_until_its_loop_waits_for_it(
    kunci: TestServer,
) -> None:
    client, go_on = kunci.client(), asyncio.Event()
    first = call_locked("decorator", client, lambda: asyncio.create_task(go_on.wait()))
    await asyncio.sleep(0)
    assert client.try_acquire("r") is None
    second = call_locked("decorator", client, lambda: asyncio.create_task(go_on.wait()))
    go_on.set()
    assert [await first, await second] == [True, True]
    assert holder(kunci) is None


async def async_steps() -> AsyncGenerator[None]:
    yield


@pytest.mark.parametrize("is_async", [False, True])
def test_a_job_that_has_returned_is_done_whatever_it_returns(
    kunci: TestServer, is_async: bool
) -> None:
    failed, cancelled, coroutine = Future[None](), Future[None](), forever()
    failed.set_exception(TimeoutError())
    cancelled.cancel()
    client = kunci.client()
    with ThreadPoolExecutor() as pool:
        mapped = pool.map(abs, [-1])
    results = [Path().glob("*"), mapped, [failed], [resolved(1), failed, cancelled], [coroutine]]
    results.append([Future()])

    async def as_async(result: object) -> object:
        return result

    for at, result in enumerate([*results, async_steps()] if is_async else results):
        once: Any = run_once(f"r{at}", at_least=HOUR, client=client)
        returned = asyncio.run(once(as_async)(result)) if is_async else once(lambda x: x)(result)
        assert returned is result
        assert once(pytest.fail)() is None
        assert client.status(f"r{at}").holder is None
    assert list(mapped) == [1]
    assert inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED
    coroutine.close()


def test_a_returned_generator_causes_one_warning(kunci: TestServer) -> None:
    program = (
        "import pathlib, kunci_client\n"
        "job = kunci_client.Client().lock('r')(lambda result: result)\n"
        "for _ in range(3):\n"
        "    job(pathlib.Path().glob('*'))\n"
    )
    with python(kunci, "-Werror", "-c", program) as process:
        (warning,) = process.communicate(timeout=LONG)[1].splitlines()
    assert "cover the generator" in warning


def finish_unnoticed(start: Callable[[Future[int]], Future[int]], go_on: threading.Event) -> None:
    """Gets a future's result while an earlier callback holds up that of the library."""
    future = Future[int]()
    future.add_done_callback(lambda _: go_on.wait(LONG))
    assert start(future) is future
    on_thread(lambda: future.set_result(1))
    future.result()


@pytest.mark.parametrize("then", ["call", "status", "close"])
def test_whoever_sees_the_result_of_a_future_sees_its_release(kunci: TestServer, then: str) -> None:
    client, other, go_on = kunci.client(), kunci.client(), threading.Event()
    once: Any = run_once("r", every=HOUR, fail_if_busy=True, ttl=HOUR, client=client)
    finish_unnoticed(once(lambda future: future), go_on)
    if then == "call":
        assert once(pytest.fail)() is None
    elif then == "status":
        status = other.status("r")
        assert (status.holder, status.lock_delay > 0) == (None, True)
    else:
        client.close()
        assert [entry.op for entry in kunci.journal()][-1] == "release"
    go_on.set()


@pytest.mark.parametrize(
    "start", ["main()", "multiprocessing.get_context('fork').Process(target=main).start()"]
)
def test_a_program_that_exits_after_the_result_of_a_future_releases(
    kunci: TestServer, start: str
) -> None:
    program = (
        "import concurrent.futures as futures, multiprocessing, threading, time, kunci_client\n"
        "def main():\n"
        "    future = futures.Future(); future.add_done_callback(lambda _: time.sleep(3600))\n"
        "    kunci_client.run_once('r', every=3600, ttl=3600)(lambda: future)()\n"
        "    threading.Thread(target=future.set_result, args=[1], daemon=True).start()\n"
        f"    future.result()\n{start}"
    )
    with python(kunci, "-c", program) as process:
        assert process.wait(LONG) == 0
    assert holder(kunci) is None


@on_loop
async def test_each_call_after_an_awaited_task_finds_its_job_done(kunci: TestServer) -> None:
    async def start() -> asyncio.Task[None]:
        return asyncio.create_task(asyncio.sleep(0))

    client = kunci.async_client()
    for number in range(20):
        job = run_once(f"r{number}", every=HOUR, fail_if_busy=True, client=client)(start)
        task = await job()
        assert task
        await task
        assert await job() is None


@on_loop
async def test_a_job_does_not_stand_by_on_the_loop_that_its_task_needs(kunci: TestServer) -> None:
    go_on = asyncio.Event()
    job = run_once("r", every=HOUR, client=kunci.client())(
        lambda: asyncio.create_task(go_on.wait())
    )
    task = job()
    with pytest.raises(Busy):
        job()
    go_on.set()
    assert task
    await task
    assert job() is None


def test_a_job_whose_lock_is_released_early_is_not_done(kunci: TestServer) -> None:
    client = kunci.client()
    once = run_once("r", every=HOUR, retry_after=0, client=client)
    with ThreadPoolExecutor() as pool:
        future = once(lambda: pool.submit(client.lock("r", wait=LONG)(lambda: 1 / 0)))()
        assert future
        assert isinstance(future.exception(), ZeroDivisionError)
    assert once(lambda: "ran")() == "ran"


@pytest.mark.parametrize("asks_first", [False, True])
def test_a_future_that_waits_for_its_own_lock_gets_it(kunci: TestServer, asks_first: bool) -> None:
    locked, go_on = kunci.client().lock("r", ttl=HOUR, wait=LONG), threading.Event()

    def work() -> str:
        go_on.wait(LONG)
        return locked(lambda: "ran")()

    def start() -> Future[str]:
        future = pool.submit(work)
        if asks_first:
            go_on.set()
            until_waiters(kunci, 1)
        return future

    with ThreadPoolExecutor() as pool:
        future = locked(start)()
        go_on.set()
        assert future.result() == "ran"


@on_loop
async def test_a_task_gets_its_own_lock_and_another_task_waits(kunci: TestServer) -> None:
    locked, go_on = kunci.async_client().lock("r", ttl=HOUR), asyncio.Event()

    @locked
    async def inner() -> None:
        pass

    async def work() -> None:
        await go_on.wait()
        await inner()

    @locked
    async def start() -> asyncio.Task[None]:
        others.append(asyncio.create_task(inner()))
        return asyncio.create_task(work())

    others: list[asyncio.Task[None]] = []
    task = await start()
    await asyncio.to_thread(until_waiters, kunci, 1)
    go_on.set()
    await asyncio.gather(task, *others)


@on_loop
async def test_the_thread_of_the_readme_keeps_its_lock_after_a_timeout(kunci: TestServer) -> None:
    loop, go_on, timeout = asyncio.get_running_loop(), threading.Event(), asyncio.timeout(None)

    def work(*_: object) -> None:
        if not go_on.is_set():
            loop.call_soon_threadsafe(timeout.reschedule, 0)
        go_on.wait(LONG)

    example: dict[str, Any] = {"asyncio": asyncio, "client": kunci.client(), "print": work}
    exec(code_of(section("Work on another thread")).split("asyncio.run(")[0], example)
    with pytest.raises(TimeoutError):
        async with timeout:
            await example["handle_request"]()
    assert holder(kunci, "export")
    go_on.set()
    until(lambda: holder(kunci, "export") is None)


def resolved(result: object) -> Future[object]:
    future: Future[object] = Future()
    future.set_result(result)
    return future


def test_a_future_that_is_the_result_of_a_future_keeps_the_lock(kunci: TestServer) -> None:
    outer, inner = Future[object](), Future[object]()
    with kunci.client() as client:
        call_locked("once", client, lambda: resolved(outer))
        outer.set_result(resolved(inner))
    assert holder(kunci)
    inner.set_result(outer)
    until(lambda: holder(kunci) is None)


@on_loop
async def test_a_failed_gather_keeps_the_lock_for_its_other_children(kunci: TestServer) -> None:
    failing, working = asyncio.Future[None](), asyncio.Future[None]()

    async def start() -> object:
        return asyncio.gather(asyncio.gather(working, failing))

    async with kunci.async_client() as client:
        gathered = await call_locked("decorator", client, start)
        failing.set_exception(KeyError())
        with pytest.raises(KeyError):
            await gathered
    assert holder(kunci)
    working.set_result(None)
    await asyncio.to_thread(until, lambda: holder(kunci) is None)


@pytest.mark.parametrize("begin", [asyncio.create_task, asyncio.gather])
@on_loop
async def test_a_cancelled_task_or_gather_releases_nothing(kunci: TestServer, begin: Any) -> None:
    async def start() -> object:
        return begin(forever())

    async with kunci.async_client() as client:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(await call_locked("decorator", client, start), 0.01)
    assert holder(kunci)


def fail_after_a_timeout(future: Future[None]) -> None:
    error = RuntimeError()
    error.__cause__ = TimeoutError()
    future.set_exception(error)


@pytest.mark.parametrize(
    "end",
    [
        Future.cancel,
        lambda it: it.set_exception(TimeoutError()),
        lambda it: it.set_exception(BrokenExecutor()),
        fail_after_a_timeout,
    ],
)
def test_after_a_cancellation_or_timeout_the_lock_expires(
    kunci: TestServer, end: Callable[[object], object]
) -> None:
    def start() -> Future[None]:
        locks.append(current_lock())
        return Future()

    locks: list[HeldLock | AsyncHeldLock] = []
    with kunci.client() as client:
        end(call_locked("once", client, start))
    assert (locks[0].loss, holder(kunci)) == (Loss.DEADLINE, locks[0].owner)


@on_loop
async def test_after_a_timeout_in_a_gather_the_lock_outlasts_the_other_children_and_expires(
    kunci: TestServer,
) -> None:
    failing, working = asyncio.Future[None](), asyncio.Future[None]()

    async def start() -> object:
        locks.append(current_lock())
        return asyncio.gather(working, failing)

    locks: list[HeldLock | AsyncHeldLock] = []
    async with kunci.async_client() as client:
        gathered = await call_locked("once", client, start)
        failing.set_exception(TimeoutError())
        with pytest.raises(TimeoutError):
            await gathered
        # A status first looks at the futures of its resource.
        await client.status("r")
        locks[0].check()
        working.set_result(None)
    assert (locks[0].loss, holder(kunci)) == (Loss.DEADLINE, locks[0].owner)


@pytest.mark.parametrize(
    ("end", "told"),
    [
        ("future.cancel()", "isn't released, and will expire"),
        ("now = 10**15; future.set_result(None)", "was lost (deadline)"),
    ],
)
def test_a_program_without_logging_is_told(kunci: TestServer, end: str, told: str) -> None:
    program = (
        "import concurrent.futures as futures, kunci_client; now = 0\n"
        "future = kunci_client.Client(clock=lambda: now).lock('r')(lambda: futures.Future())()\n"
    )
    with python(kunci, "-c", program + end) as process:
        (line,) = process.communicate(timeout=LONG)[1].splitlines()
    assert line.startswith(f"kunci: the lock on 'r' {told}")


def test_a_failed_release_after_a_future_is_reported(
    kunci: TestServer, caplog: pytest.LogCaptureFixture
) -> None:
    future = call_locked("decorator", kunci.client(), lambda: Future[None]())
    kunci.refuse_answers("release", "forbidden")
    future.set_result(None)
    until(lambda: "had a failed release" in caplog.text)
