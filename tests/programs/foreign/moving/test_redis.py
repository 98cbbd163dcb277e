"""redis-py's lock and pottery's Redlock, unchanged, against Redis and against kunci: a server dies, a holder pauses."""

import os
import signal
import statistics
import subprocess
import sys
import threading
import time
import uuid
from contextlib import ExitStack

import pytest
import redis
from pottery import Redlock
from redis.backoff import NoBackoff
from redis.retry import Retry
from servers import Redis, until

KILLED = "kill -9 under a lock of redis-py"
# How long the only Redis stays dead.
DOWN_SECONDS = 1
KILLS = 5


def connect(target):
    """Without the client's own pauses between tries, which would be measured instead of the server."""
    return redis.Redis(target.host, target.port, retry=Retry(NoBackoff(), 0), socket_timeout=10)


def lock_through(target, kill):
    """Holds a lock while `kill` runs. Gives the ms until any other lock is granted, and who holds the first then."""
    holder = connect(target).lock("payout", timeout=120)
    assert holder.acquire(blocking=False)
    other = connect(target)

    def is_granted():
        try:
            return other.lock(f"other/{uuid.uuid4()}", timeout=10).acquire(blocking=False)
        except redis.RedisError:
            return False

    assert is_granted()
    began = time.monotonic()
    kill()
    until("a grant", is_granted, pause=0.002)
    gap_ms = (time.monotonic() - began) * 1000
    has_rival = connect(target).lock("payout", timeout=120).acquire(blocking=False)
    assert holder.owned() != has_rival
    return gap_ms, "two holders" if has_rival else "the same holder"


@pytest.mark.parametrize(
    ("system", "options", "expected"),
    [
        ("Redis without AOF", [], "two holders"),
        ("Redis with AOF", ["--appendonly", "yes", "--appendfsync", "always"], "the same holder"),
    ],
    ids=["without AOF", "with AOF"],
)
def test_one_redis_grants_nothing_until_it_is_back(logs, tell, system, options, expected):
    with Redis(logs, *options) as server:
        done = threading.Event()

        def start_again():
            time.sleep(DOWN_SECONDS)
            server.start()
            # A server ends with the thread that started it.
            done.wait()

        def kill():
            server.kill()
            threading.Thread(target=start_again, daemon=True).start()

        gap_ms, holders = lock_through(server.target, kill)
        done.set()
    tell(KILLED, f"{system}, started again after {DOWN_SECONDS} s", f"next grant after {gap_ms:.0f} ms; {holders}")
    assert gap_ms > DOWN_SECONDS * 1000
    assert holders == expected


def test_kunci_goes_on_without_its_leader_and_with_the_same_holder(new_cluster, tell):
    gaps = []
    for _ in range(KILLS):
        with new_cluster() as cluster:
            gap_ms, holders = lock_through(cluster.follower().target, cluster.leader().kill)
        assert holders == "the same holder"
        gaps.append(gap_ms)
    spread = f"{statistics.median(gaps):.0f} ms (median of {KILLS}; {min(gaps):.0f} to {max(gaps):.0f})"
    tell(KILLED, "kunci's leader, not started again", f"next grant after {spread}; {holders}")


def redlock_through(targets, kill):
    """Holds a Redlock while `kill` runs, and says who holds it then."""

    def redlock():
        return Redlock(key="payout", masters={connect(target) for target in targets}, auto_release_time=120)

    holder = redlock()
    assert holder.acquire(blocking=False)
    until("the lock on every server", lambda: all(connect(target).exists(holder.key) for target in targets))
    kill()
    for target in targets:
        until("a server that grants", lambda: grants(target))
    if redlock().acquire(blocking=False):
        return "two holders"
    assert holder.locked()
    return "the same holder"


def grants(target):
    try:
        return connect(target).set(f"other/{uuid.uuid4()}", "x", nx=True, px=10_000)
    except redis.RedisError:
        return False


@pytest.mark.parametrize(("killed", "expected"), [(1, "the same holder"), (2, "two holders")])
def test_redlock_is_granted_twice_when_a_majority_forgets(logs, tell, killed, expected):
    with ExitStack() as stack:
        servers = [stack.enter_context(Redis(logs)) for _ in range(3)]

        def kill():
            for server in servers[:killed]:
                server.kill()
                server.start()

        holders = redlock_through([server.target for server in servers], kill)
    tell("kill -9 under a Redlock of pottery", f"{killed} of 3 Redis without AOF, started again at once", holders)
    assert holders == expected


def test_kunci_keeps_a_redlock_when_all_its_nodes_die(new_cluster, tell):
    with new_cluster() as cluster:

        def kill():
            for node in cluster.nodes:
                node.kill()
            cluster.start()

        holders = redlock_through([cluster.follower().target], kill)
    tell("kill -9 under a Redlock of pottery", "3 of 3 nodes of kunci, started again at once", holders)
    assert holders == "the same holder"


@pytest.mark.parametrize(
    ("system", "options", "expected"),
    [
        ("Redis", [], ("written", "late")),
        ("kunci", [], ("written", "late")),
        ("kunci", ["fenced"], ("KUNCI_REJECTED", "successor")),
    ],
    ids=["Redis", "kunci", "kunci fenced"],
)
def test_only_a_token_stops_a_late_write(logs, kunci_target, tell, system, options, expected):
    resource = f"orders/{uuid.uuid4()}"
    with Redis(logs) as store, Redis(logs) as original:
        library = subprocess.check_output([os.environ["KUNCI_BIN"], "fence", "redis", "print"])
        connect(store.target).function_load(library)
        locks = kunci_target if system == "kunci" else original.target
        writer = [sys.executable, "writer.py", str(locks.port), str(store.port), resource]

        late = subprocess.Popen([*writer, "late", *options, "pauses"], stdout=subprocess.PIPE, text=True)
        assert os.WIFSTOPPED(os.waitpid(late.pid, os.WUNTRACED)[1])
        assert subprocess.check_output([*writer, "successor", *options], text=True) == "written\n"
        late.send_signal(signal.SIGCONT)
        found = late.communicate()[0].strip(), connect(store.target).get(resource).decode()
    what = "the successor's value is overwritten" if found[1] == "late" else f"refused with {found[0]}"
    tell("a paused holder writes late", f"{system}, {'with KUNCI.TOKEN' if options else 'without a token'}", what)
    assert found == expected
