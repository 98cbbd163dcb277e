"""An import stops unless the old server is quiet, clients arrive, and no holder is left. It then tells both ways."""

import json
import signal
import socket
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from collections.abc import Sequence
from contextlib import ExitStack
from hashlib import sha256
from pathlib import Path

import pytest
import servers
from cluster import Node
from importing import AT_ONCE, KUNCI, LOGS, PROGRAM, Import, Proxy, background, etcdctl, kazoo, repeatedly, run
from kazoo.security import make_acl
from redis import Redis
from servers import HOST, Target, free_block, until

WAYS = ["stay closed", "the way forward: ", "the way back: "]


def move_leader(members: Sequence[servers.Etcd]) -> None:
    states = [servers.http(member.port, "/v3/maintenance/status", {}) for member in members]
    follower = next(int(state["header"]["member_id"]) for state in states if state["header"]["member_id"] != state["leader"])
    run("etcdctl", "--endpoints", ",".join(member.target.address for member in members), "move-leader", f"{follower:x}")


@pytest.mark.parametrize("watch", [[], ["--watch", "6s"]], ids=["default", "short"])
def test_a_new_etcd_leader_is_not_taken_for_a_keep_alive(stack: ExitStack, prefix: str, watch: list[str]) -> None:
    members = stack.enter_context(servers.Ensemble([servers.Etcd(LOGS) for _ in range(3)])).nodes
    old = members[0].target
    background(stack, "etcdctl", "--endpoints", old.address, "lock", "--ttl", 30, f"{prefix}a")
    until("the holder", lambda: etcdctl(old, "get", "--prefix", prefix))
    # Without the flag, the import would also stop because nobody arrives.
    argv = [PROGRAM, "import", "etcd", "--from", old.address, "--prefix", prefix, "--switch", "true", "--allow-unseen-clients", *watch]
    with ThreadPoolExecutor() as pool:
        said = pool.submit(run, *argv, code=1)
        for _ in range(2):
            time.sleep(2)
            move_leader(members)
        assert "is kept alive" in said.result()


def test_an_etcd_lock_that_is_taken_between_two_looks_is_not_quiet(stack: ExitStack, prefix: str) -> None:
    moved, key = Import(stack, "etcd", prefix), {"key": b64encode(prefix.encode()).decode()}
    repeatedly(stack, lambda: [servers.http(moved.old.port, f"/v3/kv/{call}", key) for call in ("put", "deleterange")], pause=1)
    assert "isn't quiet" in moved("--switch", "true", "--watch", "100ms", "--allow-unseen-clients", code=1)


def test_an_etcd_lease_that_is_too_long_to_watch_needs_a_decision(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix)
    etcdctl(moved.old, "put", prefix, 1, "--lease", etcdctl(moved.old, "lease", "grant", 600).split()[1])
    assert "give --watch" in moved("--dry-run", code=1)


def test_a_redis_that_restarts_during_the_switch_is_refused(stack: ExitStack, prefix: str) -> None:
    server = servers.Redis(LOGS)
    moved = Import(stack, "redis", prefix, server)
    with moved.until_step(4, "--watch", "100ms") as process:
        server.kill()
        server.start()
        assert "has restarted" in process.communicate("\n")[1] and process.returncode == 1


@pytest.mark.parametrize("system", ["redis", "etcd", "zookeeper"])
def test_a_proxy_that_leads_nowhere_is_found_by_the_probe(stack: ExitStack, prefix: str, system: str) -> None:
    moved = Import(stack, system, prefix)
    for nodes, code in [([Target(HOST, free_block())] * 3, 1), (None, 0)]:
        proxy = stack.enter_context(Proxy(moved.old, nodes))
        said = moved(*proxy.both_ways, "--watch", "100ms", "--probe", proxy.probe(system, f"{prefix}a"), code=code)
        assert all(part in said for part in (["no client has asked", "was switched back"] if code else ["has accepted"])), said


def test_programs_that_have_not_arrived_are_awaited_by_the_next_attempt_too(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    proxy = stack.enter_context(Proxy(moved.old, [Target(HOST, free_block())] * 3))
    client = Redis(HOST, proxy.port)
    repeatedly(stack, lambda: client.incr(prefix))
    for _ in range(2):
        said = moved("--switch", proxy.switch, "--watch", "1s", code=1)
        assert all(part in said for part in ["no client has asked", "--allow-unseen-clients", "first stop the holders", *WAYS]), said
    moved(*AT_ONCE, "--allow-unseen-clients")


def test_a_protocol_that_is_off_on_one_node_is_found_before_the_switch(stack: ExitStack, prefix: str) -> None:
    leader = stack.enter_context(Node(LOGS, "--wait-for-cluster"))
    leader.command("cluster", "init", "--open")
    other = stack.enter_context(Node(LOGS, "--wait-for-cluster", "--protocols", "http,native"))
    leader.command("cluster", "add", other.peer)
    assert "off on node 2" in Import(stack, "redis", prefix)("--dry-run", "--watch", "100ms", "--endpoints", leader.address, code=1)


def test_a_held_zookeeper_lock_is_waited_for_or_named(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "zookeeper", prefix)
    lock = kazoo(stack, moved.old).Lock(f"{prefix}a")
    lock.acquire()
    for options in (["--dry-run"], ["--switch", "false"]):
        said = moved(*options, "--watch", "300ms", code=1)
        assert all(part in said for part in [f"{prefix}a/", "--allow-lost-locks", "nothing was switched"]), said
    with moved.until_step(2, "--switch", "true") as process:
        time.sleep(7)
        lock.release()
        assert process.wait() == 0


def test_a_zookeeper_lock_that_is_taken_just_before_the_switch_is_kept(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "zookeeper", prefix)
    proxy = stack.enter_context(Proxy(moved.old))
    client = kazoo(stack, proxy.target, timeout=30)
    session, lock = client.client_id, client.Lock(f"{prefix}a")
    with moved.until_step(4, "--watch", "100ms") as process:
        lock.acquire()
        run("sh", "-c", proxy.switch)
        # The client tries kunci meanwhile.
        time.sleep(2)
        assert "is held" in process.communicate("\n")[1] and process.returncode == 1
    assert "an earlier attempt may have cut off holders" in moved(*AT_ONCE, code=1)
    moved("--abort", "--switch-back", proxy.back, "--allow-switch-back")
    until("the return", lambda: client.connected)
    assert client.client_id == session and client.get_children(f"{prefix}a") == [lock.node]


def test_a_digest_that_is_not_sha_1_is_refused(stack: ExitStack, prefix: str, tmp_path: Path) -> None:
    server = servers.ZooKeeper(LOGS, "-Dzookeeper.DigestAuthenticationProvider.digestAlg=SHA-256")
    moved = Import(stack, "zookeeper", prefix, server)
    acl = make_acl("digest", "user:" + b64encode(sha256(b"user:secret").digest()).decode(), all=True)
    kazoo(stack, moved.old).create(prefix[:-1], acl=[acl])
    (tmp_path / "password").write_text("secret")
    login = ["--from-user", "user", "--from-password-file", tmp_path / "password"]
    assert "isn't SHA-1" in moved("--dry-run", "--watch", "100ms", *login, code=1)


@pytest.mark.parametrize("memory", ["+memory", "-memory"])
def test_a_large_hash_is_refused_without_being_held_in_memory(stack: ExitStack, prefix: str, memory: str) -> None:
    moved = Import(stack, "redis", prefix)
    old = Redis(HOST, moved.old.port)
    for field in range(300):
        old.hset(prefix, str(field), bytes(1_000_000))
    old.execute_command("ACL", "SETUSER", "default", memory)
    said = run("prlimit", f"--data={2**30}", *moved.argv, "--dry-run", "--watch", "100ms", code=1)
    assert f"{prefix}: the value has" in said
    assert ("cmdstat_hgetall" in old.info("commandstats")) == (memory == "-memory")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_tells_the_state_of_the_names_and_both_ways(stack: ExitStack, prefix: str, number: signal.Signals) -> None:
    moved = Import(stack, "redis", prefix)
    for step, watch, stage, state in [(2, "60s", "not_switched", "nothing was switched"), (4, "100ms", "closed", "stay closed")]:
        with moved.until_step(step, "--json", "--watch", watch) as process:
            process.send_signal(number)
            assert process.wait() == 128 + number
            answer, said = process.communicate()
        assert json.loads(answer)["stop"]["stage"] == stage and all(part in said for part in [state, *WAYS[1:]])


def test_an_idle_connection_that_came_during_the_import_keeps_the_names_closed(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    assert "stay closed" in moved("--switch", "false", "--watch", "100ms", code=1)
    busy = Redis(HOST, KUNCI.port)
    busy.get(f"other{prefix}")
    with socket.create_connection((HOST, KUNCI.port)) as idle:
        idle.sendall(b"*1\r\n$4\r\nPING\r\n")
        assert idle.recv(64) == b"+PONG\r\n"
        said = moved("--abort", code=1)
        assert said.count("is still connected") == 1 and f"{idle.getsockname()[1]} is still connected" in said
        moved("--abort", "--allow-new-clients")
