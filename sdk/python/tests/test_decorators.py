"""A function that is handed to the library runs under its lock, or not at all."""

import asyncio
import functools
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from kunci_client import AsyncClient, Client
from kunci_client.testing import TestServer
from support import holder, on_loop


async def coroutine(*_: object) -> None:
    pass


def generator(*_: object) -> Iterator[None]:
    yield


async def async_generator(*_: object) -> AsyncIterator[None]:
    yield


class CallableGenerator:
    __call__ = generator


def wrapped(function: Callable[..., object]) -> Callable[..., object]:
    return functools.wraps(function)(lambda *args: function(*args))


@pytest.mark.parametrize(
    "body",
    [
        coroutine,
        generator,
        async_generator,
        functools.partial(coroutine),
        lambda *_: coroutine(),
        wrapped(generator),
        wrapped(async_generator),
        contextmanager(generator),
        CallableGenerator(),
    ],
)
def test_a_body_that_would_run_after_the_release_is_refused(kunci: TestServer, body: Any) -> None:
    with kunci.client() as client:
        for decorator in (client.lock("r"), client.lock_all(["r", "s"])):
            with pytest.raises(TypeError, match="after its lock is released"):
                decorator(body)()
        with pytest.raises(TypeError, match="after its lock is released"):
            client.election("r").run(body)
    assert holder(kunci) is None


def test_each_call_of_a_decorated_function_holds_the_lock(kunci: TestServer) -> None:
    with kunci.client() as client:

        @client.lock("r", owner="job")
        def job() -> Iterator[str | None]:
            return (owner for owner in [holder(kunci)])

        assert [*job(), holder(kunci), *job()] == ["job", None, "job"]


def test_a_wrapper_that_runs_its_coroutine_to_the_end_holds_the_lock(kunci: TestServer) -> None:
    async def job() -> str | None:
        return holder(kunci)

    run = functools.wraps(job)(lambda: asyncio.run(job()))
    with kunci.client() as client:
        assert client.lock("r", owner="job")(run)() == "job"


@on_loop
async def test_calls_of_a_decorated_coroutine_take_turns(kunci: TestServer) -> None:
    steps = []
    async with AsyncClient(kunci.endpoint) as client:

        @client.lock("r")
        async def job() -> None:
            steps.append("begin")
            await client.status("r")
            steps.append("end")

        await asyncio.gather(job(), job(), job())
        with pytest.raises(TypeError, match="after its lock is released"):
            client.lock("r")(async_generator)  # type: ignore[type-var]
    assert steps == ["begin", "end"] * 3


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_call_meant_for_a_threading_lock_says_what_to_call(kind: Any) -> None:
    with pytest.raises(AttributeError, match=r"no 'acquire'.*client\.acquire\(resource\)"):
        kind("127.0.0.1:1").lock("a").acquire()


def test_a_second_block_with_one_lock_call_is_refused(kunci: TestServer) -> None:
    with kunci.client() as client:
        block = client.lock("r", owner="first")
        with block:
            with pytest.raises(RuntimeError, match="works only once"), block:
                pass
            assert holder(kunci) == "first"
