"""A function that is handed to the library runs under its lock, or not at all."""

import asyncio
import functools
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager
from datetime import date
from types import SimpleNamespace
from typing import Any

import pytest

from kunci_client import AsyncClient, Client, Invalid, current_lock, run_once
from kunci_client.testing import TestServer
from support import HOUR, called, holder, on_loop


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


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@on_loop
async def test_a_decorator_fills_its_names_from_the_arguments(kunci: TestServer, kind: Any) -> None:
    def names(order: Any, /, shop: str = "eu") -> list[str]:
        return list(observer.list("").locks)

    async def names_async(order: Any, /, shop: str = "eu") -> list[str]:
        return names(order)

    observer, body = kunci.client(), names if kind is Client else names_async
    client: Any = kunci.client() if kind is Client else kunci.async_client()
    name = "{{{shop}}}/{order.id:02}"
    locks = client.lock(name), client.lock_all(iter([name])), client.lock_any([name], 1)
    for locked in (decorate(body) for decorate in locks):
        assert await called(locked, SimpleNamespace(id=7)) == ["{eu}/07"]
        assert await called(locked, SimpleNamespace(id=8), shop="us") == ["{us}/08"]


def test_each_name_of_a_template_is_a_job_of_its_own(kunci: TestServer) -> None:
    @run_once("report/{customer}", every=HOUR, client=kunci.client())
    def report(customer: object) -> str:
        return current_lock().resource

    assert list(map(report, "aba")) == ["report/a", "report/b", None]
    assert report(date(2027, 3, 14)) == "report/2027-03-14"
    for customer in (object(), {"eu", "us"}, [{"eu", "us"}], lambda: None):
        with pytest.raises(Invalid, match=r"may differ between processes.*\{customer\.id\}"):
            report(customer)
    with pytest.raises(Invalid, match="has the character"):
        report("a\nb")


@pytest.mark.parametrize(
    "name", ["r/{client}", "r/{}", "r/{0}", "r/{customer:{width}}", "r/{", "}"]
)
def test_a_template_that_cannot_be_filled_is_refused_at_once(name: str) -> None:
    for decorate in (run_once(name, every=HOUR), Client("127.0.0.1:1").lock(name)):
        with pytest.raises(Invalid, match="for a literal brace"):
            decorate(lambda customer: None)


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
