"""tooz's lock on its etcd3gw driver, renewed by its heartbeat."""

import os
import time
import uuid

import pytest
from tooz import coordination

URL = f"etcd3+http://{os.environ['FOREIGN_HOST']}:{os.environ['FOREIGN_PORT']}?timeout=3&lock_timeout=3&membership_timeout=3"


@pytest.fixture
def coordinators():
    both = [coordination.get_coordinator(URL, uuid.uuid4().hex.encode()) for _ in range(2)]
    for coordinator in both:
        coordinator.start(start_heart=True)
    yield both
    for coordinator in both:
        coordinator.stop()


def test_it_is_held_for_three_ttls_while_a_rival_keeps_trying(coordinators):
    name = f"foreign-{uuid.uuid4()}".encode()
    lock, rival = (coordinator.get_lock(name) for coordinator in coordinators)
    assert lock.acquire(blocking=False)
    for _ in range(18):
        time.sleep(0.5)
        assert not rival.acquire(blocking=False)
    assert lock.release()
    assert rival.acquire(blocking=False)
    assert rival.release()
