"""Holds a lock with kazoo, whose manual says to stop work when the connection is suspended."""

from holding import ENDPOINTS, KEY, PASSWORD, TTL, hold, lose
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, SessionExpiredError
from kazoo.handlers.threading import KazooTimeoutError

timeout = {"timeout": TTL} if TTL else {}
client = KazooClient(ENDPOINTS, auth_data=PASSWORD and [("digest", f"worker:{PASSWORD}")], **timeout)
lock = client.Lock(f"/{KEY}")


def acquire() -> bool:
    client.start()
    if is_acquired := lock.acquire():
        client.add_listener(lose)
    return is_acquired


hold(acquire, lock.release, (ConnectionLoss, SessionExpiredError, KazooTimeoutError))
