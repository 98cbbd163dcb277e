"""What a Curator client hears and keeps when its node is cut off or killed."""

import time

import pytest
from cluster import RelayedCluster
from servers import SILENCE, until

pytestmark = pytest.mark.parametrize("role", ["follower", "leader"])


@pytest.fixture
def cluster(logs, stack):
    return stack.enter_context(RelayedCluster(logs, profile=SILENCE))


def test_a_holder_that_is_cut_off_is_suspended_before_the_next_grant(cluster, curator, kazoo, path, role):
    # The time that a new leader adds to sessions would hide a late SUSPENDED.
    cluster.nodes[0].command("policy", "failoverGraceMs=0")
    node, others = cluster.split(role)
    holder, waiter, observer = curator(node.address, "timeout=4000"), curator(others), kazoo(others)
    token = int(holder.ask(f"acquire {path}"))
    waiter.tell(f"acquire {path}")
    until("the waiter queues", lambda: len(observer.get_children(path)) == 2)
    # Pings alone keep the session for longer than its timeout.
    time.sleep(5)

    cut = time.monotonic()
    node.is_cut = True
    assert int(waiter.answer()) > token
    suspended, granted = holder.hears("SUSPENDED") - cut, waiter.hears("granted") - cut
    print(f"{role}: suspended after {suspended:.2f} s, granted after {granted:.2f} s")
    assert 0 < suspended < granted


def test_a_session_moves_with_its_lock_and_watches(cluster, curator, kazoo, path, role):
    node, others = cluster.split(role)
    holder, waiter = (curator(f"{node.address},{others}", "timeout=10000") for _ in range(2))
    observer = kazoo(others, command_retry={"max_tries": 50, "backoff": 1})
    token = int(holder.ask(f"acquire {path}"))
    waiter.tell(f"acquire {path}")
    until("the waiter queues", lambda: len(observer.get_children(path)) == 2)
    for parent in ("/during", "/after"):
        observer.create(f"{parent}/old", makepath=True)
        for order in (f"watch {parent}", f"watch {parent}/old", f"watch {parent}/new", f"watch-children {parent}"):
            assert holder.ask(order) == "OK"

    assert holder.ask("watch-always /always") == "OK"

    def change(parent):
        observer.retry(observer.set, parent, b"changed")
        observer.delete(f"{parent}/old")
        observer.create(f"{parent}/new")
        return [f"NodeDataChanged {parent}", f"NodeDeleted {parent}/old", f"NodeCreated {parent}/new", f"NodeChildrenChanged {parent}"]

    # Paused, so that the first changes happen while it has no connection.
    holder.pause()
    node.kill()
    missed = change("/during")
    holder.resume()
    for event in ["RECONNECTED", *missed]:
        holder.hears(event)
    waiter.hears("RECONNECTED")
    assert int(holder.ask("token")) == token
    assert not [event for event in holder.events if "/after" in event]
    for event in change("/after"):
        holder.hears(event)

    observer.delete(observer.create("/always"))
    holder.hears("NodeCreated /always")
    holder.hears("NodeDeleted /always")

    assert "granted" not in waiter.events
    assert holder.ask("release") == "OK"
    assert int(waiter.answer()) > token
    assert "LOST" not in holder.events | waiter.events
