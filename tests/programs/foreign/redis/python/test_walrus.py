"""walrus' Lock, whose waiters block on a list."""

import pytest
from checks import HOST, PORT, Client, Ends, Excludes
from walrus import Database


class TestLock(Excludes, Ends):
    @pytest.fixture
    def make(self, key):
        def make(seconds):
            # A waiter blocks for the lock's lifetime, which is longer than the default time-out of a socket.
            lock = Database(HOST, PORT, socket_timeout=None).lock(key, ttl=seconds * 1000)
            return Client(lambda: lock.acquire(block=False), lock.release, lock.acquire)

        return make
