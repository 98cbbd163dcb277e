"""A federation of three real cells. A token's remainder of 64 is the number of its cell."""

import asyncio
import json
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from kunci_client import (
    AsyncClient,
    Certainty,
    Client,
    Hooks,
    Refused,
    Retry,
    Unavailable,
    Unreachable,
)
from nodes import Node, serve
from support import HOUR, LONG, SDK, called, on_loop, on_thread, python, until

CELL_OF = {"plain": 0, "eu/1": 1, "us/1": 2, "orders/42": 1, "orders/42/items": 1, "orders/43": 2}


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


def place(root: Node, *placements: tuple[str, str, str]) -> None:
    for namespace, slots, cell in placements:
        call(root, "/cells/move", {"namespace": namespace, "slots": slots, "to": cell})
    until(lambda: not call(root, "/cells")["moves"])


@contextmanager
def federation(directory: Path) -> Iterator[list[Node]]:
    with ExitStack() as stack:
        root, eu, us = (
            stack.enter_context(serve(directory / name)) for name in ("root", "eu", "us")
        )
        for name, node in (("eu", eu), ("us", us)):
            candidate = call(node, "/cells/candidate")
            call(node, "/cells/join", call(root, "/cells/add", {"name": name, **candidate}))
        place(
            root,
            ("eu", "0-1023", "eu"),
            ("us", "0-1023", "us"),
            ("orders", "0-399", "eu"),
            ("orders", "400-1023", "us"),
        )
        placements = call(root, "/cells")["placements"]
        until(lambda: all(call(node, "/cells")["placements"] == placements for node in (eu, us)))
        yield [root, eu, us]


@pytest.fixture(scope="module")
def cells(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    with federation(tmp_path_factory.mktemp("cells")) as nodes:
        yield nodes


def cell_of(client: Client, resource: str) -> int:
    with client.lock(resource, wait=LONG) as lock:
        return lock.token % 64


@on_loop
async def test_any_cell_s_address_gives_locks_that_outlast_their_ttl(
    cells: list[Node], caplog: pytest.LogCaptureFixture
) -> None:
    clients: list[Any] = [
        kind(node.endpoint, sessions=sessions, discover=sessions)
        for node, kind in zip(cells, (Client, AsyncClient, Client), strict=True)
        for sessions in (False, True)
    ]
    locks = [
        await called(client.acquire, name, ttl=3, shared=True)
        for client in clients
        for name in CELL_OF
    ]
    assert [lock.token % 64 for lock in locks] == [*CELL_OF.values()] * len(clients)
    sessions = call(cells[0], "/sessions")["sessions"]
    assert sorted(each["cell"] for each in sessions) == sorted(["root", "eu", "us"] * 3)
    for client in clients:
        await called(client.close)
    await asyncio.sleep(3.2)
    for lock in locks:
        await called(lock.release)
    assert caplog.records == []


def test_a_redirect_is_one_request_and_is_not_needed_again(
    cells: list[Node], sent: list[str]
) -> None:
    hooked: list[str] = []
    hooks = Hooks(on_acquire=lambda resource, *_: hooked.append(resource))
    with Client(cells[0].endpoint, hooks=hooks) as client:
        assert [cell_of(client, name) for name in ("orders/42", "orders/43")] == [1, 2]
        assert "".join(line[0] for line in sent) == "AARAAR"
        assert sent[0].partition(" req=")[2] == sent[1].partition(" req=")[2]
        assert hooked == ["orders/42", "orders/43"]
        sent.clear()
        assert [cell_of(client, name) for name in ("orders/42/x", "orders/")] == [1, 2]
        assert "".join(line[0] for line in sent) == "ARAR"


def test_elections_statuses_and_adoptions_find_their_cell(cells: list[Node]) -> None:
    root, eu, _ = (node.endpoint for node in cells)
    with Client(root) as first, Client(eu) as second, Client(root) as reader:
        lock = first.election("us/leader").campaign()
        with second.adopt(lock.transfer("heir")) as adopted:
            holder = reader.status("us/leader").holder
            assert holder is not None
            assert (holder.owner, holder.token, holder.token % 64) == ("heir", adopted.token, 2)


def test_several_locks_at_once_must_share_a_cell(cells: list[Node]) -> None:
    with Client(cells[0].endpoint) as client:
        with pytest.raises(Refused, match="us/1") as caught:
            client.acquire_all(["eu/1", "us/1"])
        assert (caught.value.code, caught.value.retry) == ("other_cluster", Retry.NEVER)
        with client.lock_all(["eu/1", "orders/42"]) as lock:
            assert lock.token % 64 == 1


@on_loop
async def test_a_cancel_goes_only_to_the_cell_of_its_waiter(
    cells: list[Node], sent: list[str]
) -> None:
    with Client(cells[1].endpoint) as other, other.lock("eu/busy", ttl=HOUR):
        async with AsyncClient(cells[0].endpoint) as client:
            waiting = asyncio.create_task(client.acquire("eu/busy"))
            await asyncio.to_thread(until, lambda: other.status("eu/busy").queue_length)
            waiting.cancel()
        assert other.status("eu/busy").queue_length == 0
        assert sum(line.startswith("C ") for line in sent) == 1


def test_a_request_that_a_move_refuses_is_repeated_for_its_whole_wait(
    cells: list[Node], sent: list[str]
) -> None:
    # The move waits for a lease with a name that stays, and refuses further ones.
    names = ["drained/1", "stays"]
    with Client(cells[1].endpoint, retry_timeout=0.3) as client:
        with client.lock_all(names, ttl=HOUR):
            call(cells[0], "/cells/move", {"namespace": "drained", "to": "us"})
            limited = on_thread(lambda: client.acquire_all(names, wait=LONG).release())
            unlimited = on_thread(lambda: client.acquire_all(names).release())
            for wait, limit in ((0.1, 0.3), (0.6, 0.6)):
                began_at = time.monotonic()
                with pytest.raises(Unavailable, match="moving") as caught:
                    client.acquire_all(["drained/2", "stays"], wait=wait)
                assert time.monotonic() - began_at >= limit
                assert caught.value.certainty is Certainty.NOT_APPLIED
            call(cells[0], "/cells/abort", {"namespace": "drained"})
        assert (limited.result(LONG), unlimited.result(LONG)) == (None, None)
    waits = [float(line.split()[3]) for line in sent if line.startswith("A drained/1 ")]
    assert [wait for wait in waits if wait][-1] < LONG - 0.5


def test_a_stale_route_leads_on_to_another_cell_and_back_home(cells: list[Node]) -> None:
    with Client(cells[0].endpoint) as client:
        place(cells[0], ("on", "0-1023", "eu"), ("back", "0-1023", "eu"))
        assert [client.status(name).holder for name in ("on/1", "back/1")] == [None, None]
        place(cells[0], ("on", "0-1023", "us"), ("back", "0-1023", "root"))
        assert [cell_of(client, name) for name in ("on/1", "back/1")] == [2, 0]


def test_a_watch_of_several_cells_goes_on_from_a_cursor(cells: list[Node]) -> None:
    with Client(cells[0].endpoint) as client:
        with client.lock("orders/42"), client.lock("orders/43"):
            listing = client.list("orders/")
        assert list(listing.locks) == ["orders/42", "orders/43"]
        assert client.list("eu/").cursor is None
        with pytest.raises(Refused, match="other_cluster"):
            client.watch("orders/", after=listing.revision)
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


def test_a_forked_child_leaves_the_cells_of_its_parent_alone(cells: list[Node]) -> None:
    program = "the_child_finds_another_cell_by_itself"
    with python(cells[0], SDK / "tests" / "programs.py", program) as process:
        assert process.communicate(timeout=LONG) == ("", "")
    assert process.returncode == 0


def test_other_cells_serve_on_without_the_home_cell(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    with federation(tmp_path) as (root, eu, _), ExitStack() as stack:
        redirected = stack.enter_context(Client(root.endpoint, sessions=True))
        # The endpoint that answers first is the home cell.
        eu.process.send_signal(signal.SIGSTOP)
        given = stack.enter_context(Client([eu.endpoint, root.endpoint]))
        eu.process.send_signal(signal.SIGCONT)
        with redirected.lock("eu/kept", ttl=3):
            expired_at = time.monotonic() + 3.2
            root.process.kill()
            for client in (redirected, given):
                assert [cell_of(client, name) for name in ("orders/42", "us/1")] == [1, 2]
                assert list(client.list("eu/").locks) == ["eu/kept"]
                with pytest.raises(Unreachable, match=root.endpoint):
                    client.acquire("plain")
            time.sleep(max(expired_at - time.monotonic(), 0))
    assert caplog.records == []
