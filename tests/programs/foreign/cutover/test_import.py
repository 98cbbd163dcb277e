"""What an import from Redis or etcd copies and refuses."""

import json
import os
import re
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
import servers
from cluster import Node
from importing import AT_ONCE, KUNCI, LOGS, PROGRAM, Import, background, etcdctl, repeatedly, run
from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import TimeoutError as RedisTimeout
from redis.retry import Retry
from servers import HANG_SECONDS, HOST, direct, http, until

# For an import that must see a client at work. A client on a busy machine gets a turn within this time.
WATCH = "5s"


def test_every_type_is_copied_once_with_its_time(stack: ExitStack, prefix: str) -> None:
    name = f"{prefix}[ä]*?\\"
    moved = Import(stack, "redis", name)
    old, new = (Redis(HOST, server.port) for server in (moved.old, KUNCI))
    fence = f"redisson_lock_token:{{{name}}}"
    old.set(name, b"\xff\0", px=600_000)
    old.mset({fence: 41, f"{name}empty": "", f"{prefix}äxy\\": 1})
    old.mset({f"{name}{n}": "v" * 2_000 for n in range(600)})
    old.hset(f"{name}h", "holder", "2")
    old.rpush(f"{name}l", "b", "a")
    old.sadd(f"{name}s", "b", "a")
    old.zadd(f"{name}z", {"b": 1.5, "a": float("inf")})
    Redis(HOST, moved.old.port, db=2).set(name, "other")
    changes = old.info()["rdb_changes_since_last_save"]
    assert "in database 2 has one of the prefixes" in moved(*AT_ONCE, code=1)
    moved.argv += ["--database", "0", "--database", "2"]
    assert "may be a lock without a TTL" in moved(*AT_ONCE, code=1)
    moved.argv.append("--allow-other-use")
    assert "imported 608 names, 1 with a TTL" in moved(*AT_ONCE)
    for command in ["GET ", "GET 599", "GET empty", "TTL empty", "HGETALL h", "LRANGE l 0 -1", "SMEMBERS s", "ZRANGE z 0 -1 WITHSCORES"]:
        words = command.replace(" ", f" {name}", 1).split()
        assert new.execute_command(*words) == old.execute_command(*words), command
    assert -50 < new.pttl(name) - old.pttl(name) < 30_000
    assert (Redis(HOST, KUNCI.port, db=2).get(name), new.incr(fence), new.delete(name)) == (b"other", 42, 1)
    assert "nothing was changed" in moved(*AT_ONCE)
    assert "imported before" in moved(*AT_ONCE, "--prefix", prefix, code=1)
    assert "in use" in moved(*AT_ONCE, "--again", code=1)
    assert (new.incr(fence), new.set(name, "next", nx=True, px=1_000)) == (43, True)
    assert old.info()["rdb_changes_since_last_save"] == changes


def test_refusals_come_before_anything_is_closed(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    old = Redis(HOST, moved.old.port)
    old.mset({prefix + "n" * 1_100: "secret", f"{prefix}large": "secret" * 3_000})
    old.set(f"{prefix}long", "secret", ex=200_000)
    old.xadd(f"{prefix}events", {"a": "secret"})
    for options in (["--dry-run", "--watch", "100ms"], ["--json", *AT_ONCE]):
        said = moved(*options, code=1)
        assert all(part in said for part in ["at most 1024", "18000 bytes", "keyLifeMsMax=", "type is stream"]), said
        assert "secret" not in said and prefix not in run(PROGRAM, "closures")


def test_early_programs_wait_for_the_whole_copy(stack: ExitStack, prefix: str) -> None:
    moved, new = Import(stack, "redis", prefix), Redis(HOST, KUNCI.port, socket_timeout=HANG_SECONDS, retry=Retry(NoBackoff(), 30))
    Redis(HOST, moved.old.port).mset({f"{prefix}count": 41, f"{prefix}lock": "first"})
    assert "stay closed" in moved("--watch", "100ms", code=1)
    assert "kunci import" in run(PROGRAM, "acquire", f"{prefix}free", "--try", code=1)
    assert "--abort" in run(PROGRAM, "open", prefix, "--prefix", code=1)
    with ThreadPoolExecutor() as pool:
        early = [pool.submit(new.execute_command, *words.split()) for words in (f"INCR {prefix}count", f"SETNX {prefix}lock second")]
        read = pool.submit(new.get, f"{prefix}lock")
        moved(*AT_ONCE)
        assert [call.result() for call in [*early, read]] == [42, False, b"first"]


def test_a_redis_holder_that_stays_connected_is_not_quiet(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    moved.argv.append("--allow-other-use")
    Redis(HOST, moved.old.port).set(prefix, "holder", px=600_000)
    background(stack, "redis-cli", "-p", moved.old.port, "-r", -1, "-i", 0.01, "SET", "cache", prefix)
    with ExitStack() as holder:
        background(holder, "redis-cli", "-p", moved.old.port, "-r", -1, "-i", 1, "PEXPIRE", prefix, 600_000)
        until("the holder renews", lambda: "cmdstat_pexpire" in Redis(HOST, moved.old.port).info("commandstats"))
        assert "isn't quiet" in moved("--switch", "true", "--watch", WATCH, code=1)
    moved("--abort")
    assert Redis(HOST, KUNCI.port).get(prefix) is None
    assert "imported 1 name" in moved(*AT_ONCE)


def test_a_redis_holder_on_a_unix_socket_is_not_quiet(stack: ExitStack, prefix: str) -> None:
    server = servers.Redis(LOGS, "--unixsocket", "socket")
    moved = Import(stack, "redis", prefix, server)
    # A path to the socket may have only 107 bytes.
    directory = os.open(server.data.name, os.O_RDONLY)
    stack.callback(os.close, directory)
    holder = Redis(unix_socket_path=f"/proc/self/fd/{directory}/socket")
    with moved.until_step(2, "--switch", "true", "--watch", WATCH, "--allow-unseen-clients") as process:
        holder.set(prefix, "holder", ex=60)
        assert "the client on a Unix socket has used" in process.communicate()[1] and process.returncode == 1


def test_other_busy_names_are_listed_with_their_clients_and_nothing_is_switched(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    old = Redis(HOST, moved.old.port, single_connection_client=True)
    old.set(prefix, "holder", ex=600)
    client = old.client_info()["addr"]
    repeatedly(stack, lambda: old.incr("count"))
    until("the counting", lambda: Redis(HOST, moved.old.port).get("count"))
    report = json.loads(moved.answer("--dry-run", "--json", "--watch", WATCH, code=1))
    assert report["refused"] == [f"the client {client} uses the key count, which isn't imported"]
    assert "--allow-other-use" in moved("--switch", "false", "--watch", WATCH, code=1) and prefix not in run(PROGRAM, "closures")


def test_the_advised_limit_allows_the_programs_next_ttl(stack: ExitStack, prefix: str) -> None:
    moved, node = Import(stack, "redis", prefix), stack.enter_context(Node(LOGS))
    moved.argv += [*AT_ONCE, "--endpoints", node.address]
    Redis(HOST, moved.old.port).set(prefix, "holder", ex=3 * 86_400)
    node.command(*re.findall("`kunci (policy .*?)`", moved(code=1))[0].split())
    moved()
    assert Redis(HOST, node.port).set(prefix, "holder", ex=7 * 86_400)


@pytest.mark.parametrize("way", [["--abort"], AT_ONCE], ids=["abort", "finish"])
def test_a_waiting_request_ends_with_its_connection(stack: ExitStack, prefix: str, way: list[str]) -> None:
    moved = Import(stack, "redis", prefix)
    moved("--switch", "false", "--watch", "100ms", code=1)
    with pytest.raises(RedisTimeout):
        Redis(HOST, KUNCI.port, socket_timeout=0.2, retry=Retry(NoBackoff(), 0)).set(f"{prefix}a", "gone", nx=True, px=60_000)
    moved(*way)
    time.sleep(0.3)
    assert Redis(HOST, KUNCI.port).get(f"{prefix}a") is None


def test_etcd_keys_keep_their_revisions_and_leases(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix)
    held, idle = (etcdctl(moved.old, "lease", "grant", 600).split()[1] for _ in range(2))
    for page in range(6):
        puts = [{"request_put": {"key": b64encode(f"{prefix}{page}/{n}".encode()).decode(), "value": "/wA="}} for n in range(100)]
        http(moved.old.port, "/v3/kv/txn", {"success": puts})
    for value in ("first", "second"):
        etcdctl(moved.old, "put", f"{prefix}leader", value, "--lease", held)
    assert "601 names, 1 with a TTL" in moved(*AT_ONCE)
    old, new = (json.loads(etcdctl(server, "get", "--prefix", prefix, "-w", "json")) for server in (moved.old, KUNCI))
    assert new["kvs"] == old["kvs"]
    assert all("TTL(600)" in etcdctl(KUNCI, "lease", "keep-alive", "--once", lease) for lease in (held, idle))


def test_an_etcd_waiter_hears_of_a_missed_release_only_if_it_still_has_its_place(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix)
    places = [f"{prefix}{lock}/694d9a2b4c1e0f0{number}" for lock, number in [("lost", 1), ("kept", 1), ("kept", 2)]]
    keys = [{"key": b64encode(place.encode()).decode()} for place in places]
    *_, seen = (http(moved.old.port, "/v3/kv/put", key)["header"]["revision"] for key in keys)
    for key in keys[:2]:
        http(moved.old.port, "/v3/kv/deleterange", key)
    moved(*AT_ONCE)
    for key, heard in [(keys[0], b"compact_revision"), (keys[1], b"DELETE")]:
        watch = json.dumps({"create_request": {**key, "start_revision": seen}}).encode()
        with direct.open(f"http://{KUNCI.address}/v3/watch", watch, timeout=HANG_SECONDS) as lines:
            assert b"created" in lines.readline() and heard in lines.readline()


def test_a_token_floor_is_audited_and_bounded(prefix: str) -> None:
    floor = time.time_ns() // 1_000
    assert "backup" in run(PROGRAM, "token-floor", hex(floor))
    assert "already" in run(PROGRAM, "token-floor", 5)
    assert "too few tokens" in run(PROGRAM, "token-floor", 2**51 + 1, code=2)
    assert floor < json.loads(run(PROGRAM, "acquire", prefix, "--json"))["fencingToken"] < 2 * floor
    raises = "/audit?kind=revision_raised"
    assert HOST in str(until("the record", lambda: [one for one in http(KUNCI.port, raises)["records"] if one["revision"] == floor]))
