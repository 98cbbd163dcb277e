"""What Redisson can lock, it can release."""

import pytest
from conftest import Actor, formed, require_access
from servers import TEST

KINDS = ["plain", "fair", "fenced", "read", "write"]


@pytest.mark.parametrize("obstacle", [["close", "--all", "--reason=repair"], ["policy", "leasesMax=1", "stateBytesMax=1"]])
def test_the_longest_names_are_released_where_nothing_can_be_acquired(stack, obstacle):
    cluster = formed(stack, TEST)
    actor, locks = Actor(cluster, "redisson"), [f"{kind:x<1024} {kind}" for kind in KINDS]
    assert "at most 1024" in actor.ask(f"0 try {'x' * 1025}")
    assert [actor.ask(f"0 try {lock}") for lock in locks] == ["true"] * len(locks)
    cluster.nodes[0].command(*obstacle)
    assert actor.ask(f"0 renew {locks[KINDS.index('read')]}") == "true"
    assert [actor.ask(f"0 release {lock}") for lock in locks] == ["true"] * len(locks)


def test_the_right_for_one_name_is_enough_to_hand_it_on(stack, tmp_path):
    cluster, name = formed(stack, TEST), "x" * 256
    actor = Actor(cluster, "redisson", require_access(cluster, tmp_path, f"lock resource {name}"))
    for order in ("0 try", "1 wait", "0 release", "1 woken", "1 release"):
        assert actor.ask(f"{order} {name}") == "true", order
    assert "NOPERM" in actor.ask("0 try other")


def test_waiters_get_their_locks_when_a_closure_is_opened_early(stack):
    cluster = formed(stack, TEST)
    actor = Actor(cluster, "redisson")
    cluster.nodes[0].command("close", "jobs/", "--prefix", "--for=1h", "--reason=repair")
    assert [actor.ask(f"0 wait jobs/{kind} {kind}") for kind in KINDS] == ["true"] * len(KINDS)
    cluster.nodes[0].command("open", "jobs/", "--prefix")
    assert [actor.ask(f"0 woken jobs/{kind}") for kind in KINDS] == ["true"] * len(KINDS)


@pytest.mark.parametrize("order", ["queue job fair", "share job read"])
def test_1024_threads_use_one_lock(stack, order):
    assert Actor(formed(stack, TEST), "redisson").ask(f"0 {order}") == "true"
