"""The decorator `run_once`, on plain and on async functions."""

import asyncio
import os
import re
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import Future
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from kunci_client import (
    AttemptsUsed,
    Busy,
    Invalid,
    LockLost,
    OtherSchedule,
    Unrecorded,
    current_lock,
    run_once,
)
from kunci_client import _calendar as calendar
from kunci_client.testing import TestServer
from support import (
    HOUR,
    LONG,
    forever,
    freeze_at_noon,
    holder,
    on_loop,
    on_thread,
    python,
    until,
    until_waiters,
)

Once = Callable[..., Any]


@pytest.fixture(params=["plain", "async"])
def once(kunci: TestServer, request: pytest.FixtureRequest) -> Once:
    """Runs a body as a job of one kind."""

    def run(body: Callable[[], object], **given: Any) -> object:
        async def job() -> object:
            return body()

        options: Any = {
            "client": kunci.client(),
            "every": 800,
            "ttl": HOUR,
            "retry_after": 0,
            **given,
        }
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


def test_the_refusal_of_a_calendar_does_not_say_to_upgrade(once: Once) -> None:
    for given in ({"cron": "0 25 * * *", "tz": UTC}, {"cron": "@daily", "tz": "Europe/Atlantis"}):
        with pytest.raises(Invalid, match=r"25|Atlantis") as invalid:
            once(pytest.fail, every=None, **given)
        assert "too old" not in str(invalid.value)


def test_the_scheduled_time_has_the_offset_of_its_zone(kunci: TestServer, once: Once) -> None:
    day, zone = freeze_at_noon(kunci), ZoneInfo("Asia/Tokyo")
    at = once(lambda: current_lock().scheduled_at, every=None, cron="0 5 * * *", tz=zone)
    assert at.isoformat() == f"{day}T05:00:00+09:00"


@pytest.mark.parametrize(
    ("variable", "link", "file", "zone"),
    [
        ("/usr/share/zoneinfo/Asia/Tokyo", "zoneinfo/Iceland", None, "Asia/Tokyo"),
        ("", "zoneinfo/Iceland", None, "UTC"),
        (":/etc/localtime", "../usr/share/zoneinfo/Asia/Tokyo", "Iceland", "Asia/Tokyo"),
        (None, "/var/db/timezone/zoneinfo/Asia/Tokyo", None, "Asia/Tokyo"),
        (None, ".", "Asia/Tokyo", "Asia/Tokyo"),
        (None, None, None, "UTC"),
        (None, ".", None, None),
    ],
)
def test_the_default_zone_is_found_or_asked_for(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    variable: str | None,
    link: str | None,
    file: str | None,
    zone: str | None,
) -> None:
    monkeypatch.setattr(calendar, "_ETC", tmp_path)
    monkeypatch.delenv("TZ", raising=False)
    if variable is not None:
        monkeypatch.setenv("TZ", variable)
    if link:
        (tmp_path / "localtime").symlink_to(link)
    if file:
        (tmp_path / "timezone").write_text(f"{file}\n")
    if zone:
        assert calendar.default_zone("@daily") == zone
    else:
        with pytest.raises(Invalid, match="such as tz="):
            calendar.default_zone("@daily")


def test_windows_is_taken_for_utc_only_if_it_is(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.delenv("TZ", raising=False)
        patch.setattr(sys, "platform", "win32")
        patch.setattr(time, "timezone", 0)
        patch.setattr(time, "daylight", 0)
        assert calendar.default_zone("@daily") == "UTC"
        patch.setattr(time, "daylight", 1)
        with pytest.raises(Invalid, match="such as tz="):
            calendar.default_zone("@daily")


def test_only_a_period_says_that_it_has_a_terminal(
    kunci: TestServer, sent: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "isatty", lambda descriptor: descriptor == 2)
    schedules: dict[str, Any] = {"every": HOUR, "at_least": HOUR, "cron": "@daily"}
    for name, value in schedules.items():
        run_once(name, client=kunci.client(), **{name: value})(list)()
    assert {line.split()[1] for line in sent if " terminal=true" in line} == {"every"}


def test_an_exit_and_a_failed_future_are_causes_too(kunci: TestServer, sent: list[str]) -> None:
    future = Future[None]()
    once: Any = run_once("r", every=HOUR, retry_after=0, client=kunci.client())
    once(lambda: future)()
    future.set_exception(KeyError("private"))
    with pytest.raises(SystemExit):
        once(sys.exit)("private")
    assert set(re.findall(r"cause=(\S+)", " ".join(sent))) == {"KeyError", "SystemExit"}


def test_another_schedule_has_an_error_that_is_not_busy(kunci: TestServer, once: Once) -> None:
    kunci.freeze()
    once(list)
    with pytest.raises(OtherSchedule) as other:
        once(pytest.fail, every=HOUR)
    assert not isinstance(other.value, Busy)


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
    once = run_once("r", every=HOUR, retry_after=0, client=kunci.client())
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
        ({}, "none of cron, every and at_least.*such as cron="),
        ({"every": 60, "at_least": 30}, "leave out at_least"),
        ({"every": 0}, "every is 0.*such as every="),
        ({"at_least": timedelta(microseconds=1)}, "each call would run"),
        ({"every": "1d"}, "expected seconds as a number"),
        ({"every": -60}, "expected seconds, from"),
        ({"cron": "@daily", "every": 60}, "leave out every"),
        ({"every": 60, "tz": "UTC"}, "leave out tz"),
        ({"cron": "@daily", "tz": timezone(timedelta(hours=1))}, "such as tz="),
        ({"every": 60, "retry_after": -1}, "expected seconds, from"),
        ({"every": 60, "again": "false"}, "expected True or False"),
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
