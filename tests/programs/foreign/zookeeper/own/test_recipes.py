"""Recipes beside native locks, closures and limits, with ACLs, and after a dropped connection."""

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from cluster import background, copy
from kazoo.exceptions import NoAuthError
from servers import HOST, Failed, until


def gates(observer):
    return sum(child.startswith("kunci-") for child in observer.get_children("/jobs/x"))


def block(node, obstacle):
    """Blocks the names that begin with jobs/x, or only that one. Returns what frees them."""
    if obstacle == "closure":
        node.command("close", "--prefix", "jobs/x", "--reason", "work")
        return lambda: node.command("open", "--prefix", "jobs/x")
    lease = node.command("acquire", "jobs/x", "--ttl", "5m", "--wait", "10s")
    return lambda: node.command("release", "jobs/x", lease["leaseId"])


def waits_and_then_excludes(node, obstacle, start, has_lock):
    free = block(node, obstacle)
    start()
    until("the recipe has a znode", lambda: any(one["resource"][:7] in ("jobs/x/", "jobs/x-") for one in node.command("ls")["locks"]))
    time.sleep(0.5)
    assert not has_lock()
    free()
    until("its turn", has_lock)
    with pytest.raises(Failed, match="zookeeper:"):
        node.command("acquire", "jobs/x", "--try")


@pytest.mark.parametrize("obstacle", ["lease", "closure"])
@pytest.mark.parametrize("library", ["curator", "go"])
def test_a_programs_recipe_gets_its_turn(node, request, library, obstacle):
    client = request.getfixturevalue(library)(node.address)
    for order in ("acquire", "read", "write", "latch", "semaphore") if library == "curator" else ("acquire",):
        waits_and_then_excludes(node, obstacle, lambda order=order: client.tell(f"{order} /jobs/x"), client.answers.qsize)
        answer = client.answer()
        assert answer == "OK" or answer.isdigit()
        assert client.ask("release") == "OK"
        until("the name is free", lambda: not node.command("ls")["locks"])
    assert "SUSPENDED" not in client.events


@pytest.mark.parametrize("obstacle", ["lease", "closure"])
def test_kazoos_recipe_gets_its_turn(node, kazoo, obstacle):
    client = kazoo(node.address)
    for lock in (recipe("/jobs/x") for recipe in (client.Lock, client.ReadLock, client.WriteLock, client.Semaphore)):
        waits_and_then_excludes(node, obstacle, lambda lock=lock: background(lock.acquire), lambda lock=lock: lock.is_acquired)
        lock.release()


@pytest.mark.parametrize(
    ("library", "held", "wanted"),
    [("go", "acquire", "acquire"), ("curator", "write", "read"), ("curator", "read", "write")]
    + [("curator", order, order) for order in ("acquire", "latch", "semaphore")],
)
def test_a_programs_waiter_gets_no_turn_while_its_lock_is_closed(node, request, library, held, wanted):
    holder, waiter = (request.getfixturevalue(library)(node.address) for _ in range(2))
    holder.ask(f"{held} /jobs/x")
    waiter.tell(f"{wanted} /jobs/x")
    until("it waits", lambda: len(node.command("ls")["locks"]) >= (3 if held == "semaphore" else 2))
    node.command("close", "jobs/x", "--reason", "work")
    assert holder.ask("release") == "OK"
    time.sleep(0.5)
    assert not waiter.answers.qsize()
    node.command("open", "jobs/x")
    until("its turn", waiter.answers.qsize)


def test_kazoos_waiter_gets_no_turn_while_its_lock_is_closed(node, kazoo):
    client = kazoo(node.address)
    for held, wanted in [(client.Lock, client.Lock), (client.WriteLock, client.ReadLock), (client.ReadLock, client.WriteLock)]:
        holder, waiter = held("/jobs/x"), wanted("/jobs/x")
        assert holder.acquire()
        background(waiter.acquire)
        until("it waits", lambda: len(client.get_children("/jobs/x")) == 2)
        free = block(node, "closure")
        holder.release()
        time.sleep(0.5)
        assert not waiter.is_acquired
        free()
        until("its turn", lambda waiter=waiter: waiter.is_acquired)
        waiter.release()


def test_a_waiter_keeps_its_other_locks_and_its_place_through_a_restart(node, kazoo):
    client, free = kazoo(node.address), block(node, "lease")
    other, lock = client.Lock("/jobs/other"), client.Lock("/jobs/x")
    assert other.acquire()
    assert not lock.acquire(blocking=False)
    assert client.get_children("/jobs/x") == []
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(lock.acquire, timeout=40)
        until("it waits", lambda: gates(client))
        assert other.release()
        node.kill()
        node.start()
        until("it is back", lambda: client.connected)
        assert gates(client) == 1
        token = node.command("acquire", "unrelated")["fencingToken"]
        free()
        assert waiting.result()
    assert client.exists(f"/jobs/x/{lock.node}").czxid > token


def test_a_latch_leads_once_a_limit_has_room(node, curator):
    node.command("policy", "leasesMax=1")
    free, client = block(node, "lease"), curator(node.address)
    client.tell("latch /jobs/y")
    until("a refusal", lambda: "with NoNode" in node.log.read_text())
    # Longer than its retry policy lasts.
    time.sleep(3)
    free()
    assert client.answer() == "OK"
    assert "SUSPENDED" not in client.events


def test_a_latch_takes_the_longest_name_and_reports_a_longer_one(node, curator):
    client = curator(node.address)
    assert client.ask(f"latch /{'n' * 256}") == "OK"
    client.tell(f"latch /{'n' * 257}")
    client.hears("BadArgumentsException")


@pytest.mark.parametrize("recipe", ["large-latch", "large-member"])
def test_a_recipe_in_the_background_reports_refused_data(node, curator, recipe):
    client = curator(node.address)
    client.tell(f"{recipe} /jobs")
    client.hears("OperationTimeoutException")


def test_a_latch_leads_under_its_creators_acl(nodes, curator, kazoo, path):
    stranger, twin = (kazoo(nodes[0], auth_data=[("digest", f"name:{password}")]) for password in ("wrong", "right"))
    stranger.ensure_path("/jobs")
    assert curator(nodes[1], "digest=name:right", "creator=true").ask(f"latch {path}") == "OK"
    [child] = twin.get_children(path)
    for call in (stranger.get, stranger.delete, lambda held: stranger.create(f"{held}0"), lambda held: stranger.set(held, b"")):
        with pytest.raises(NoAuthError):
            call(f"{path}/{child}")


def test_go_keeps_its_lock_when_its_connection_drops(node, go, kazoo, stack):
    relay, links = stack.enter_context(socket.create_server((HOST, 0))), []

    def accept():
        with suppress(OSError):
            while True:
                near, far = relay.accept()[0], socket.create_connection((HOST, node.port))
                links.append(near)
                background(copy, near, far, [])
                background(copy, far, near, [])

    background(accept)
    holder, observer = go(f"{HOST}:{relay.getsockname()[1]}"), kazoo(node.address)
    assert holder.ask("acquire /jobs/x") == "OK"
    for _ in range(4):
        links.pop().shutdown(socket.SHUT_RDWR)
        until("it is back", lambda: links)
        time.sleep(0.25)
        assert observer.get_children("/jobs/x")
    assert holder.ask("release") == "OK"
