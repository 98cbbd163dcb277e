"""python-redis-lock with `auto_renewal`, against a rival."""

import pytest
from checks import URL, Client, Excludes, Renews
from redis import Redis
from redis_lock import Lock


class TestAutoRenewal(Excludes, Renews):
    @pytest.fixture
    def make(self, key):
        def make(seconds):
            lock = Lock(Redis.from_url(URL), key, expire=seconds, auto_renewal=True)
            return Client(lambda: lock.acquire(blocking=False), lock.release, lock.acquire)

        return make
