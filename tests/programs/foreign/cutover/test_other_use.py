"""Nothing is switched while the old server has other things in use."""

import json
from contextlib import ExitStack

import pytest
from importing import AT_ONCE, PROGRAM, Import, background, etcdctl, kazoo, repeatedly, run
from redis import Redis
from servers import HOST, until


def refuses(moved: Import, prefix: str, *seen: str) -> None:
    report = json.loads(moved.answer("--dry-run", "--json", "--watch", "1500ms", code=1))
    assert {risk["flag"] for risk in report["risks"]} == {"--allow-other-use"}
    assert all(any(part in line for line in report["refused"]) for part in seen), report
    assert "nothing was switched" in moved("--switch", "false", "--watch", "1500ms", code=1)
    assert prefix[:-1] not in run(PROGRAM, "closures")
    assert "imported" in moved(*AT_ONCE, "--allow-other-use")


@pytest.mark.parametrize(
    ("command", "seen"),
    [
        ("-r -1 -i 0.1 GET cached", "the key cached"),
        ("-n 3 -r -1 -i 0.1 INCR count", "the key count in database 3"),
        ("BRPOP celery 0", "waits in BRPOP"),
        ("SUBSCRIBE news", "news has subscribers"),
        ("PSUBSCRIBE news*", "waits in PSUBSCRIBE"),
        ("SET other holder EX 600", "other is outside the prefixes and has a TTL"),
    ],
)
def test_redis_with_other_clients_is_refused(stack: ExitStack, prefix: str, command: str, seen: str) -> None:
    moved = Import(stack, "redis", prefix)
    old = Redis(HOST, moved.old.port)
    old.set(prefix, "holder", ex=600)
    background(stack, "redis-cli", "-p", moved.old.port, *command.split())
    name = next(word for word in command.split() if word.isupper())
    until("the client", lambda: f"cmdstat_{name.lower()}" in old.info("commandstats"))
    refuses(moved, prefix, seen)


def test_without_monitor_every_other_key_counts(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    Redis(HOST, moved.old.port).mset({prefix: 1, "count": 1})
    run("redis-cli", "-p", moved.old.port, "ACL", "SETUSER", "default", "-monitor")
    refuses(moved, prefix, "without MONITOR")


def test_the_signals_of_an_imported_lock_are_no_other_use(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", f"lock:{prefix}")
    Redis(HOST, moved.old.port).set(f"lock:{prefix}a", "holder", ex=600)
    background(stack, "redis-cli", "-p", moved.old.port, "-r", -1, "BLPOP", f"lock-signal:{prefix}a", 0.2)
    background(stack, "redis-cli", "-p", moved.old.port, "SUBSCRIBE", f"redisson_lock__channel:{{lock:{prefix}a}}")
    assert "would refuse 0" in moved("--dry-run", "--watch", "2s")


@pytest.mark.parametrize("system", ["redis", "etcd", "zookeeper"])
def test_prefixes_that_match_nothing_are_refused_beside_other_names(stack: ExitStack, prefix: str, system: str) -> None:
    moved = Import(stack, system, prefix)
    if system == "redis":
        Redis(HOST, moved.old.port).set("meant", 1)
    elif system == "etcd":
        etcdctl(moved.old, "put", "meant", 1)
    else:
        kazoo(stack, moved.old).create("/meant")
    refuses(moved, prefix, "nothing is under the prefixes")


def test_etcd_with_other_leases_changes_or_watchers_is_refused(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix)
    etcdctl(moved.old, "put", "held", 1, "--lease", etcdctl(moved.old, "lease", "grant", 600).split()[1])
    background(stack, "etcdctl", "--endpoints", moved.old.address, "watch", "config")
    repeatedly(stack, lambda: etcdctl(moved.old, "lock", "brief", "true"))
    until("the first turns", lambda: json.loads(etcdctl(moved.old, "get", "x", "-w", "json"))["header"]["revision"] > 5)
    refuses(moved, prefix, "held is outside", "the key brief/", "more watchers")


def test_zookeeper_with_other_sessions_or_changes_is_refused(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "zookeeper", f"{prefix}locks")
    old = kazoo(stack, moved.old)
    for path in (f"{prefix}locks", "/config", "/queue"):
        old.ensure_path(path)
    old.create("/services/web", ephemeral=True, makepath=True)
    assert "would refuse 1\n" in moved("--dry-run", "--watch", "100ms", code=1)
    repeatedly(stack, lambda: (old.set("/config", b"1"), old.delete(old.create("/queue/n")), old.delete(old.create(f"{prefix}lock"))))
    refuses(moved, prefix, *(f"{path} is outside" for path in ("/services/web", "/config", "/queue", prefix[:-1])))
