"""etcdctl across a move."""

import json
import subprocess

import pytest
from federation import IN_EU, SECONDS_MAX, Cells, Clients, await_watches
from servers import Server, until


def start(clients: Clients, cell: Server, words: str) -> subprocess.Popen[str]:
    argv = ["etcdctl", "--endpoints", cell.target.address, *words.split()]
    process = clients.enter_context(subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
    clients.callback(process.kill)
    return process


def output(process: subprocess.Popen[str], *, fails: bool = False) -> str:
    text = process.communicate(timeout=SECONDS_MAX)[0]
    assert (process.returncode != 0) == fails, text
    return text


@pytest.mark.parametrize(("namespace", "watched"), [("one", "one/key"), ("all", "--prefix all/")])
def test_a_watch_gets_an_error(cells: Cells, clients: Clients, namespace: str, watched: str) -> None:
    watch = start(clients, cells.root, f"watch {watched}")
    await_watches(cells.root, 1)

    cells.command(f"cells move {namespace} eu")

    # etcdctl doesn't show the reason for which a running watch is cancelled.
    assert "canceled by the server" in output(watch, fails=True)
    assert IN_EU in output(start(clients, cells.root, f"watch {watched}"), fails=True)


def test_a_key_keeps_its_revisions_and_the_new_cell_lacks_its_history(cells: Cells, clients: Clients) -> None:
    for value in ("first", "second"):
        output(start(clients, cells.root, f"put kept/key {value}"))
    before = json.loads(output(start(clients, cells.root, "get --prefix kept/ -w json")))["kvs"]

    cells.command("cells move kept eu")

    assert json.loads(output(start(clients, cells.eu, "get --prefix kept/ -w json")))["kvs"] == before
    assert "compacted" in output(start(clients, cells.eu, f"watch kept/key --rev {before[0]['create_revision']}"), fails=True)


def test_a_move_waits_for_the_queue_of_a_lock_and_a_later_waiter_gets_an_error(cells: Cells, clients: Clients) -> None:
    holder = start(clients, cells.root, "lock jobs/1")
    until("the lock is held", lambda: output(start(clients, cells.root, "get --prefix jobs/1/")))
    early = start(clients, cells.root, "lock jobs/1 echo granted")
    await_watches(cells.root, 1)
    cells.begin_waiting_move("jobs")
    late = start(clients, cells.root, "lock jobs/1 echo granted")
    until("it has a lease", lambda: "found 3 leases" in output(start(clients, cells.root, "lease list")), SECONDS_MAX)

    holder.terminate()

    assert output(early) == "granted\n"
    assert IN_EU in output(late, fails=True)
    assert output(start(clients, cells.eu, "lock jobs/1 echo granted")) == "granted\n"


def test_the_keys_with_a_leading_slash_are_assigned_at_once_after_a_top_level_znode(cells: Cells, clients: Clients) -> None:
    kazoo = clients.kazoo(cells.root)
    kazoo.delete(kazoo.create("/gone"))
    kazoo.create("/ephemeral", ephemeral=True)
    first = kazoo.create("/top-", sequence=True)

    cells.command("cells assign / eu --no-wait")
    cells.await_move()

    assert output(start(clients, cells.eu, "lock /job echo granted")) == "granted\n"
    assert sorted(kazoo.get_children("/")) == ["ephemeral", first[1:], "zookeeper"]
    assert kazoo.create("/top-", sequence=True) > first
