"""The fixtures of the tests, and their figures."""

import uuid
from collections.abc import Iterator
from contextlib import ExitStack

import pytest


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as entered:
        yield entered


@pytest.fixture
def prefix() -> str:
    """All tests share one cluster."""
    return f"/{uuid.uuid4().hex[:8]}/"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in terminalreporter.getreports("passed"):
        for line in report.capstdout.splitlines():
            if line.startswith("measured"):
                terminalreporter.write_line(f"{report.head_line}: {line}")
