"""The decorator `run_once`, on plain and on async functions."""

import asyncio
import re
import signal
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from kunci_client import Invalid, LockLost, current_lock, run_once
from kunci_client.testing import TestServer
from support import HOUR, forever, holder, on_loop, until

Once = Callable[..., Any]


@pytest.fixture(params=["plain", "async"])
def once(kunci: TestServer, request: pytest.FixtureRequest) -> Once:
    """Runs a body as a job of one kind."""

    def run(body: Callable[[], object], **given: Any) -> object:
        async def job() -> object:
            return body()

        options: Any = {"client": kunci.client(), "at_least": 600, "ttl": HOUR, **given}
        decorate = run_once("r", **options)
        return decorate(body)() if request.param == "plain" else asyncio.run(decorate(job)())

    return run


def test_only_a_running_job_has_a_current_lock(once: Once) -> None:
    assert once(lambda: current_lock().resource) == "r"
    with pytest.raises(RuntimeError, match="no current lock"):
        current_lock()


def test_a_skip_says_until_when(
    kunci: TestServer, once: Once, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", "kunci_client")
    kunci.freeze()
    once(lambda: kunci.advance(100))
    before = datetime.now(UTC).replace(microsecond=0)
    once(pytest.fail)
    (at,) = re.findall(r"'r' is skipped until about (.*) UTC, in 500 s: it is done", caplog.text)
    assert before <= datetime.fromisoformat(f"{at}Z") - timedelta(seconds=500) <= datetime.now(UTC)


def test_a_failure_frees_the_lock_and_exit_code_0_is_a_success(once: Once) -> None:
    with pytest.raises(ZeroDivisionError):
        once(lambda: 1 / 0)
    with pytest.raises(SystemExit):
        once(lambda: sys.exit(1))
    with pytest.raises(SystemExit):
        once(lambda: sys.exit(0))
    assert once(lambda: "ran") is None


def test_a_loss_is_raised(kunci: TestServer, once: Once) -> None:
    with pytest.raises(LockLost, match="an operator"):
        once(lambda: kunci.lose(current_lock(), "forced"))


def test_a_time_beyond_the_policy_is_named_in_seconds(once: Once) -> None:
    with pytest.raises(Invalid, match=r"3110400\.0 s.*raise closeMsMax"):
        once(pytest.fail, at_least=36 * 24 * HOUR)


@pytest.mark.parametrize("leave", [lambda: None, sys.exit])
def test_a_job_that_stops_at_its_own_deadline_is_not_done(
    kunci: TestServer, once: Once, leave: Callable[[], None]
) -> None:
    ahead = [0]

    def job() -> None:
        ahead[0] = HOUR * 10**9
        leave()

    with pytest.raises(LockLost, match="deadline"):
        once(job, client=kunci.client(clock=lambda: time.monotonic_ns() + ahead[0]))
    until(lambda: holder(kunci) is None)
    assert once(lambda: "ran") == "ran"


@pytest.mark.parametrize("handler", [lambda *_: sys.exit(0), lambda _number, _frame: sys.exit()])
def test_a_job_that_a_signal_handler_ends_is_not_done(once: Once, handler: Once) -> None:
    before = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(SystemExit):
            once(lambda: signal.raise_signal(signal.SIGUSR1))
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert once(lambda: "ran") == "ran"


def test_a_time_that_only_the_release_refuses_is_raised(kunci: TestServer, once: Once) -> None:
    with pytest.raises(Invalid):
        once(lambda: kunci.refuse_answers("release", "out_of_policy"))
    assert holder(kunci) is None


@on_loop
async def test_a_loss_cancels_an_async_job(kunci: TestServer) -> None:
    @run_once("r", client=kunci.async_client())
    async def job(resource: str) -> None:
        kunci.lose(resource)
        await forever()

    with pytest.raises(LockLost):
        await job("r")


def test_mistakes_are_refused_where_the_job_is_defined() -> None:
    with pytest.raises(TypeError, match="needs the name"):
        run_once(print)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="a generator"):
        run_once("r")(lambda: (yield))
    with pytest.raises(Invalid, match="one holder"):
        run_once("r", shared=True)
