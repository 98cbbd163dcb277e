"""dramatiq's rate limiters and barrier, which count with WATCH and MULTI."""

import time
from contextlib import ExitStack

import pytest
from checks import LONG, URL, Client, Ends, Excludes, beside, most_inside
from dramatiq.rate_limits import Barrier, ConcurrentRateLimiter, WindowRateLimiter
from dramatiq.rate_limits.backends import RedisBackend


def client(limiter):
    held = ExitStack()
    return Client(lambda: held.enter_context(limiter.acquire(raise_on_failure=False)), held.close)


def concurrent(key, limit, seconds=LONG):
    return client(ConcurrentRateLimiter(RedisBackend(url=URL), key, limit=limit, ttl=seconds * 1000))


class TestMutex(Excludes, Ends):
    @pytest.fixture
    def make(self, key):
        return lambda seconds: concurrent(key, 1, seconds)


def test_as_many_run_as_the_limit_says(key):
    clients = [concurrent(key, 2) for _ in range(5)]
    assert [one.take() for one in clients[:3]] == [True, True, False]
    for one in clients[:2]:
        one.release()
    assert most_inside(clients) <= 2


def test_a_window_admits_its_limit(key):
    clients = [client(WindowRateLimiter(RedisBackend(url=URL), key, limit=2, window=LONG)) for _ in range(3)]
    assert [one.take() for one in clients] == [True, True, False]


def test_a_barrier_opens_for_all_when_the_last_arrives(key):
    barriers = [Barrier(RedisBackend(url=URL), key, ttl=LONG * 1000) for _ in range(3)]
    assert barriers[0].create(3)
    assert not barriers[1].create(3)
    waiting = [beside(lambda barrier=barrier: barrier.wait(timeout=4000)) for barrier in barriers[:2]]
    time.sleep(0.5)
    assert not any(one.done() for one in waiting)
    assert barriers[2].wait(timeout=4000)
    assert [one.result(5) for one in waiting] == [True, True]


def test_a_wait_at_a_barrier_times_out(key):
    barrier = Barrier(RedisBackend(url=URL), key, ttl=LONG * 1000)
    assert barrier.create(2)
    assert not barrier.wait(timeout=1000)
