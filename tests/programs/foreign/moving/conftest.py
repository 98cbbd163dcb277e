"""What the comparisons share: the servers, and the table of what happened."""

import os

import pytest
from cluster import Cluster
from servers import BENCHMARK, Target

FIGURES = []


@pytest.fixture
def kunci_target():
    """A follower of the cluster that nobody kills."""
    return Target(os.environ["FOREIGN_HOST"], int(os.environ["FOREIGN_PORT"]))


@pytest.fixture
def new_cluster(logs):
    """The page prints how long its failover takes."""
    return lambda: Cluster(logs, "--protocols", "http,native,redis", profile=BENCHMARK)


@pytest.fixture
def tell():
    """Adds a row to the table: what was done, to which system, and what came of it."""
    return lambda *cells: FIGURES.append(cells)


def pytest_terminal_summary(terminalreporter):
    for cells in FIGURES:
        terminalreporter.write_line(f"| {' | '.join(cells)} |")
