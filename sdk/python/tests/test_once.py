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

from kunci_client import AttemptsUsed, Busy, Invalid, LockLost, Unrecorded, current_lock, run_once
from kunci_client.testing import TestServer
from support import HOUR, LONG, forever, holder, on_loop, on_thread, python, until, until_waiters

Once = Callable[..., Any]


@pytest.fixture(params=["plain", "async"])
def once(kunci: TestServer, request: pytest.FixtureRequest) -> Once:
    """Runs a body as a job of one kind."""

    def run(body: Callable[[], object], **given: Any) -> object:
        async def job() -> object:
            return body()

        options: Any = {"client": kunci.client(), "every": 800, "ttl": HOUR, **given}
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
    once(lambda: kunci.advance(200))
    before = datetime.now(UTC).replace(microsecond=0)
    once(pytest.fail)
    (at,) = re.findall(r"'r' is done, and is skipped until about (.*) UTC, in 500 s", caplog.text)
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


def test_a_period_beyond_the_policy_is_refused_before_the_job(once: Once) -> None:
    with pytest.raises(Invalid, match="closeMsMax"):
        once(pytest.fail, every=36 * 24 * HOUR)


def test_the_refusal_of_an_old_node_says_to_upgrade(kunci: TestServer, once: Once) -> None:
    kunci.refuse_answers("acquire", "invalid")
    with pytest.raises(Invalid, match="upgrade the nodes"):
        once(pytest.fail)


def test_used_attempts_have_an_error_of_their_own(once: Once) -> None:
    with pytest.raises(ZeroDivisionError):
        once(lambda: 1 / 0, attempts=1)
    with pytest.raises(AttemptsUsed, match="only attempt"):
        once(pytest.fail, attempts=1)


def test_a_standby_gives_up_after_its_wait(kunci: TestServer, once: Once) -> None:
    kunci.hold("r")
    with pytest.raises(Busy, match="wasn't done") as busy:
        once(pytest.fail, wait=0.01)
    assert busy.value.code == "timed_out"


def test_a_standby_whose_connection_broke_leaves_when_the_job_is_done(
    kunci: TestServer, once: Once
) -> None:
    def starts() -> int:
        return [entry.op for entry in kunci.journal()].count("acquire")

    def job() -> Any:
        standby = on_thread(lambda: once(pytest.fail))
        until_waiters(kunci, 1)
        kunci.cut_links()
        until(lambda: starts() > 2)
        return [standby]

    (standby,) = once(job)
    assert standby.result(LONG) is None


def test_a_job_does_not_stand_by_for_itself(kunci: TestServer) -> None:
    client = kunci.client()

    @run_once("outer", every=HOUR, client=client)
    def outer() -> None:
        inner()

    @run_once("inner", every=HOUR, client=client)
    def inner() -> None:
        outer()

    with pytest.raises(Busy, match=r"'outer'.*held"):
        outer()


def test_a_job_that_releases_its_own_lock_is_told_that_it_is_not_done(kunci: TestServer) -> None:
    once = run_once("r", every=HOUR, client=kunci.client())
    with pytest.raises(Unrecorded, match="released its own lock"):
        once(lambda: current_lock().release())()
    once(lambda: current_lock().release(close_for=1))()
    assert once(pytest.fail)() is None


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


@pytest.mark.parametrize("leave", [lambda: None, sys.exit])
def test_a_success_that_is_not_recorded_is_raised(
    kunci: TestServer, once: Once, leave: Callable[[], None]
) -> None:
    kunci.refuse_answers("release", "forbidden")
    with pytest.raises(Unrecorded, match=r"has succeeded.*may run again: forbidden"):
        once(leave)


def test_a_cancelled_call_still_warns_of_a_success_that_is_not_recorded(
    kunci: TestServer, caplog: pytest.LogCaptureFixture
) -> None:
    @run_once("r", every=HOUR, ttl=HOUR, client=kunci.async_client())
    async def job() -> None:
        kunci.refuse_answers("release", count=10_000)
        asyncio.get_running_loop().call_soon(asyncio.all_tasks().pop().cancel)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(job())
    kunci.advance(HOUR)
    until(lambda: "may run again" in caplog.text)


def test_the_exit_waits_until_the_success_of_a_future_is_recorded(kunci: TestServer) -> None:
    program = (
        "import concurrent.futures as futures, kunci_client\n"
        "job = kunci_client.run_once('r', every=3600, ttl=3600)(lambda: futures.Future())\n"
        "job().set_result(None)\n"
    )
    # The tries are 200 ms apart, so they outlast the 5 s that an exit gives other releases.
    kunci.refuse_answers("release", count=35)
    with python(kunci, "-c", program) as process:
        assert process.wait(LONG) == 0
    job = run_once("r", every=HOUR, fail_if_busy=True, client=kunci.client())(pytest.fail)
    assert job() is None


@on_loop
async def test_a_loss_cancels_an_async_job(kunci: TestServer) -> None:
    @run_once("r", every=HOUR, client=kunci.async_client())
    async def job(resource: str) -> None:
        kunci.lose(resource)
        await forever()

    with pytest.raises(LockLost):
        await job("r")


def test_mistakes_are_refused_where_the_job_is_defined() -> None:
    with pytest.raises(TypeError, match="needs the name"):
        run_once(print)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="a generator"):
        run_once("r", every=HOUR)(lambda: (yield))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({}, "neither every nor at_least.*such as every="),
        ({"every": 60, "at_least": 30}, "leave out at_least"),
        ({"every": 0}, "every is 0.*such as every="),
        ({"at_least": timedelta(microseconds=1)}, "each call would run"),
        ({"every": "1d"}, "expected seconds as a number"),
        ({"every": -60}, "expected seconds, from"),
        ({"attempts": 2}, "every is missing"),
        ({"at_least": 60, "attempts": 2}, "every is missing"),
        *[({"every": 60, "attempts": it}, "from 1 to 1000") for it in (0, 1_001, True, 2.0, "2")],
        ({"every": 60, "shared": True}, "one holder"),
        ({"every": 60, "wait": 0}, "write fail_if_busy=True"),
        ({"every": 60, "wait": 5, "fail_if_busy": True}, "use one of them"),
    ],
)
def test_a_schedule_that_cannot_work_is_refused_with_what_to_write(
    options: dict[str, Any], message: str
) -> None:
    with pytest.raises(Invalid, match=message):
        run_once("r", **options)
