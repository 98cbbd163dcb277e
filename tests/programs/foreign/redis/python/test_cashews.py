"""cashews' `cache.lock`, on redis-py's asyncio client."""

from contextlib import AsyncExitStack

import pytest
from cashews import Cache, LockedError
from checks import URL, Client, Ends, Excludes


class TestLock(Excludes, Ends):
    @pytest.fixture
    def make(self, run, key):
        caches = []

        def make(seconds):
            cache, held = Cache(), AsyncExitStack()
            # By default it hides the server's errors and goes on without the lock.
            cache.setup(URL, suppress=False)
            caches.append(cache)

            def take(wait=False):
                try:
                    run(held.enter_async_context(cache.lock(key, seconds, wait=wait, check_interval=0.05)))
                except LockedError:
                    return False
                return True

            return Client(take, lambda: run(held.aclose()), lambda: take(wait=True))

        yield make
        for cache in caches:
            run(cache.close())
