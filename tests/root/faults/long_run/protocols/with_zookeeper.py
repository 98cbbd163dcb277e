"""Locks and counts with kazoo. A lock is kazoo's recipe, and a counter is a znode's version."""

import logging

from connection import ACCESS_TOKEN, CA_FILE, TIMEOUT, TTL, Grant, Server
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, LockTimeout
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.retry import ForceRetryError

ERRORS = (KazooException, KazooTimeoutError, ForceRetryError)
logging.getLogger("kazoo").setLevel(logging.CRITICAL)


class Client:
    def __init__(self, server: Server) -> None:
        access = [("digest", f"worker:{ACCESS_TOKEN}")]
        secured = {"use_ssl": True, "ca": CA_FILE, "auth_data": access} if server.is_kunci else {}
        self.zookeeper = KazooClient(f"{server.host}:{server.port}", timeout=2 * TTL, connection_retry={"max_tries": 2}, **secured)
        self.zookeeper.start(TIMEOUT)

    def acquire(self, name: str) -> Grant | None:
        lock = self.zookeeper.Lock(f"/{name}")
        try:
            if not lock.acquire(timeout=1):
                return None
        except LockTimeout:
            return None
        path = f"{lock.path}/{lock.node}"
        znode = self.zookeeper.exists_async(path).get(timeout=TIMEOUT)
        return Grant(name, znode.czxid, path) if znode else None

    def renew(self, grant: Grant) -> bool:
        # Each request extends its session.
        znode, session = self.zookeeper.exists_async(grant.proof).get(timeout=TIMEOUT), self.zookeeper.client_id
        return bool(znode and session and znode.ephemeralOwner == session[0])

    def release(self, grant: Grant) -> None:
        self.zookeeper.delete_async(grant.proof).get(timeout=TIMEOUT)

    def read(self, name: str) -> int:
        znode = self.zookeeper.exists_async(f"/{name}").get(timeout=TIMEOUT)
        return int(znode.version) if znode else 0

    def add(self, name: str) -> int:
        self.zookeeper.ensure_path_async(f"/{name}").get(timeout=TIMEOUT)
        return int(self.zookeeper.set_async(f"/{name}", b"").get(timeout=TIMEOUT).version)

    def close(self) -> None:
        self.zookeeper.stop()
        self.zookeeper.close()
