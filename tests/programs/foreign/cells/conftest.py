"""The fixtures of the tests."""

from collections.abc import Iterator

import pytest
from cluster import Cluster
from federation import LOGS, Cells, Clients, await_watches


@pytest.fixture(scope="module")
def shared_cells() -> Iterator[Cells]:
    with Cluster(LOGS) as root, Cluster(LOGS) as eu:
        yield Cells(root, eu)


@pytest.fixture
def cells(shared_cells: Cells) -> Cells:
    """Cells of three nodes, whose clients use followers. Each test of a file needs its own namespaces."""
    await_watches(shared_cells.root, 0)
    return shared_cells


@pytest.fixture
def own_cells() -> Iterator[Cells]:
    """Cells of one node, which the test may kill."""
    with Cluster(LOGS, size=1) as root, Cluster(LOGS, size=1) as eu:
        yield Cells(root, eu)


@pytest.fixture
def clients() -> Iterator[Clients]:
    with Clients() as started:
        yield started
