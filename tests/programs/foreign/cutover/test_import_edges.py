"""Holders that stay behind, servers that can't be imported, many keys, and znodes."""

import time
from contextlib import ExitStack
from pathlib import Path

import pytest
import servers
from cluster import Cluster, Node
from importing import AT_ONCE, KUNCI, LOGS, PROGRAM, Import, background, etcdctl, kazoo, run
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl
from redis import Redis
from servers import HOST, SILENCE, until


@pytest.mark.parametrize("monitor", ["+monitor", "-monitor"])
def test_a_redis_holder_that_connects_for_each_renewal_is_not_quiet(stack: ExitStack, prefix: str, monitor: str) -> None:
    moved = Import(stack, "redis", prefix)
    run("redis-cli", "-p", moved.old.port, "ACL", "SETUSER", "default", monitor)
    run("redis-cli", "-p", moved.old.port, "SET", prefix, "holder", "EX", 9)
    with ExitStack() as holder:
        background(holder, "sh", "-c", f"while redis-cli -p {moved.old.port} EXPIRE {prefix} 9; do sleep 2; done")
        assert "isn't quiet" in moved("--switch", "true", code=1)
    assert "imported 1 name" in moved("--switch", "true")


def test_an_etcd_lease_that_is_kept_alive_is_not_quiet(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix)
    with ExitStack() as holder:
        background(holder, "etcdctl", "--endpoints", moved.old.address, "lock", f"{prefix}a")
        until("the holder", lambda: etcdctl(moved.old, "get", "--prefix", prefix))
        assert "is kept alive" in moved("--switch", "true", code=1)
    died = time.monotonic()
    moved("--switch", "true")
    etcdctl(KUNCI, "lock", f"{prefix}a", "true")
    assert time.monotonic() > died + 10


def test_a_zookeeper_session_that_pings_is_not_quiet(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "zookeeper", prefix)
    lock = kazoo(stack, moved.old).Lock(f"{prefix}a")
    with lock:
        assert "is kept alive" in moved("--switch", "true", "--allow-lost-locks", code=1)
    moved("--switch", "true")


@pytest.mark.parametrize("root", ["/", "/app/locks"], ids=["all", "subtree"])
def test_znodes_keep_their_data_acls_and_numbers(stack: ExitStack, tmp_path: Path, root: str) -> None:
    moved, node = Import(stack, "zookeeper", root), stack.enter_context(Node(LOGS))
    moved.argv += ["--endpoints", node.address]
    old, new = (kazoo(stack, server, auth_data=[("digest", "user:secret")]) for server in (moved.old, node.target))
    numbered = [old.create(f"{root}/n-", b"\xff", sequence=True, makepath=True) for _ in range(300)]
    old.delete(numbered[-1])
    old.set(numbered[0], None)
    own = old.create(f"{root}/own", b"private", [make_digest_acl("user", "secret", all=True)])
    unfit = [old.create(f"{root}/ip", acl=[make_acl("ip", HOST, all=True)]), old.create(f"{root}/large", bytes(20_000))]
    said = moved("--dry-run", "--watch", "100ms", code=1)
    assert all(part in said for part in ["forbids reading", "can't enforce", "20000 bytes"]), said
    for path in unfit:
        old.delete(path)
    (tmp_path / "password").write_text("secret")
    moved(*AT_ONCE, "--from-user", "user", "--from-password-file", tmp_path / "password")
    for path in [own, *numbered[:2]]:
        assert (new.get(path), new.get_acls(path)) == (old.get(path), old.get_acls(path))
    with pytest.raises(NoAuthError):
        kazoo(stack, node.target).get(own)
    zxid, (path, stat) = old.last_zxid, new.create(f"{root}/n-", sequence=True, include_data=True)
    assert stat.czxid > zxid and path == old.create(f"{root}/n-", sequence=True)


def test_a_redis_without_all_the_newest_keys_is_refused(stack: ExitStack, prefix: str) -> None:
    primary = stack.enter_context(servers.Redis(LOGS))
    replica = servers.Redis(LOGS, "--replicaof", HOST, str(primary.port))
    sharded = servers.Redis(LOGS, "--cluster-enabled", "yes", "--cluster-port", str(primary.port + 1))
    assert "is a replica" in Import(stack, "redis", prefix, replica)(*AT_ONCE, code=1)
    assert "Redis Cluster" in Import(stack, "redis", prefix, sharded)(*AT_ONCE, code=1)
    assert "is kunci" in run(PROGRAM, "import", "redis", "--from", KUNCI.address, "--prefix", prefix, code=1)


def test_many_counters_need_a_policy_and_survive_a_kill_in_the_copy(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    old, new = (Redis(HOST, server.port) for server in (moved.old, KUNCI))
    old.mset({f"{prefix}{n}": n for n in range(12_000)})
    assert "raise keysWithoutEndMax" in moved("--dry-run", code=1)
    run(PROGRAM, "policy", "keysWithoutEndMax=30000")
    with ExitStack() as killed:
        background(killed, *moved.argv, *AT_ONCE, "--endpoints", KUNCI.address)
        until("the second batch", lambda: servers.http(KUNCI.port, f"/locks/{prefix.replace('/', '%2F')}10300")["held"], pause=0.001)
    old.delete(f"{prefix}0")
    old.incr(f"{prefix}1")
    assert "is unfinished" in moved(*AT_ONCE)
    assert new.mget([f"{prefix}{n}" for n in (0, 1, 9_999)]) == [None, b"2", b"9999"]


def test_a_protocol_that_is_off_is_named(stack: ExitStack, prefix: str) -> None:
    node = stack.enter_context(Node(LOGS, "--protocols", "http,native"))
    assert "--protocols" in Import(stack, "etcd", prefix)("--dry-run", "--endpoints", node.address, code=1)


def test_a_priority_cluster_refuses(stack: ExitStack, prefix: str) -> None:
    cluster = Cluster(LOGS, "--replication", "priority", "--protocols", "http,native,redis", profile=SILENCE)
    for node in cluster.nodes:
        node.options += ["--peers", ",".join(one.peer for one in cluster.nodes)]
    at = ["--endpoints", stack.enter_context(cluster).nodes[0].address]
    assert "use a quorum cluster" in run(PROGRAM, "token-floor", 5_000, *at, code=1)
    assert "use a quorum cluster" in Import(stack, "redis", prefix)("--dry-run", *at, code=1)


def test_a_federation_raises_every_cell_and_takes_no_import(stack: ExitStack, prefix: str) -> None:
    root, other = (stack.enter_context(Node(LOGS)) for _ in range(2))
    root.command("cells", "join", "eu", other.address)
    root.command("cells", "assign", "far", "eu")
    root.command("token-floor", str(2**51 - 1))
    tokens = [root.command("acquire", name)["fencingToken"] for name in ("near/a", "far/a")]
    assert [(token >= 2**51, token % 64) for token in tokens] == [(True, 0), (True, 1)]
    assert "federation" in Import(stack, "redis", prefix)("--dry-run", "--endpoints", root.address, code=1)
