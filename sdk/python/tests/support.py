"""What the tests share: generous waits, and programs in processes of their own."""

import asyncio
import functools
import inspect
import os
import subprocess
import sys
import time
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from threading import Thread
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar

from kunci_client.testing import TestServer

if TYPE_CHECKING:
    from nodes import Node

P = ParamSpec("P")
T = TypeVar("T")

SDK = Path(__file__).parents[1]
DOCS = SDK.parents[1] / "docs"
VECTORS = SDK.parents[1] / "tests/vectors"
PYTHON = os.environ.get("KUNCI_PROJECT_PYTHON", sys.executable)
# No test expects to wait this long.
LONG = 60.0
# A lease with this TTL isn't renewed during a test, and can't hide a leak by expiring.
HOUR = 3_600


def forget_configuration() -> None:
    """Keeps the variables of the developer's own cluster from the tests."""
    for name in os.environ.keys() - {"KUNCI_BIN", "KUNCI_MYSQL_BIN", "KUNCI_PROJECT_PYTHON"}:
        if name.startswith("KUNCI_"):
            del os.environ[name]


def until(condition: Callable[[], object]) -> None:
    limit = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < limit, "the condition didn't come true"
        time.sleep(0.01)


def on_thread(work: Callable[[], T]) -> Future[T]:
    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(work())
        except Exception as error:
            result.set_exception(error)

    Thread(target=run, daemon=True).start()
    return result


async def called(call: Callable[..., Any], *arguments: object, **options: object) -> Any:
    """Calls a method of either kind of client."""
    result = call(*arguments, **options)
    return await result if inspect.isawaitable(result) else result


def on_loop(test: Callable[P, Coroutine[Any, Any, None]]) -> Callable[P, None]:
    @functools.wraps(test)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        asyncio.run(asyncio.wait_for(test(*args, **kwargs), LONG))

    return run


async def forever() -> None:
    await asyncio.Event().wait()


def holder(kunci: TestServer, resource: str = "r") -> str | None:
    with kunci.client() as client:
        found = client.status(resource).holder
    return found.owner if found else None


def freeze_at_noon(kunci: TestServer) -> date:
    """Stops the server's clock at about 12:30 UTC tomorrow, and returns that day."""
    kunci.freeze()
    now = datetime.now(UTC)
    noon = now.replace(hour=12, minute=30, second=0) + timedelta(days=1)
    kunci.advance(noon - now)
    return noon.date()


def until_waiters(kunci: TestServer, count: int, resource: str = "r") -> None:
    with kunci.client() as client:
        until(lambda: client.status(resource).queue_length == count)


@contextmanager
def python(kunci: "TestServer | Node", *arguments: str | Path) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(
        [PYTHON, "-B", *arguments],
        env={**os.environ, "KUNCI_ENDPOINTS": kunci.endpoint},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.kill()
