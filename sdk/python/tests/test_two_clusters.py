"""Endpoints that lead to unrelated clusters: all clients take the same one, or none."""

import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from kunci_client import Client, Unreachable
from kunci_client._engine import link
from nodes import serve
from support import HOUR, LONG, on_thread, until
from test_terms import WELCOME, Node

STRAY = "W H version=3 cluster=stray #0\n"
REASON = (
    r"the endpoints belong to two clusters, which can grant the same lock: "
    r"(\S+) is in cluster \S+, and (\S+) in cluster \S+; give only the nodes of one cluster"
)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


@pytest.fixture
def without_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link, "_COMPARED_WITHIN", HOUR)


def client_of(stack: ExitStack, *endpoints: str) -> Client:
    client = Client(",".join(endpoints))
    stack.callback(client.close)
    return client


def try_and_release(client: Client) -> None:
    # A lock that stayed held would keep its connections, which a `Node` waits for at its end.
    if lock := client.try_acquire("r"):
        lock.release()


def can_lock(client: Client) -> bool:
    with suppress(Unreachable), client.lock("r"):
        return True
    return False


@pytest.mark.usefixtures("without_time_limit")
def test_no_lock_is_taken_until_only_one_cluster_answers(tmp_path: Path, stack: ExitStack) -> None:
    one, two = (stack.enter_context(serve(tmp_path / name)) for name in ("one", "two"))
    client = client_of(stack, one.endpoint, two.endpoint)
    with pytest.raises(Unreachable) as caught:
        client.acquire("r").release()
    reason = re.search(REASON, str(caught.value))
    assert reason is not None
    assert set(reason.groups()) == {one.endpoint, two.endpoint}
    for node in (one, two):
        assert client_of(stack, node.endpoint).status("r").holder is None
    two.process.kill()
    until(lambda: can_lock(client))


@pytest.mark.usefixtures("without_time_limit")
def test_most_endpoints_serve_although_another_answers_first(stack: ExitStack) -> None:
    stray, members = Node(stack, H=STRAY), [Node(stack, H=""), Node(stack, H="")]
    client = client_of(stack, stray.address, *(member.address for member in members))
    locked = on_thread(lambda: can_lock(client))
    stray.connection()
    for member in members:
        member.connection().sendall(WELCOME.encode())
    assert locked.result(LONG)
    assert not stray.got("A")


@pytest.mark.usefixtures("without_time_limit")
def test_a_failed_endpoint_does_not_hide_the_reason(stack: ExitStack) -> None:
    nodes = [Node(stack), Node(stack, H=STRAY), Node(stack, H="W H version=3 #0\n")]
    client = client_of(stack, *(node.address for node in nodes))
    # The links take turns, so each is the last one that some call tries.
    for _ in range(6):
        with pytest.raises(Unreachable, match=REASON):
            client.acquire("r").release()


def test_a_client_moves_to_no_cluster_while_two_answer(
    stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(link, "_RETRY_EVERY", HOUR)
    nodes = [Node(stack), Node(stack)]
    client = client_of(stack, *(node.address for node in nodes)).connect()
    until(lambda: all(node.got("H") for node in nodes))
    for node, name in zip(nodes, "ab", strict=True):
        node.answers["H"] = f"W H version=3 cluster={name} #0\n"
        node.connection().shutdown(socket.SHUT_RDWR)
    with pytest.raises(Unreachable, match=REASON):
        try_and_release(client)
    assert not any(node.got("A") for node in nodes)


def test_an_outvoted_node_grants_nothing_while_the_others_fail(stack: ExitStack) -> None:
    stray, members = Node(stack, H=STRAY), [Node(stack), Node(stack)]
    client = client_of(stack, stray.address, *(member.address for member in members)).connect()
    for member in members:
        member.answers["H"] = "W H version=3 #0\n"
        member.connection().shutdown(socket.SHUT_RDWR)

    def is_refused() -> bool:
        with pytest.raises(Unreachable) as caught:
            try_and_release(client)
        return "until now most endpoints" in str(caught.value)

    until(is_refused)
    assert not stray.got("A")


def test_cells_of_one_federation_are_related(stack: ExitStack) -> None:
    cells = [Node(stack, H=f"W H version=3 cluster={name} federation=f #0\n") for name in "ab"]
    assert can_lock(client_of(stack, *(cell.address for cell in cells)))


def test_a_silent_endpoint_only_delays_a_welcome_and_its_members(stack: ExitStack) -> None:
    silent, member = Node(stack, H=""), Node(stack)
    node = Node(stack, H=f"{WELCOME}U ? members={member.address}\n")
    client_of(stack, node.address, silent.address).connect()
    member.connection()
    assert len(silent.got("H")) == 1
