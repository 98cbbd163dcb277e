"""The fixtures of the tests."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from cluster import Node
from federation import LOGS, Cells, Clients, await_watches
from servers import Kunci


@pytest.fixture(scope="module")
def shared_cells() -> Iterator[Cells]:
    program = Path(os.environ["KUNCI_BIN"])
    with Kunci(LOGS, program) as root, Kunci(LOGS, program) as eu:
        yield Cells(root, eu)


@pytest.fixture
def cells(shared_cells: Cells) -> Cells:
    """Cells of three nodes, whose clients use followers. Each test of a file needs its own namespaces."""
    await_watches(shared_cells.root, 0)
    return shared_cells


@pytest.fixture
def own_cells() -> Iterator[Cells]:
    """Cells of one node, which the test may kill."""
    with Node(LOGS) as root, Node(LOGS) as eu:
        yield Cells(root, eu)


@pytest.fixture
def clients() -> Iterator[Clients]:
    with Clients() as started:
        yield started
