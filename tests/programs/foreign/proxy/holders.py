"""Clients of each protocol that know only the proxy's address. Each waits for a lock, and holds it for a `with` block.

Their leases and timeouts are longer than a test waits, so only the proxy can get them away from a silent node.
"""

import json
import subprocess
import threading
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any
from urllib.request import Request

from haproxy import HAProxy
from importing import kazoo
from redis import Redis
from servers import HOST, direct, until
from test_secured_cluster import token

TTL = 120


@contextmanager
def with_http(proxy: HAProxy, name: str) -> Iterator[None]:
    def post(action: str, body: dict[str, object]) -> Any:
        headers = {"Content-Type": "application/json", "Authorization": f"Bearer {token('admin.token')}"}
        with direct.open(Request(f"http://{proxy.http.address}/locks/{name}/{action}", json.dumps(body).encode(), headers)) as answer:
            return json.load(answer)

    unique = uuid.uuid4().hex
    acquire = {"clientId": unique, "requestId": unique, "leaseDurationMs": TTL * 1000, "waitTimeoutMs": TTL * 1000}
    lease = until("a grant over HTTP", lambda: post("acquire", acquire).get("leaseId"), TTL)
    yield
    post("release", {"leaseId": lease})


@contextmanager
def with_redis_py(proxy: HAProxy, name: str) -> Iterator[None]:
    with Redis(HOST, proxy.port, password=token("worker"), socket_timeout=None) as client, client.lock(f"/redis/{name}", timeout=TTL):
        yield


@contextmanager
def with_etcdctl(proxy: HAProxy, name: str) -> Iterator[None]:
    argv = ["etcdctl", "--endpoints", proxy.target.address, "--user", f"worker:{token('worker')}", "--dial-timeout", "30s"]
    argv += ["--keepalive-time", f"{TTL}s", "lock", "--ttl", str(TTL), f"/etcd/{name}"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as process:
        assert process.stdout and process.stdout.readline(), "etcdctl ended without the lock"
        yield
        process.terminate()
        assert process.wait() == 0


@contextmanager
def with_kazoo(proxy: HAProxy, name: str) -> Iterator[None]:
    with ExitStack() as stack:
        login = [("digest", f"worker:{token('worker')}")]
        client = kazoo(stack, proxy.target, timeout=TTL, auth_data=login, command_retry={"max_tries": -1})
        session = client.client_id
        with client.Lock(f"/znodes/{name}"):
            yield
        assert client.client_id == session


CLIENTS: dict[str, Callable[[HAProxy, str], AbstractContextManager[None]]] = {
    "http": with_http,
    "redis-py": with_redis_py,
    "etcdctl": with_etcdctl,
    "kazoo": with_kazoo,
}


class Holder:
    """Takes a lock in a thread, and keeps it until `release`."""

    def __init__(self, client: str, proxy: HAProxy, name: str) -> None:
        self.granted: Future[None] = Future()
        self.released: Future[None] = Future()
        self.may_release = threading.Event()
        threading.Thread(target=self.hold, args=[CLIENTS[client](proxy, name)], daemon=True).start()

    def hold(self, lock: AbstractContextManager[None]) -> None:
        try:
            with lock:
                self.granted.set_result(None)
                self.may_release.wait()
            self.released.set_result(None)
        except Exception as error:
            (self.released if self.granted.done() else self.granted).set_exception(error)

    def wait_for_grant(self) -> None:
        self.granted.result(20)

    def release(self) -> None:
        self.wait_for_grant()
        self.may_release.set()
        self.released.result(20)
