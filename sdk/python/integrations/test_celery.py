"""Runs the Celery example in prefork workers, and disturbs its task."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
from celery import Celery
from celery.exceptions import SoftTimeLimitExceeded, TimeLimitExceeded

from kunci_client import AttemptsUsed, Busy, run_once
from kunci_client.testing import TestServer
from servers import redis, running
from support import LONG, SDK, until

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


@pytest.fixture
def app(kunci: TestServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Celery]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUNCI_ENDPOINTS", kunci.endpoint)
    monkeypatch.setenv("PYTHONPATH", str(SDK / "examples" / "integrations"), prepend=os.pathsep)
    Path("slow_tasks.py").write_text(SLOW_TASKS)
    Path("runs").touch()
    STAY.touch()
    kunci.freeze()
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
        results = [each.get(timeout=2 * LONG) for each in copies]
    assert (results.count(None), len(runs())) == (2, 2)


def test_a_copy_gives_up_when_its_retries_or_the_attempts_are_used(app: Celery) -> None:
    with worker():
        first = app.send_task("report", ["fail"])
        until(runs)
        with pytest.raises(Busy, match="held"):
            app.send_task("report", retries=720).get(timeout=LONG)
        STAY.unlink()
        first.get(timeout=LONG, propagate=False)
        for _ in range(2):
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
    STAY.unlink()
    with worker():
        assert app.send_task("report", ["retry"]).get(timeout=LONG).startswith("reported")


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
    assert (kunci.client().status("nightly-report").lock_delay > 0) is is_done
