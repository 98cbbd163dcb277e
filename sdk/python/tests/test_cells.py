"""What only this library does in a real federation. The conformance scenarios have the rest."""

import json
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from itertools import islice
from typing import Any

import pytest

from kunci_client import Client
from nodes import Node, serve
from support import LONG, SDK, python, until


def call(node: Node, path: str, body: object = None) -> Any:
    with closing(HTTPConnection(node.endpoint, timeout=LONG)) as connection:
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        found = json.load(response)
    assert response.status == 200, found
    return found


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """The root cell. The cell `eu` owns the namespace `eu` and the name `orders/42`."""
    directory = tmp_path_factory.mktemp("cells")
    with serve(directory / "root") as root, serve(directory / "eu") as eu:
        candidate = call(eu, "/cells/candidate")
        call(eu, "/cells/join", call(root, "/cells/add", {"name": "eu", **candidate}))
        for namespace, slots in (("eu", "0-1023"), ("orders", "0-399")):
            call(root, "/cells/move", {"namespace": namespace, "slots": slots, "to": "eu"})
        until(lambda: not call(root, "/cells")["moves"])
        placements = call(root, "/cells")["placements"]
        until(lambda: call(eu, "/cells")["placements"] == placements)
        yield root


def test_a_watch_of_several_cells_goes_on_from_a_cursor(root: Node) -> None:
    with Client(root.endpoint) as client:
        with client.lock("orders/42"), client.lock("orders/43"):
            listing = client.list("orders/")
        assert list(listing.locks) == ["orders/42", "orders/43"]
        assert client.list("eu/").cursor is None
        with client.watch("orders/", after=listing.cursor) as watch:
            assert watch.cursor == listing.cursor
            first, second = islice(watch, 2)
            assert {first.resource, second.resource} == set(listing.locks)
            assert (first.kind, watch.cursor) == ("released", second.cursor)
        with client.watch("orders/", after=first.cursor) as watch:
            assert watch.next(LONG) == second
            watch._feed._stop._hang_up()
            # A repeat would come before the next event of its own cell.
            with client.lock(str(second.resource)) as lock:
                event = watch.next(LONG)
            assert event is not None
            assert (event.kind, event.token) == ("granted", lock.token)


def test_a_forked_child_leaves_the_cells_of_its_parent_alone(root: Node) -> None:
    program = "the_child_finds_another_cell_by_itself"
    with python(root, SDK / "tests" / "programs.py", program) as process:
        assert process.communicate(timeout=LONG) == ("", "")
    assert process.returncode == 0
