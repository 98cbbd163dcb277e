"""Runs the Celery example in prefork workers, and disturbs its task."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager
from datetime import UTC, datetime, time, timedelta
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from celery import Celery
from celery.exceptions import SoftTimeLimitExceeded, TimeLimitExceeded
from celery.schedules import crontab

from kunci_client import AttemptsUsed, Busy, current_lock, run_once
from kunci_client.testing import TestServer
from servers import redis, running
from support import LONG, SDK, freeze_at_noon, until

# The example's task, whose body notes its process and lasts while the file `stay` exists. The
# worker has used the client before it forks.
SLOW_TASKS = """
import os, time
import celery_tasks
from celery_tasks import app, current_lock, report, run_once

def work():
    with open("runs", "a") as runs:
        print(os.getpid(), file=runs)
    try:
        while os.path.exists("stay"):
            time.sleep(0.05)
    finally:
        open("cleaning", "w").close()
        while os.path.exists("clean-slowly"):
            time.sleep(0.05)
    if report.request.args == ["fail"]:
        raise KeyError
    if report.request.args == ["retry"] and not report.request.retries:
        raise report.retry(countdown=0)
    return current_lock()

@app.task(name="other")
def other():
    return "served"

celery_tasks.current_lock = work
run_once("before-the-fork", every=1)(print)()
"""
STAY = Path("stay")
# No pause after a failed run is longer.
PAUSE = 60


@pytest.fixture
def app(kunci: TestServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Celery]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUNCI_ENDPOINTS", kunci.endpoint)
    monkeypatch.setenv("PYTHONPATH", str(SDK / "examples" / "integrations"), prepend=os.pathsep)
    Path("slow_tasks.py").write_text(SLOW_TASKS)
    Path("runs").touch()
    STAY.touch()
    freeze_at_noon(kunci)
    with redis() as sock:
        monkeypatch.setenv("CELERY_BROKER_URL", f"redis+socket://{sock}")
        monkeypatch.setenv("CELERY_RESULT_BACKEND", f"file://{tmp_path}")
        with Celery() as app:
            yield app


def worker(queue: str = "celery") -> AbstractContextManager[subprocess.Popen[bytes]]:
    command = f"-m celery --app slow_tasks worker -c 2 -Q {queue} -n {queue} --without-mingle"
    return running(sys.executable, *command.split())


def runs() -> list[int]:
    return list(map(int, Path("runs").read_text().split()))


def tries(kunci: TestServer) -> int:
    return sum((it.op, it.resource) == ("acquire", "nightly-report") for it in kunci.journal())


def test_one_of_three_workers_runs_the_task(kunci: TestServer, app: Celery) -> None:
    with worker("a"), worker("b"), worker("c"):
        sent = [app.send_task("report", ["stock"], queue=queue) for queue in "abc"]
        until(lambda: tries(kunci) >= 3)
        STAY.unlink()
        results = [each.get(timeout=2 * LONG) for each in sent]
    assert [result.split(" under ")[0] for result in results if result] == ["reported stock"]
    assert len(runs()) == 1
    (at,) = (datetime.fromisoformat(result.split(" for ")[1]) for result in results if result)
    assert at.astimezone(ZoneInfo("Europe/Berlin")).time() == time(3)


@pytest.mark.parametrize("zone", [None, "Asia/Tokyo"])
@pytest.mark.parametrize(
    "fields",
    [
        {"minute": "*/20", "hour": "9-11", "day_of_week": "sun,sat"},
        {"minute": 0, "hour": 5, "day_of_month": "1-7", "day_of_week": "mon"},
        {"minute": 0, "hour": 0, "day_of_month": "*/10", "month_of_year": "*/3"},
    ],
)
def test_a_crontab_has_the_times_at_which_beat_sends_it(
    kunci: TestServer, monkeypatch: pytest.MonkeyPatch, zone: str | None, fields: dict[str, Any]
) -> None:
    monkeypatch.setenv("TZ", "America/New_York")
    now = datetime.combine(freeze_at_noon(kunci), time(12, 30), UTC)
    before = timedelta(minutes=10)
    with Celery() as app:
        calendar = crontab(**fields, app=app, nowfun=lambda: now.astimezone(app.timezone))
        job = run_once("r", cron=calendar, client=kunci.client())(
            lambda: current_lock().scheduled_at
        )
        app.conf.timezone = zone
        job()
        for _ in range(12):
            gap = calendar.remaining_estimate(calendar.now())
            kunci.advance(gap - before)
            assert job() is None
            kunci.advance(before)
            now += gap
            assert job() == now


def test_copies_that_stand_by_leave_the_pool_free_and_take_a_failed_run_over(
    kunci: TestServer, app: Celery
) -> None:
    with worker():
        failing = app.send_task("report", ["fail"])
        until(runs)
        copies = [app.send_task("report") for _ in range(3)]
        until(lambda: tries(kunci) >= 4)
        assert app.send_task("other").get(timeout=LONG) == "served"
        STAY.unlink()
        assert isinstance(failing.get(timeout=LONG, propagate=False), KeyError)
        until(lambda: any("lock_delay" in (it.answer or "") for it in kunci.journal()))
        assert len(runs()) == 1
        kunci.advance(10)
        results = [each.get(timeout=2 * LONG) for each in copies]
    assert (results.count(None), len(runs())) == (2, 2)


def test_a_copy_gives_up_when_its_retries_or_the_attempts_are_used(
    kunci: TestServer, app: Celery
) -> None:
    with worker():
        first = app.send_task("report", ["fail"])
        until(runs)
        with pytest.raises(Busy, match="held"):
            app.send_task("report", retries=720).get(timeout=LONG)
        STAY.unlink()
        first.get(timeout=LONG, propagate=False)
        for _ in range(2):
            kunci.advance(PAUSE)
            app.send_task("report", ["fail"]).get(timeout=LONG, propagate=False)
        with pytest.raises(AttemptsUsed):
            app.send_task("report").get(timeout=LONG)
    assert len(runs()) == 3


def test_the_task_of_a_killed_child_is_retried_until_it_runs(
    kunci: TestServer, app: Celery
) -> None:
    with worker():
        # Celery's default number of retries is used up.
        sent = app.send_task("report", retries=3)
        until(runs)
        os.kill(runs()[0], signal.SIGKILL)
        until(lambda: sent.state != "PENDING")
        STAY.unlink()
        kunci.advance(31)
        kunci.advance(PAUSE)
        assert sent.get(timeout=2 * LONG).startswith("reported")
    assert len(runs()) == 2


@pytest.mark.parametrize(
    ("limit", "error"),
    [("soft_time_limit", SoftTimeLimitExceeded), ("time_limit", TimeLimitExceeded)],
)
def test_a_time_limit_and_a_retry_of_its_own_leave_the_job_undone(
    kunci: TestServer, app: Celery, limit: str, error: type[Exception]
) -> None:
    with worker(), pytest.raises(error):
        app.send_task("report", **{limit: 2}).get(timeout=LONG)
    # The child may have been killed before its release.
    kunci.advance(31)
    kunci.advance(PAUSE)
    STAY.unlink()
    with worker():
        sent = app.send_task("report", ["retry"])
        until(lambda: any("cause=celery.exceptions.Retry" in it.request for it in kunci.journal()))
        kunci.advance(PAUSE)
        assert sent.get(timeout=2 * LONG).startswith("reported")


@pytest.mark.parametrize("how", ["soft limit", "revoke", "cold shutdown"])
def test_a_stopped_task_keeps_its_lock_while_it_cleans_up(
    kunci: TestServer, app: Celery, how: str
) -> None:
    client, slowly = kunci.client(), Path("clean-slowly")
    slowly.touch()
    with worker() as process:
        sent = app.send_task("report", soft_time_limit=5 if how == "soft limit" else None)
        until(runs)
        if how == "revoke":
            sent.revoke(terminate=True)
        elif how == "cold shutdown":
            process.send_signal(signal.SIGQUIT)
        until(Path("cleaning").exists)
        assert client.status("nightly-report").holder
        slowly.unlink()
        if how == "cold shutdown":
            # Celery may end the process before its release.
            process.wait(LONG)
            kunci.advance(31)
        until(lambda: client.status("nightly-report").holder is None)
        kunci.advance(PAUSE)
        client.acquire("nightly-report", wait=LONG).release()


@pytest.mark.parametrize("lazy", [False, True])
def test_a_decorator_above_the_task_is_refused(kunci: TestServer, lazy: bool) -> None:
    def job() -> None:
        pass

    with Celery() as app:
        for decorate in (run_once("r", every=60), kunci.client().lock("r")):
            with pytest.raises(TypeError, match=r"below @app\.task"):
                decorate(app.task(lazy=lazy, shared=False)(job))


@pytest.mark.parametrize(("how", "is_done"), [(signal.SIGTERM, True), (signal.SIGQUIT, False)])
def test_only_a_warm_shutdown_leaves_the_job_done(
    kunci: TestServer, app: Celery, how: int, is_done: bool
) -> None:
    with worker() as process:
        app.send_task("report")
        until(runs)
        process.send_signal(how)
        if is_done:
            STAY.unlink()
        process.wait(LONG)
    kunci.advance(PAUSE)
    assert (kunci.client().status("nightly-report").lock_delay > 0) is is_done
