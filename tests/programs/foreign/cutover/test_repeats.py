"""No second command, repeat, slow client or long pause gives a lock two holders."""

import json
import socket
import time
from base64 import b64encode
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import servers
from cluster import Node
from importing import AT_ONCE, KUNCI, LOGS, Import, Proxy, background, etcdctl, kazoo, repeatedly, run
from redis import Redis
from servers import HOST, until


def alone(stack: ExitStack, prefix: str) -> Import:
    """An import from Redis to a cluster that has no other import."""
    moved = Import(stack, "redis", prefix)
    moved.argv[3:3] = ["--endpoints", stack.enter_context(Node(LOGS)).address]
    return moved


def test_a_second_import_does_not_undo_the_switch_of_the_first(stack: ExitStack, tmp_path: Path) -> None:
    moved, back = alone(stack, "locks:"), ["--switch-back", f"touch {tmp_path}/back"]
    moved(*AT_ONCE, *back)
    moved.argv[-1] = "cron:"
    said = moved(*AT_ONCE, *back, code=1)
    assert "--allow-switch-back" in said and "nothing was switched" in said
    for options in (["--switch", "false"], ["--switch", "false", *back], ["--abort", *back]):
        assert "don't switch back" in moved(*options, "--watch", "100ms", code=1)
    assert not (tmp_path / "back").exists()
    moved("--abort", *back, "--allow-switch-back")
    assert (tmp_path / "back").exists()


@pytest.mark.parametrize(("other", "state"), [(AT_ONCE, "the import has finished"), (["--abort"], "has aborted")], ids=["finish", "abort"])
def test_the_loser_of_two_commands_does_not_switch_back(stack: ExitStack, tmp_path: Path, other: list[str], state: str) -> None:
    moved = alone(stack, "locks:")
    second = " ".join([*moved.argv, *other])
    said = moved("--watch", "100ms", "--switch", f"{second} 2>/dev/null; false", "--switch-back", f"touch {tmp_path}/back", code=1)
    assert state in said and not (tmp_path / "back").exists()


def test_an_abort_of_other_names_names_the_unfinished_import(stack: ExitStack) -> None:
    moved = alone(stack, "locks:")
    assert "nothing to abort" in moved("--abort")
    moved("--switch", "false", "--watch", "100ms", code=1)
    assert 'redis of "locks:" is unfinished' in moved("--abort", "--database", 1, code=1)
    assert "they are open" in moved("--abort")


def test_a_repeat_of_a_finished_import_looks_at_the_old_server(stack: ExitStack, prefix: str) -> None:
    server = servers.Redis(LOGS)
    moved, second = Import(stack, "redis", prefix, server), Import(stack, "redis", prefix)
    for one in (moved, second):
        run("redis-cli", "-p", one.old.port, "SET", prefix, "holder", "EX", 600)
    report = json.loads(moved.answer(*AT_ONCE, "--json"))
    assert report["switchTested"] is False and "--probe" in report["notes"][-1]
    assert "nothing was changed" in moved(*AT_ONCE)
    assert "--again" in second(*AT_ONCE, code=1)
    with ExitStack() as program:
        background(program, "redis-cli", "-p", server.port, "-r", -1, "-i", 0.1, "EXPIRE", prefix, 600)
        assert "still in use" in moved(code=1)
    server.kill()
    assert "isn't known whether" in moved(*AT_ONCE)


@pytest.mark.parametrize("when", ["before", "during"])
def test_a_connected_redis_holder_stops_the_repeat_too(stack: ExitStack, prefix: str, when: str) -> None:
    moved = Import(stack, "redis", prefix)
    holder = Redis(HOST, moved.old.port, single_connection_client=True)
    holder.set(prefix, "holder", ex=600)
    with moved.until_step(2, "--switch", "true", "--watch", "1s", "--allow-unseen-clients") as process:
        if when == "during":
            holder.expire(prefix, 600)
            holder.ping()
        assert "is still connected" in process.communicate()[1]
    with socket.create_connection((HOST, KUNCI.port)) as switched:
        switched.sendall(b"*1\r\n$4\r\nPING\r\n")
        switched.recv(64)
        said = moved("--switch", "true", code=1)
        assert "is still connected" in said and "earlier attempt's watch" in said
        holder.close()
        holder.connection_pool.disconnect()
        moved("--switch", "true")


def test_a_prefix_that_is_used_but_empty_is_not_called_wrong(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    assert "check the prefixes" in moved("--dry-run", "--watch", "100ms")
    old = Redis(HOST, moved.old.port)
    repeatedly(stack, lambda: (old.set(prefix, 1), old.delete(prefix)))
    assert "check the prefixes" not in moved("--dry-run", "--watch", "1s")


@pytest.mark.parametrize("system", ["etcd", "zookeeper"])
def test_an_idle_name_outside_the_prefixes_is_other_use(stack: ExitStack, prefix: str, system: str) -> None:
    moved = Import(stack, system, prefix)
    for name in (f"{prefix}a", "/forgotten"):
        if system == "etcd":
            etcdctl(moved.old, "put", name, 1)
        else:
            kazoo(stack, moved.old).ensure_path(name)
    assert "/forgotten is outside" in moved(*AT_ONCE, code=1)
    assert "/forgotten" in moved.answer(*AT_ONCE, "--allow-other-use")


def etcd_holders(stack: ExitStack, prefix: str, *ttls: int) -> tuple[Import, Proxy]:
    moved = Import(stack, "etcd", prefix)
    proxy = stack.enter_context(Proxy(moved.old))
    for ttl in ttls:
        background(stack, "etcdctl", "--endpoints", proxy.target.address, "lock", "--ttl", ttl, f"{prefix}{ttl}")
        until("the holder", partial(etcdctl, moved.old, "get", "--prefix", f"{prefix}{ttl}/"))
    return moved, proxy


def assert_kept(name: str) -> None:
    """A lease of 10 s whose holder has given it up would have ended by then."""
    time.sleep(12)
    assert etcdctl(KUNCI, "get", "--prefix", name)


def test_a_short_etcd_lease_beside_a_long_one_keeps_its_holder(stack: ExitStack, prefix: str) -> None:
    moved, proxy = etcd_holders(stack, prefix, 36, 10)
    said = moved("--dry-run", "--watch", "100ms", "--quiet-for", "11s", code=1)
    assert "--allow-lost-locks" in said and "lasts 10s" in said
    moved(*proxy.both_ways)
    assert_kept(f"{prefix}10/")


def test_an_interrupted_etcd_import_is_repeated_within_a_lease(stack: ExitStack, prefix: str) -> None:
    moved, proxy = etcd_holders(stack, prefix, 10)
    moved("--switch", f"{proxy.switch}; sleep 2; false", code=1)
    assert "earlier attempt's watch" in moved("--switch", proxy.switch)
    assert_kept(f"{prefix}10/")


def test_a_slow_etcd_program_that_stays_behind_is_found(stack: ExitStack, prefix: str) -> None:
    moved, key = Import(stack, "etcd", prefix), {"key": b64encode(prefix.encode()).decode()}
    with moved.until_step(2, "--switch", "true", "--allow-unseen-clients") as process:
        # One change comes 4 s into the watch, and the next 3 s after the switch.
        repeatedly(stack, lambda: servers.http(moved.old.port, "/v3/kv/put", key), pause=4)
        assert "isn't quiet" in process.communicate()[1] and process.returncode == 1


def test_a_zookeeper_client_that_stays_connected_is_found(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "zookeeper", prefix)
    client = kazoo(stack, moved.old)
    with moved.until_step(2, "--switch", "true", "--watch", "2s", "--allow-unseen-clients") as process:
        with client.Lock(f"{prefix}a"):
            pass
        assert "left 1 of its connections open" in process.communicate()[1] and process.returncode == 1
    assert "--allow-old-clients" in moved(*AT_ONCE, code=1)
    client.stop()
    moved(*AT_ONCE)
