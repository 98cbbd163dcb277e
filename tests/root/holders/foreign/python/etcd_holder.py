"""Holds a lock with python-etcd3."""

import etcd3
from etcd3.exceptions import ConnectionFailedError, ConnectionTimeoutError
from holding import HOST, KEY, PORT, TTL, hold, keep

PASSING = (ConnectionFailedError, ConnectionTimeoutError)
client = etcd3.client(HOST, int(PORT))
lock = client.lock(KEY, TTL) if TTL else client.lock(KEY)
# Without the library's prefix, so that the name is that of the other holders.
lock.key = KEY


def refresh() -> None:
    if lock.refresh()[0].TTL <= 0:
        raise LookupError("the lease has ended")


def acquire() -> bool:
    if is_acquired := lock.acquire():
        keep(refresh, lock.ttl, PASSING)
    return is_acquired


hold(acquire, lock.release, PASSING)
