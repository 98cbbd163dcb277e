"""aioredlock with one address and with three. It renews by itself a lock that was given no timeout."""

import pytest
from aioredlock import Aioredlock, LockError
from checks import LONG, MAJORITY_URLS, URL, Client, Excludes, Renews


@pytest.fixture
def manager(run):
    managers = []

    def manager(urls, seconds):
        managers.append(Aioredlock(urls, retry_count=1, internal_lock_timeout=seconds))
        return managers[-1]

    yield manager
    for made in managers:
        run(made.destroy())


class Checks(Excludes, Renews):
    @pytest.fixture
    def make(self, run, manager, name):
        def make(seconds):
            own, held = manager(self.urls, seconds), []

            def take():
                try:
                    held.append(run(own.lock(name)))
                except LockError:
                    return False
                return True

            return Client(take, lambda: run(held.pop().release()))

        return make

    def test_found_again_by_its_identifier_and_extended(self, run, manager, name):
        first, second = manager(self.urls, LONG), manager(self.urls, LONG)
        lock = run(first.lock(name, lock_timeout=5))
        assert run(second.is_locked(name))
        with pytest.raises(LockError):
            run(second.get_lock(name, "another"))
        run(first.extend(lock, LONG))
        found = run(second.get_lock(name, lock.id))
        assert LONG - 5 < found.lock_timeout <= LONG
        run(found.release())
        assert not run(first.is_locked(name))


class TestOneAddress(Checks):
    urls = [URL]

    @pytest.fixture
    def name(self, key):
        return key


class TestThreeAddresses(Checks):
    urls = MAJORITY_URLS

    @pytest.fixture
    def name(self, majority_key):
        return majority_key
