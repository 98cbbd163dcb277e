"""kazoo and Curator across a move."""

import queue
from concurrent.futures import ThreadPoolExecutor

import pytest
from actor import Actor
from federation import SECONDS_MAX, Cells, Clients, await_watches
from kazoo.exceptions import APIError, NoAuthError
from kazoo.security import CREATOR_ALL_ACL
from servers import until

# Curator's orders, and what each watch reports at a move.
WATCHES = {
    "watch /seen/data": "NodeDataChanged /seen/data",
    "watch /seen/absent": "NodeDataChanged /seen/absent",
    "watch-children /seen": "NodeChildrenChanged /seen",
    "watch-always /seen/always": "NodeDataChanged /seen/always",
}


def test_a_container_moves_with_its_persistent_child_its_acls_and_its_sequence(cells: Cells, clients: Clients) -> None:
    curator, old = clients.curator(cells.root), clients.kazoo(cells.root, "app:secret")
    # Curator makes the parents of a lock as containers.
    token = int(curator.ask("acquire /tree/box"))
    child = old.create("/tree/box/item-", b"first", CREATOR_ALL_ACL, sequence=True)
    old.set(child, b"second")
    assert curator.ask("release") == "OK"
    paths = ["/tree", "/tree/box", child]
    before = [(old.get(path), old.get_acls(path), old.get_children(path)) for path in paths]

    cells.command("cells move tree eu")

    new = clients.kazoo(cells.eu, "app:secret")
    assert [(new.get(path), new.get_acls(path), new.get_children(path)) for path in paths] == before
    assert "tree" in new.get_children("/")
    until("the old cell lists it no more", lambda: "tree" not in old.get_children("/"), SECONDS_MAX)
    with pytest.raises(NoAuthError):
        clients.kazoo(cells.eu, "app:other").get(child)
    second, stat = new.create("/tree/box/item-", sequence=True, include_data=True)
    assert int(second[-10:]) == int(child[-10:]) + 1 and stat.czxid > token


def test_a_watch_of_kazoo_fires_and_its_next_read_gets_an_error(cells: Cells, clients: Clients) -> None:
    kazoo, states = clients.kazoo(cells.root), list[str]()
    events: queue.Queue[tuple[str, str, str]] = queue.Queue()
    kazoo.add_listener(states.append)
    kazoo.get(kazoo.create("/config"), events.put)

    cells.command("cells move config eu")

    assert events.get(timeout=SECONDS_MAX) == ("CHANGED", "CONNECTED", "/config")
    with pytest.raises(APIError):
        kazoo.get("/config", events.put)
    assert states == []


def watching_holder(cells: Cells, clients: Clients) -> tuple[Actor, str]:
    """A Curator client with all `WATCHES` and a lock in another namespace, and that lock's token."""
    clients.kazoo(cells.root).create("/seen/data", makepath=True)
    curator = clients.curator(cells.root)
    assert {curator.ask(order) for order in WATCHES} == {"OK"}
    return curator, curator.ask("acquire /stays/lock")


def check_only_watches_end(curator: Actor, token: str) -> None:
    for order, event in WATCHES.items():
        curator.hears(event)
        assert curator.ask(order) == "APIERROR"
    assert curator.ask("token") == token
    assert curator.ask("release") == "OK"


def test_the_watches_of_curator_fire_and_its_other_recipes_are_not_suspended(cells: Cells, clients: Clients) -> None:
    curator, token = watching_holder(cells, clients)
    cells.command("cells move seen eu")
    check_only_watches_end(curator, token)
    assert "SUSPENDED" not in curator.events


def test_curator_keeps_its_session_when_it_sets_moved_watches_again(own_cells: Cells, clients: Clients) -> None:
    curator, token = watching_holder(own_cells, clients)
    curator.pause()
    own_cells.root.kill()
    own_cells.root.start()
    until("both cells serve", lambda: own_cells.states() == ["serving"] * 2)
    own_cells.command("cells move seen eu")
    curator.resume()
    curator.hears("RECONNECTED")
    check_only_watches_end(curator, token)


def test_a_move_waits_for_the_queue_of_a_lock_and_a_later_waiter_gets_an_error(cells: Cells, clients: Clients) -> None:
    holder, early, late = (clients.kazoo(cells.root).Lock("/jobs/1") for _ in range(3))
    assert holder.acquire()
    granted = clients.enter_context(ThreadPoolExecutor()).submit(early.acquire, timeout=SECONDS_MAX)
    await_watches(cells.root, 1)
    cells.begin_waiting_move("jobs")
    with pytest.raises(APIError):
        late.acquire(timeout=SECONDS_MAX)

    holder.release()
    assert granted.result()
    early.release()

    cells.await_move()
    with pytest.raises(APIError):
        late.acquire(timeout=SECONDS_MAX)
    assert clients.kazoo(cells.eu).Lock("/jobs/1").acquire(blocking=False)


def test_a_latch_that_starts_while_the_move_waits_reports_an_error_after_it(cells: Cells, clients: Clients) -> None:
    leader, curator = clients.kazoo(cells.root), clients.curator(cells.root)
    leader.create("/elected/latch-", ephemeral=True, sequence=True, makepath=True)
    cells.begin_waiting_move("elected")
    assert curator.ask("acquire /elected/lock") == "APIERROR"
    curator.tell("latch /elected")
    leader.stop()
    curator.hears("APIErrorException")
    assert curator.answers.empty()
