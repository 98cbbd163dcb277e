"""python-etcd3's Lock, beyond what its own tests cover."""

import os
import time
import uuid

import etcd3
import grpc
import pytest

TWO_DAYS = 2 * 24 * 3600


def connect():
    return etcd3.client(os.environ["FOREIGN_HOST"], int(os.environ["FOREIGN_PORT"]), timeout=10)


@pytest.fixture
def name():
    return f"foreign-{uuid.uuid4()}"


def test_it_is_held_for_three_ttls_while_a_rival_keeps_trying(name):
    lock, rival = connect().lock(name, ttl=3), connect().lock(name, ttl=3)
    assert lock.acquire() is True
    for _ in range(18):
        time.sleep(0.5)
        assert [answer.TTL for answer in lock.refresh()] == [3]
        assert rival.acquire(timeout=0) is False
    assert lock.is_acquired()
    assert lock.release() is True
    assert rival.acquire(timeout=0) is True
    assert rival.release() is True


def test_a_lock_of_two_days_gets_its_whole_ttl_or_raises(name):
    client = connect()
    lock = client.lock(name, ttl=TWO_DAYS)
    try:
        acquired = lock.acquire(timeout=0)
    except (grpc.RpcError, etcd3.Etcd3Exception):
        assert client.get(lock.key) == (None, None)
        return
    try:
        assert acquired is True
        assert lock.lease.granted_ttl == TWO_DAYS
        assert lock.lease.remaining_ttl > TWO_DAYS - 60
    finally:
        lock.lease.revoke()
