"""Runs the examples: each job in three processes, and the hooks with OpenTelemetry's SDK."""

import asyncio
import runpy
import shutil
import sys
from collections.abc import Callable
from contextlib import ExitStack
from datetime import UTC, timedelta
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest
from apscheduler.events import EVENT_JOB_ERROR, EVENT_JOB_EXECUTED
from apscheduler.executors.pool import ProcessPoolExecutor
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader

import jobs
from kunci_client import Busy, LockLost, current_lock, run_once
from kunci_client.testing import TestServer
from servers import running
from support import HOUR, LONG, SDK, forever, freeze_at_noon, on_loop, python, until, until_waiters

EXAMPLES = SDK / "examples" / "integrations"


@pytest.fixture(autouse=True)
def project(kunci: TestServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUNCI_ENDPOINTS", kunci.endpoint)


def owners_who_asked(kunci: TestServer) -> set[str]:
    words = (word for entry in kunci.journal() for word in entry.request.split())
    return {word for word in words if word.startswith("owner=")}


def run_django_commands(
    kunci: TestServer, meanwhile: Callable[[], object]
) -> tuple[list[int], str]:
    """Returns the exit codes and the output of three copies of the example."""
    commands = Path("shop/management/commands")
    commands.mkdir(parents=True)
    shutil.copy(EXAMPLES / "django_command.py", commands / "report.py")
    Path("settings.py").write_text('INSTALLED_APPS = ["shop"]\nTIME_ZONE = "Asia/Tokyo"')
    with ExitStack() as stack:
        command = ("-m", "django", "report", "--settings", "settings")
        started = [stack.enter_context(python(kunci, *command)) for _ in range(3)]
        meanwhile()
        output = "".join("".join(each.communicate(timeout=LONG)) for each in started)
    return [each.returncode for each in started], output


def test_one_of_three_django_commands_takes_a_dead_run_over(kunci: TestServer) -> None:
    def die() -> None:
        until_waiters(kunci, 3, "nightly-report")
        kunci.lose(current_lock())
        kunci.advance(10)

    day = freeze_at_noon(kunci)
    once = run_once("nightly-report", cron="0 3 * * *", tz=UTC, ttl=HOUR, client=kunci.client())
    results = []
    with pytest.raises(LockLost):
        once(lambda: results.append(run_django_commands(kunci, die)))()
    ((codes, output),) = results
    assert (codes, output.count("reported under")) == ([0, 0, 0], 1), output
    assert f"for {day} 03:00:00+00:00" in output


def test_django_commands_fail_if_their_job_cannot_run(kunci: TestServer) -> None:
    freeze_at_noon(kunci)
    once = run_once(
        "nightly-report", cron="0 3 * * *", tz=UTC, retry_after=0, client=kunci.client()
    )
    for _ in range(3):
        with pytest.raises(ZeroDivisionError):
            once(lambda: 1 / 0)()
    codes, output = run_django_commands(kunci, lambda: None)
    assert (codes, output.count("AttemptsUsed: ")) == ([1, 1, 1], 3), output


def test_one_of_three_schedulers_runs_the_job(kunci: TestServer, tmp_path: Path) -> None:
    freeze_at_noon(kunci)
    log = tmp_path / "log"
    with log.open("a") as file, ExitStack() as stack:
        for _ in range(3):
            stack.enter_context(
                running(sys.executable, EXAMPLES / "apscheduler_job.py", stderr=file)
            )
        until(lambda: len(owners_who_asked(kunci)) == 3)
        until(lambda: log.read_text().count("executed successfully") >= 3)
    assert log.read_text().count("reported under") == 1


def test_a_process_pool_skips_jobs_while_they_are_done(kunci: TestServer) -> None:
    events: SimpleQueue[Any] = SimpleQueue()
    scheduler = BackgroundScheduler(timezone=UTC, executors={"default": ProcessPoolExecutor(1)})
    scheduler.add_listener(events.put, EVENT_JOB_EXECUTED | EVENT_JOB_ERROR)

    def run(job: object) -> Any:
        scheduler.add_job(job, misfire_grace_time=None)
        event = events.get(timeout=LONG)
        return event.exception or event.retval

    scheduler.start()
    try:
        kunci.hold("weekly")
        busy = run(jobs.weekly)
        assert (type(busy), busy.code) == (Busy, "held")
        kunci.release("weekly")
        days: dict[object, list[int]] = {jobs.weekly: [], jobs.monthly: []}
        for day in range(29):
            for job in filter(lambda job: run(job) == "ran", days):
                days[job].append(day)
            kunci.advance(timedelta(days=1))
    finally:
        scheduler.shutdown()
    assert list(days.values()) == [list(range(0, 29, 7)), [0, 14, 28]]


@on_loop
async def test_a_job_that_a_shutdown_cancels_is_not_done(kunci: TestServer) -> None:
    client, started = kunci.async_client(), asyncio.Event()

    @run_once("r", every=HOUR, ttl=HOUR, client=client)
    async def job() -> None:
        started.set()
        await forever()

    scheduler = AsyncIOScheduler(timezone=UTC)
    scheduler.add_job(job, misfire_grace_time=None)
    scheduler.start()
    await started.wait()
    scheduler.shutdown()
    async with client.lock("r"):
        pass


def test_opentelemetry_gets_waits_hold_times_and_losses(kunci: TestServer) -> None:
    reader = InMemoryMetricReader()
    meter = MeterProvider([reader]).get_meter("kunci")
    example = runpy.run_path(str(EXAMPLES / "otel_metrics.py"))
    client = kunci.client(hooks=example["metric_hooks"](meter))

    def points(name: str) -> list[Any]:
        data: Any = reader.get_metrics_data()
        metrics = data.resource_metrics[0].scope_metrics[0].metrics
        return [point for each in metrics if each.name == name for point in each.data.data_points]

    kunci.freeze()
    lock = client.acquire("orders/42", ttl=HOUR)
    client.try_acquire("orders/42")
    kunci.advance(7)
    kunci.lose(lock, "forced")
    until(lambda: points("kunci.hold.duration"))
    assert [point.sum for point in points("kunci.hold.duration")] == [7]
    waits = {it.attributes.get("error.type"): it.count for it in points("kunci.acquire.duration")}
    assert waits == {None: 1, "held": 1}
    (loss,) = points("kunci.losses")
    assert (loss.value, loss.attributes) == (
        1,
        {"kunci.namespace": "orders", "kunci.reason": "forced"},
    )
