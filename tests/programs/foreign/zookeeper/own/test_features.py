"""How ZooKeeper's clients meet the rest of kunci, and what they are refused."""

import json
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from cluster import Node, kunci
from kazoo.exceptions import APIError, BadArgumentsError, InvalidACLError, UnimplementedError
from kazoo.security import READ_ACL_UNSAFE, make_acl
from room import FOREIGN
from servers import until

VALUE_BYTES_MAX = 16 * 1024


@contextmanager
def logged(node, reason):
    start = len(node.log.read_text())
    yield
    until(f"{reason!r} in {node.log}", lambda: reason in node.log.read_text()[start:], 5)


def test_the_manuals_example_prints_a_token(node):
    [example] = re.findall("```python\n(.*?)```", (FOREIGN / "../../../docs/zookeeper.md").read_text(), re.DOTALL)
    output = subprocess.check_output([sys.executable, "-c", example.replace("127.0.0.1:7400", node.address)], text=True, timeout=60)
    assert re.fullmatch(r"fencing token [1-9]\d*\n", output)


def test_a_native_lock_keeps_an_unknown_recipe_out(node, kazoo, path):
    node.command("acquire", path[1:], "--ttl", "2m")
    with logged(node, path[1:]), pytest.raises(APIError):
        kazoo(node.address).create(f"{path}/n-", ephemeral=True, sequence=True, makepath=True)


def test_any_number_of_children_is_listed_in_the_order_of_a_pipeline(nodes, kazoo, path):
    client = kazoo(nodes[0], timeout=40)
    client.ensure_path(path)
    for _ in range(65):
        batch = client.transaction()
        for _ in range(256):
            batch.create(f"{path}/n", sequence=True)
        batch.commit()
    for deleted, address in enumerate(nodes):
        client = kazoo(address, timeout=40)
        listing = client.get_children_async(path)
        client.delete(f"{path}/n{deleted:010}")
        assert listing.get() == [f"n{number:010}" for number in range(deleted, 65 * 256)]
    for deletion in [client.delete_async(f"{path}/{child}") for child in client.get_children(path)]:
        deletion.get()
    client.delete(path)


def test_a_native_waiter_comes_after_the_last_child(node, kazoo, curator, path):
    first, second, observer = curator(node.address), curator(node.address), kazoo(node.address)
    assert first.ask(f"acquire {path}").isdigit()
    second.tell(f"acquire {path}")
    until("Curator queues", lambda: len(observer.get_children(path)) == 2)
    with ThreadPoolExecutor() as pool:
        native = pool.submit(node.command, "acquire", path[1:], "--wait", "30s")
        until("the native client queues", lambda: len(node.command("queue", path[1:])["waiters"]) == 2, 10)
        assert first.ask("release") == "OK"
        token = int(second.answer())
        assert node.command("queue", path[1:])["waiters"]
        assert second.ask("release") == "OK"
        assert native.result()["fencingToken"] > token


def test_a_closed_semaphore_admits_neither_its_waiter_nor_a_new_client(node, kazoo, path):
    holder, waiter = (kazoo(node.address).Semaphore(path) for _ in range(2))
    close = [os.environ["KUNCI_BIN"], "close", path[1:], "--reason", "repair", "--endpoints", node.address]
    with ThreadPoolExecutor() as pool:
        with holder:
            waiting = pool.submit(waiter.acquire, timeout=60)
            until("it waits", lambda: node.command("queue", path[1:])["waiters"])
            assert subprocess.run(close, capture_output=True, timeout=60, check=False).returncode == 0
        assert isinstance(waiting.exception(), APIError)
    assert not holder.acquire(blocking=False)


def test_an_ephemeral_node_is_listed_and_audited(node, kazoo, path):
    client = kazoo(node.address)
    _, stat = client.create(path, ephemeral=True, makepath=True, include_data=True)
    assert path[1:] in kunci("ls", "--endpoints", node.address)
    client.delete(path)
    assert path[1:] not in kunci("ls", "--endpoints", node.address)

    def kinds():
        records = kunci("audit", path[1:], "--token", str(stat.czxid), "--data", node.data.name, "--json")
        return [json.loads(record)["kind"] for record in records.splitlines()]

    until("two audit records", lambda: len(kinds()) >= 2, 10)
    assert kinds() == ["granted", "released"]


def test_a_forced_release_wakes_the_next_waiter(node, kazoo, curator, path):
    client, waiter = kazoo(node.address), curator(node.address)
    held, stat = client.create(f"{path}/lock-", ephemeral=True, sequence=True, makepath=True, include_data=True)
    waiter.tell(f"acquire {path}")
    until("Curator queues", lambda: len(client.get_children(path)) == 2)
    node.command("force-release", held[1:], "--token", str(stat.czxid), "--reason", "stuck", "--now")
    assert int(waiter.answer()) > stat.czxid


def test_persistent_nodes_survive_a_restore(node, logs, stack, kazoo, path, tmp_path):
    client = kazoo(node.address)
    kept = client.create(f"{path}/n-", b"first", sequence=True, makepath=True)
    before = client.set(kept, b"second")
    client.create(f"{path}/held", ephemeral=True)
    node.command("backup", "save", tmp_path / "backup")
    _, lost = client.create(f"{path}/later", ephemeral=True, include_data=True)

    restored = Node(logs)
    kunci("backup", "restore", tmp_path / "backup", "--data", restored.data.name, "--close-for", "0s")
    client = kazoo(stack.enter_context(restored).address)
    value, after = client.get(kept)
    assert (value, after.version, after.czxid, after.mzxid) == (b"second", 1, before.czxid, before.mzxid)
    assert client.get_children(path) == ["n-0000000000"]
    # The ephemeral child in the backup keeps its parent's name closed for the timeout of its session.
    with pytest.raises(APIError):
        client.create(f"{path}/early", ephemeral=True)
    restored.command("open", "--all")
    name, stat = client.create(f"{path}/n-", ephemeral=True, sequence=True, include_data=True)
    # The number skips a million, and 100 for each second of the backup's age.
    assert 1_000_002 <= int(name.removeprefix(f"{path}/n-")) < 1_100_000
    assert stat.czxid > lost.czxid


def test_acls_that_are_not_enforced_are_refused(node, kazoo):
    client = kazoo(node.address)
    with logged(node, "ACL"), pytest.raises(InvalidACLError):
        client.create("/a", acl=[make_acl("ip", "127.0.0.1", all=True)])
    client.create("/a")
    with pytest.raises(UnimplementedError):
        client.set_acls("/a", READ_ACL_UNSAFE)


def test_large_values_are_refused(node, kazoo):
    client, largest = kazoo(node.address), bytes(VALUE_BYTES_MAX)
    client.create("/a", largest, ephemeral=True)
    with logged(node, f"at most {VALUE_BYTES_MAX}"):
        # The second is nearly the most that ZooKeeper takes.
        for size in (VALUE_BYTES_MAX + 1, 1_000_000):
            for call, path in ((client.set, "/a"), (client.create, "/b")):
                with pytest.raises(BadArgumentsError):
                    call(path, bytes(size))
    assert client.get("/a")[0] == largest
    assert not client.exists("/b")


def test_an_unimplemented_call_leaves_the_connection_open(node, curator, path):
    client = curator(node.address)
    with logged(node, "TTL"):
        assert client.ask("create-ttl /a") == "UNIMPLEMENTED"
    assert client.ask(f"acquire {path}").isdigit()
    assert "SUSPENDED" not in client.events


def test_sasl_is_refused(node, curator, tmp_path):
    login = tmp_path / "jaas.conf"
    login.write_text('Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="a" password="b"; };')
    with logged(node, "SASL"):
        curator(node.address, f"java.security.auth.login.config={login}").hears("AuthFailed")
