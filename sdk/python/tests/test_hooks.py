"""Each acquire and each end of a lock is reported once, and no hook harms a lock."""

import asyncio
import threading
from typing import Any

import pytest

from kunci_client import Hooks, LockLost, Loss
from kunci_client.testing import TestServer
from support import HOUR, LONG, called, holder, on_loop, on_thread, until, until_waiters


def noting(calls: list[tuple[object, ...]]) -> Hooks:
    return Hooks(
        on_acquire=lambda name, waited, error: calls.append(
            (type(error).__name__ if error else "acquire", name, waited)
        ),
        on_release=lambda *values: calls.append(("release", *values)),
        on_loss=lambda *values: calls.append(("loss", *values)),
    )


def test_the_times_are_those_of_the_wait_and_of_the_holding(kunci: TestServer) -> None:
    calls: list[tuple[object, ...]] = []
    client = kunci.client(hooks=noting(calls))
    kunci.freeze()
    kunci.hold("r")
    waiting = on_thread(lambda: client.acquire("r", ttl=HOUR))
    until_waiters(kunci, 1)
    kunci.advance(3)
    kunci.release("r")
    with waiting.result(LONG):
        kunci.advance(7)
    assert calls == [("acquire", "r", 3), ("release", "r", 7)]


@pytest.mark.parametrize("kind", ["client", "async_client"])
@on_loop
async def test_each_way_to_end_is_reported_once(kunci: TestServer, kind: str) -> None:
    calls: list[tuple[object, ...]] = []
    client = getattr(kunci, kind)(hooks=noting(calls))
    acquire, release = ("acquire", "r", 0), ("release", "r", 0)

    def expect(*expected: object) -> None:
        until(lambda: len(calls) >= len(expected))
        assert tuple(calls) == expected
        calls.clear()

    kunci.freeze()
    lock = await called(client.acquire_all, ["s", "r"])
    await called(client.try_acquire, "r")
    await called(lock.release)
    await called(lock.release)
    expect(acquire, ("Refused", "r", 0), release)
    lock = await called(client.election("r").campaign)
    transferred = await called(lock.transfer, "next")
    expect(acquire, release)
    lock = await called(client.adopt, transferred)
    kunci.lose(lock, "forced")
    expect(acquire, ("loss", "r", Loss.FORCED), release)
    with pytest.raises(LockLost):
        await called(lock.release)
    await called(client.acquire, "r")
    expect(acquire)


@on_loop
async def test_a_cancelled_acquire_is_reported_as_failed(kunci: TestServer) -> None:
    calls: list[tuple[object, ...]] = []
    kunci.hold("r")
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01):
            await kunci.async_client(hooks=noting(calls)).acquire("r")
    assert [call[0] for call in calls] == ["CancelledError"]


def test_a_hook_that_raises_is_logged(kunci: TestServer, caplog: pytest.LogCaptureFixture) -> None:
    def fail(*_: Any) -> None:
        raise ValueError

    with kunci.client(hooks=Hooks(on_acquire=fail, on_release=fail)).lock("r", owner="me"):
        assert holder(kunci) == "me"
    assert holder(kunci) is None
    until(lambda: caplog.text.count("a hook failed") == 2)


def test_a_loss_hook_may_use_the_client(kunci: TestServer) -> None:
    answered = threading.Event()

    def on_loss(resource: str, _: Loss) -> None:
        client.status(resource)
        answered.set()

    client = kunci.client(hooks=Hooks(on_loss=on_loss))
    kunci.lose(client.acquire("r"))
    assert answered.wait(LONG)


def test_an_async_hook_is_refused() -> None:
    async def hook(*_: object) -> None:
        pass

    with pytest.raises(TypeError, match="nothing would await"):
        Hooks(on_loss=hook)
