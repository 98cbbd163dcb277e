"""The cache of routes, and cells that disagree or fail in ways that real ones rarely do."""

import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager

import pytest

from kunci_client import Certainty, Client, Unavailable, Unreachable
from kunci_client import _wire as wire
from kunci_client._engine.routes import NAMESPACES_MAX, Routes, slot_of
from support import until
from test_broken_servers import server

MOVING = "E A r code=not_ready applied=no reason=moving retry_ms=250 TAG\n"


def redirect(op: str, cluster: str, members: str = "", slots: str = "0-1023") -> str:
    cell = f"cell={cluster} cluster={cluster} slots={slots} members={members}"
    return f"E {op} r code=other_cluster applied=no reason=wrong_cell detail=gone {cell} TAG\n"


def cell(
    cluster: str, **answers: str | Callable[[socket.socket], object]
) -> AbstractContextManager[str]:
    return server(H=f"W H version=3 cluster={cluster} federation=f TAG\n", **answers)


def test_a_slot_is_the_hash_of_the_name_before_its_second_slash() -> None:
    names = ["orders", "orders/", "orders/42", "orders/42/items", "orders/43", "kunci/é", "/a/b"]
    assert list(map(slot_of, names)) == [494, 598, 350, 350, 456, 298, 860]


def test_the_newest_route_wins_its_slots_and_a_full_cache_is_emptied() -> None:
    routes, names = Routes(), ["orders/42", "orders/43", "orders"]
    routes.learn("orders/1", range(1_024), "old")
    routes.learn("orders/1", range(351, 494), "new")
    assert list(map(routes.find, names)) == ["old", "new", "old"]
    routes.forget("orders/43", "new")
    for number in range(NAMESPACES_MAX - 1):
        routes.learn(f"{number}", range(1_024), "old")
    assert list(map(routes.find, names)) == ["old", None, "old"]
    routes.learn("last", range(1_024), "new")
    assert (routes.find("orders"), routes.find("last")) == (None, "new")


@pytest.mark.parametrize("slots", ["", "5-4", "0-1024", "-1", "1-2-3"])
def test_a_redirect_needs_a_range_of_slots(slots: str) -> None:
    with pytest.raises(wire.BadAnswer, match="slots"):
        wire.parse(redirect("A", "b", slots=slots).encode())


def test_a_redirect_needs_an_address_of_the_cluster_that_it_names() -> None:
    with (
        cell("stranger") as other,
        cell("a", A=redirect("A", "b", other), Q=redirect("Q", "c", "no-port")) as home,
        Client(home) as client,
    ):
        with pytest.raises(Unreachable, match="its cluster is 'stranger': expected 'b'"):
            client.acquire("r")
        with pytest.raises(Unreachable, match="the cell 'c' has no usable address"):
            client.status("r")


def test_an_unanswered_acquire_goes_back_to_the_home_cell_and_stays_unknown(
    sent: list[str],
) -> None:
    with (
        cell("b", A=lambda _: None) as other,
        cell("a", Q=redirect("Q", "b", other), A=MOVING) as home,
        Client(home, retry_timeout=0) as client,
        pytest.raises(Unavailable) as caught,
    ):
        client.status("r")
        client.try_acquire("r")
    assert (caught.value.certainty, sent[-1][0]) == (Certainty.UNKNOWN, "C")


def test_a_release_that_is_always_redirected_is_unavailable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kunci_client._engine.decide._BRIEF_RETRY_FOR", 0.3)
    with cell("a", R=redirect("R", "b")) as home, Client(home) as client:
        lock = client.acquire("r")
        # No further release pretends that the lock is free, during the first one or after it.
        with ThreadPoolExecutor() as pool:
            releases = [pool.submit(lock.release) for _ in range(2)]
        assert [type(each.exception()) for each in releases] == [Unavailable] * 2
    with pytest.raises(Unavailable, match="gone"):
        lock.release()


def test_renewals_that_hang_in_one_cell_do_not_delay_those_of_another(
    sent: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kunci_client._renewer.UNDER_WAY_MAX", 1)
    with (
        cell("b") as other,
        cell("a", N="P P\n", Q=redirect("Q", "b", other)) as home,
        Client(home) as client,
        client.lock("r", renew_every=0.01),
    ):
        client.status("r")
        with client.lock("r", renew_every=0.01):
            until(lambda: sum(line.startswith("N ") for line in sent) >= 20)
