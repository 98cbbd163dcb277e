"""dogpile.cache's `distributed_lock`, which lets one process compute a missing value."""

import time

import pytest
from checks import LONG, URL, Client, Ends, Excludes, beside
from dogpile.cache import make_region


def region(seconds):
    arguments = {"url": URL, "distributed_lock": True, "thread_local_lock": False, "lock_timeout": seconds, "redis_expiration_time": LONG}
    return make_region().configure("dogpile.cache.redis", arguments=arguments)


class TestMutex(Excludes, Ends):
    @pytest.fixture
    def make(self, key):
        def make(seconds):
            mutex = region(seconds).backend.get_mutex(key)
            return Client(lambda: mutex.acquire(wait=False), mutex.release, mutex.acquire)

        return make


def test_a_missing_value_is_computed_once(key):
    computed = []

    def compute():
        computed.append(1)
        time.sleep(0.5)
        return "value"

    askers = [beside(lambda: region(LONG).get_or_create(key, compute)) for _ in range(4)]
    assert [asker.result(20) for asker in askers] == ["value"] * 4
    assert len(computed) == 1
