"""Runs the examples: each job in three processes, and the hooks with OpenTelemetry's SDK."""

import runpy
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from celery import Celery
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader

from kunci_client.testing import TestServer
from servers import redis, running
from support import HOUR, LONG, SDK, python, until

EXAMPLES = SDK / "examples" / "integrations"


@pytest.fixture(autouse=True)
def project(kunci: TestServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUNCI_ENDPOINTS", kunci.endpoint)


def owners_who_asked(kunci: TestServer) -> set[str]:
    words = (word for entry in kunci.journal() for word in entry.request.split())
    return {word for word in words if word.startswith("owner=")}


def test_one_of_three_prefork_workers_runs_the_task(
    kunci: TestServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copy(EXAMPLES / "celery_tasks.py", tmp_path)
    with redis() as sock, ExitStack() as stack:
        monkeypatch.setenv("CELERY_BROKER_URL", f"redis+socket://{sock}")
        monkeypatch.setenv("CELERY_RESULT_BACKEND", f"file://{tmp_path}")
        for queue in "abc":
            worker = (
                f"-m celery --app celery_tasks worker --pool prefork -c 2 -Q {queue} -n {queue}"
            )
            stack.enter_context(running(sys.executable, *worker.split(), "--without-mingle"))
        app = stack.enter_context(Celery())
        sent = [app.send_task("report", ["stock"], queue=queue) for queue in "abc"]
        results = [each.get(timeout=2 * LONG) for each in sent]
    assert [result.split(" under ")[0] for result in results if result] == ["reported stock"]
    assert len(owners_who_asked(kunci)) == 3


def test_one_of_three_django_commands_runs(kunci: TestServer, tmp_path: Path) -> None:
    commands = tmp_path / "shop" / "management" / "commands"
    commands.mkdir(parents=True)
    shutil.copy(EXAMPLES / "django_command.py", commands / "report.py")
    (tmp_path / "settings.py").write_text('INSTALLED_APPS = ["shop"]')
    with ExitStack() as stack:
        command = ("-m", "django", "report", "--settings", "settings")
        started = [stack.enter_context(python(kunci, *command)) for _ in range(3)]
        output = "".join("".join(each.communicate(timeout=LONG)) for each in started)
    assert [each.returncode for each in started] == [0, 0, 0], output
    assert (output.count("reported under"), len(owners_who_asked(kunci))) == (1, 3)


def test_one_of_three_schedulers_runs_the_job(kunci: TestServer, tmp_path: Path) -> None:
    log = tmp_path / "log"
    with log.open("a") as file, ExitStack() as stack:
        for _ in range(3):
            stack.enter_context(
                running(sys.executable, EXAMPLES / "apscheduler_job.py", stderr=file)
            )
        until(lambda: len(owners_who_asked(kunci)) == 3)
        until(lambda: log.read_text().count("executed successfully") >= 3)
    assert log.read_text().count("reported under") == 1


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
