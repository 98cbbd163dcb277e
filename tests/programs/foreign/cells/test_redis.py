"""redis-py and Redisson across a move."""

import re
import time
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from cluster import Node, kunci
from federation import IN_EU, LOGS, MOVED, SECONDS_MAX, Cells, Clients, await_watches
from redis import ResponseError
from servers import Failed, until

LOCKS = ["plain", "fair", "fenced", "write"]


def test_a_key_keeps_its_value_its_token_and_its_ttl(cells: Cells, clients: Clients) -> None:
    old, new = clients.redis(cells.root), clients.redis(cells.eu)
    began = time.monotonic()
    assert old.lock("kept/job", timeout=600).acquire(token="mine")
    token = old.execute_command("KUNCI.TOKEN", "kept/job", "mine")
    old.hset("kept/hash", mapping={"a": 1, "b": 2})
    # So that a TTL which starts again would show.
    time.sleep(3)
    moved_at = time.monotonic()
    before = old.pttl("kept/job")

    cells.command("cells move kept eu")

    after, now = new.pttl("kept/job"), time.monotonic()
    assert 600 - (now - began) - 0.01 <= after / 1000 <= before / 1000 + min(now - moved_at, 1)
    assert new.execute_command("KUNCI.TOKEN", "kept/job", "mine") == token
    assert new.hgetall("kept/hash") == {"a": "1", "b": "2"}
    with pytest.raises(ResponseError, match=IN_EU):
        old.get("kept/job")
    lock = new.lock("kept/job", timeout=600)
    assert not lock.acquire(blocking=False)
    lock.do_release("mine")
    assert new.set("kept/job", "next", nx=True, ex=600)
    assert new.execute_command("KUNCI.TOKEN", "kept/job", "next") > token


def test_a_counter_goes_on_after_a_move_a_spread_and_the_way_back(cells: Cells, clients: Clients) -> None:
    root, eu = clients.redis(cells.root, 1), clients.redis(cells.eu, 1)
    homes = {name: (root, eu)[zlib.crc32(f"db1/{name}".encode()) % 1024 // 512] for name in map(str, range(0, 1000, 37))}
    assert set(homes.values()) == {root, eu}
    assert {root.incr(name) for name in homes} == {1}

    cells.command("cells move db1 eu")
    assert {eu.incr(name) for name in homes} == {2}

    cells.command("cells spread db1")
    for name, home in homes.items():
        with pytest.raises(ResponseError, match="spread"):
            (eu if home is root else root).incr(name)
        assert home.incr(name) == 3

    cells.command("cells move db1 root")
    assert {(root.incr(name), root.ttl(name)) for name in homes} == {(4, -1)}


@pytest.mark.parametrize("command", ["BLPOP", "BZPOPMIN"])
def test_a_blocked_pop_gets_an_error(cells: Cells, clients: Clients, command: str) -> None:
    old, pool = clients.redis(cells.root), clients.enter_context(ThreadPoolExecutor())
    moved, other = pool.submit(old.execute_command, command, f"{command}/signal", 0), pool.submit(old.blpop, ["stays/signal"])
    await_watches(cells.root, 2)

    cells.command(f"cells move {command} eu")

    with pytest.raises(ResponseError, match=MOVED):
        moved.result()
    with pytest.raises(ResponseError, match=IN_EU):
        old.execute_command(command, f"{command}/signal", 0)
    old.rpush("stays/signal", "go")
    assert other.result() == ("stays/signal", "go")


@pytest.mark.parametrize(("namespace", "database", "channel", "protocol"), [("news", 0, "news/1", 2), ("db2", 2, "unlocked", 3)])
def test_a_subscription_gets_an_error(cells: Cells, clients: Clients, namespace: str, database: int, channel: str, protocol: int) -> None:
    old, new = clients.redis(cells.root, database, protocol), clients.redis(cells.eu, database, protocol)
    before, again, after = (clients.enter_context(client.pubsub()) for client in (old, old, new))
    before.subscribe(channel)
    assert before.get_message(timeout=SECONDS_MAX)["type"] == "subscribe"

    cells.command(f"cells move {namespace} eu")

    again.subscribe(channel)
    for subscriber in (before, again):
        with pytest.raises(ResponseError, match=MOVED):
            subscriber.get_message(True, SECONDS_MAX)
            # A follower that is behind confirms the subscription first.
            subscriber.get_message(True, SECONDS_MAX)
    after.subscribe(channel)
    assert after.get_message(timeout=SECONDS_MAX)["type"] == "subscribe"
    new.publish(channel, "here")
    assert after.get_message(timeout=SECONDS_MAX)["data"] == "here"


def test_every_cell_has_the_channels_of_a_namespace_that_never_moved(cells: Cells, clients: Clients) -> None:
    eu = clients.redis(cells.eu)
    subscriber = clients.enter_context(eu.pubsub())
    subscriber.subscribe("unlocked:billing/1")
    assert subscriber.get_message(timeout=SECONDS_MAX)["type"] == "subscribe"
    cells.command("cells move billing eu")
    eu.publish("unlocked:billing/1", "here")
    assert subscriber.get_message(timeout=SECONDS_MAX)["data"] == "here"


@pytest.mark.parametrize(("namespace", "database"), [("jobs", 0), ("db3", 3)])
def test_the_waiters_of_redisson_get_an_error(cells: Cells, clients: Clients, namespace: str, database: int) -> None:
    redisson, kinds = clients.redisson(cells.root, database), [*LOCKS, "semaphore", "latch"]
    for kind in kinds:
        assert redisson.ask(f"take {kind} jobs/{kind}") == "OK"
    for kind in kinds * 2:
        redisson.tell(f"wait {kind} jobs/{kind}")
    # Only the waiters of a fair lock have a channel each.
    await_watches(cells.root, len(kinds) + 1)

    cells.begin_waiting_move(namespace)
    for kind in LOCKS:
        redisson.tell(f"release {kind} jobs/{kind}")
    cells.await_move()

    errors = [answer for answer in (redisson.answer() for _ in kinds * 2 + LOCKS) if answer != "OK"]
    assert len(errors) == len(kinds * 2) and all(re.search(MOVED, error) for error in errors), errors
    assert IN_EU in redisson.ask("wait plain jobs/plain")


def test_redisson_unlocks_while_the_move_waits(cells: Cells, clients: Clients) -> None:
    redisson = clients.redisson(cells.root, 4)
    assert {redisson.ask(f"take {kind} {kind}") for kind in LOCKS} == {"OK"}
    cells.begin_waiting_move("db4")

    assert re.search(MOVED, redisson.ask("take plain other"))
    assert {redisson.ask(f"release {kind} {kind}") for kind in LOCKS} == {"OK"}

    cells.await_move()
    successor = clients.redisson(cells.eu, 4)
    assert {successor.ask(f"take {kind} {kind}") for kind in LOCKS} == {"OK"}
    assert clients.redis(cells.eu, 4).get("redisson_lock_token:{fenced}") == "2"


def test_a_restored_cell_drops_the_keys_and_znodes_of_a_namespace_that_has_left(own_cells: Cells, clients: Clients, tmp_path: Path) -> None:
    cells = own_cells
    cells.command("cells assign left eu")
    redis, kazoo = clients.redis(cells.eu), clients.kazoo(cells.eu)
    redis.incr("left/endless")
    kazoo.create("/left/znode", makepath=True)
    kunci("backup", "save", tmp_path / "backup", "--endpoints", cells.eu.target.address)
    redis.delete("left/endless")
    kazoo.delete("/left/znode")
    kazoo.stop()
    cells.command("cells move left root")
    cells.eu.kill()
    restored = Node(LOGS, "--wait-for-cluster")
    kunci("backup", "restore", tmp_path / "backup", "--data", restored.data.name, "--close-for", "0s")
    clients.enter_context(restored)

    def replace() -> str | None:
        with suppress(Failed):
            return cells.command(f"cells join eu {restored.address} --replace")
        return None

    until("the lost cell has been silent for long enough", replace, pause=0.5)
    assert clients.redis(restored).keys() == []
    cells.command("cells move left eu")

    assert clients.redis(restored).set("left/endless", "free", nx=True, ex=60)
    assert clients.kazoo(restored).get_children("/left") == []
