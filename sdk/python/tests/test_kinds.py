"""Tests modes, several resources and transfers, beyond the conformance scenario."""

from concurrent.futures import Future

import pytest

from kunci_client import Invalid, LockLost, Loss, Refused
from kunci_client.testing import TestServer
from support import HOUR, LONG, holder, on_thread


def test_each_holder_of_permits_is_counted_and_lost_alone(kunci: TestServer) -> None:
    client = kunci.client()
    with client.lock("r", permits=(2, 9)) as first:
        second = client.acquire("r", permits=(3, 9))
        status = client.status("r")
        assert (status.mode, status.holder_count, status.permits) == ("permits", 2, (5, 9))
        kunci.lose(second)
        assert first.held
        assert client.status("r").permits == (2, 9)


def test_a_lock_is_lost_before_its_transfer_arrives_and_its_block_ends_well(
    kunci: TestServer,
) -> None:
    client = kunci.client()
    pushed: Future[Loss] = Future()
    with client.lock_all(["b", "a"], ttl=HOUR) as lock:
        lock.on_lost(pushed.set_result)
        kunci.silence_links()
        transferring = on_thread(lambda: lock.transfer("next"))
        assert pushed.result(LONG) is Loss.TRANSFERRED
        kunci.restore_links()
    transferred = transferring.result(LONG)
    assert transferred.lease_id not in repr(transferred)
    for call in (lock.check, lock.release, lambda: lock.transfer("another")):
        with pytest.raises(LockLost, match="transferred"):
            call()
    with client.adopt(transferred) as adopted:
        assert (adopted.resources, holder(kunci, "b")) == (("a", "b"), "next")
        assert adopted.token > lock.token
        assert adopted.remaining > HOUR / 2


def test_a_malformed_transfer_leaves_the_lock_held(kunci: TestServer) -> None:
    with kunci.client().lock("r") as lock:
        with pytest.raises(Invalid, match="too short"):
            lock.transfer("next", ttl=0.001)
        assert lock.held


def test_an_adopter_without_the_right_is_told_so(kunci: TestServer) -> None:
    client = kunci.client()
    transferred = client.acquire("r").transfer("next")
    kunci.refuse_answers("renew", "forbidden", count=100)
    with pytest.raises(Refused, match="forbidden"):
        client.adopt(transferred)
