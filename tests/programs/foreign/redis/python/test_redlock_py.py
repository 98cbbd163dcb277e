"""redlock-py with one address and with three. It can't extend a lock."""

import pytest
from checks import MAJORITY_URLS, URL, Client, Ends, Excludes
from redlock import Redlock


def client(urls, key, seconds):
    manager, held = Redlock(urls, retry_count=1, retry_delay=0.01), []

    def take():
        held[:] = [manager.lock(key, seconds * 1000)]
        return bool(held[0])

    return Client(take, lambda: manager.unlock(held.pop()))


class TestOneAddress(Excludes, Ends):
    @pytest.fixture
    def make(self, key):
        return lambda seconds: client([URL], key, seconds)


class TestThreeAddresses(Excludes, Ends):
    @pytest.fixture
    def make(self, majority_key):
        return lambda seconds: client(MAJORITY_URLS, majority_key, seconds)
