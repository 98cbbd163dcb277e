"""redis-py's Lock under contention and renewal, which its own tests leave out."""

import pytest
from checks import URL, Client, Excludes, Renews
from redis import Redis


class TestLock(Excludes, Renews):
    @pytest.fixture
    def make(self, key):
        def make(seconds):
            lock = Redis.from_url(URL).lock(key, timeout=seconds, thread_local=False)
            return Client(lambda: lock.acquire(blocking=False), lock.release, lock.acquire, lock.reacquire)

        return make
