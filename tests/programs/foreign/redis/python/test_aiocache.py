"""aiocache's locks. Its RedLock only delays a rival of the same process, and then lets it in."""

import asyncio

import pytest
from aiocache import RedisCache
from aiocache.lock import OptimisticLock, OptimisticLockError, RedLock
from checks import HOST, LONG, PORT, SHORT, until


@pytest.fixture
def caches(run):
    caches = [RedisCache(endpoint=HOST, port=PORT) for _ in range(2)]
    yield caches
    for cache in caches:
        run(cache.close())


def test_a_rival_waits_for_the_release(run, caches, key):
    async def rival():
        async with RedLock(caches[1], key, LONG):
            return await caches[1].get(key)

    async def both():
        async with RedLock(caches[0], key, LONG):
            waiting = asyncio.create_task(rival())
            await asyncio.sleep(0.5)
            assert not waiting.done()
            await caches[0].set(key, "computed", ttl=LONG)
        assert await asyncio.wait_for(waiting, 5) == "computed"
        assert not await caches[1].exists(f"{key}-lock")

    run(both())


def test_a_lease_ends(run, caches, key):
    run(RedLock(caches[0], key, SHORT).__aenter__())
    assert run(caches[1].exists(f"{key}-lock"))
    until("the end of the lease", lambda: not run(caches[1].exists(f"{key}-lock")), SHORT + 5)


def test_an_optimistic_lock_notices_a_rival(run, caches, key):
    async def both():
        await caches[0].set(key, "first", ttl=LONG)
        async with OptimisticLock(caches[0], key) as lock:
            await lock.cas("second", ttl=LONG)
        assert await caches[1].get(key) == "second"
        async with OptimisticLock(caches[0], key) as lock:
            await caches[1].set(key, "the rival's", ttl=LONG)
            with pytest.raises(OptimisticLockError):
                await lock.cas("third", ttl=LONG)
        assert await caches[0].get(key) == "the rival's"

    run(both())
