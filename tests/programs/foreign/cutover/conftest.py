"""The fixtures of the tests, and their figures."""

import uuid

import pytest


@pytest.fixture
def prefix() -> str:
    """All tests share one cluster."""
    return f"/{uuid.uuid4().hex[:8]}/"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in terminalreporter.getreports("passed"):
        for line in report.capstdout.splitlines():
            if line.startswith("measured"):
                terminalreporter.write_line(f"{report.head_line}: {line}")
