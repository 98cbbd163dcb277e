"""Holds a lock with redis-py."""

import redis
from holding import HOST, KEY, PASSWORD, PORT, TTL, hold, keep

PASSING = (redis.ConnectionError, redis.TimeoutError)
lock = redis.Redis(HOST, int(PORT), password=PASSWORD).lock(KEY, timeout=TTL, thread_local=False)


def acquire() -> bool:
    lock.acquire()
    keep(lock.reacquire, TTL, PASSING)
    return True


hold(acquire, lock.release, PASSING)
