"""Locks and counts with redis-py."""

import os
import uuid

import redis
from connection import ACCESS_TOKEN, TIMEOUT, TTL, Grant, Server
from redis.exceptions import LockNotOwnedError
from redis.lock import Lock

ERRORS = (redis.RedisError,)


class Client:
    def __init__(self, server: Server) -> None:
        self.has_tokens = server.is_kunci
        # A client with a pool of its own repeats no command.
        pool = redis.ConnectionPool(
            redis.SSLConnection if server.is_kunci else redis.Connection,
            host=server.host,
            port=server.port,
            password=ACCESS_TOKEN if server.is_kunci else None,
            socket_timeout=TIMEOUT,
            socket_connect_timeout=TIMEOUT,
        )
        self.redis = redis.Redis.from_pool(pool)

    def acquire(self, name: str) -> Grant | None:
        value = uuid.uuid4().hex
        if not self.redis.lock(name, timeout=TTL).acquire(blocking=False, token=value):
            return None
        token = self.redis.execute_command("KUNCI.TOKEN", name, value) if self.has_tokens else 0
        return None if token is None else Grant(name, int(token), value)

    def renew(self, grant: Grant) -> bool:
        try:
            return self.lock_of(grant).reacquire()
        except LockNotOwnedError:
            return False

    def release(self, grant: Grant) -> None:
        self.lock_of(grant).release()

    def read(self, name: str) -> int:
        return int(self.redis.get(name) or 0)

    def add(self, name: str) -> int:
        return self.redis.incr(name)

    def fill(self, prefix: str) -> None:
        """Writes a quarter of a megabyte."""
        pipeline = self.redis.pipeline(transaction=False)
        for number in range(16):
            pipeline.set(f"{prefix}{number}", os.urandom(16_000), ex=TTL)
        pipeline.execute()

    def close(self) -> None:
        self.redis.close()

    def lock_of(self, grant: Grant) -> Lock:
        """The lock may have been taken through another connection."""
        lock = Lock(self.redis, grant.name, timeout=TTL)
        lock.local.token = grant.proof
        return lock
