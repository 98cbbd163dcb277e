"""`cache.lock` of django-redis, and the lock that applications make of `cache.add`."""

import pytest
from checks import URL, Client, Ends, Excludes, Renews
from django.conf import settings
from django.core.cache import caches

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL}})


def own_cache():
    cache = caches.create_connection("default")
    # The caches of one process would share a pool of connections.
    cache.client.connection_factory._pools = {}
    return cache


class TestLock(Excludes, Ends, Renews):
    @pytest.fixture
    def make(self, key):
        def make(seconds):
            lock = own_cache().lock(key, timeout=seconds, thread_local=False)
            return Client(lambda: lock.acquire(blocking=False), lock.release, lock.acquire, lock.reacquire)

        return make


class TestAdd(Excludes, Renews):
    @pytest.fixture
    def make(self, key):
        def make(seconds):
            cache = own_cache()
            return Client(lambda: cache.add(key, "held", seconds), lambda: cache.delete(key), extend=lambda: cache.touch(key, seconds))

        return make
