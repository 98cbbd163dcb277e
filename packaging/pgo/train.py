"""Puts typical loads on three nodes of an instrumented kunci, which record what code they run.

Usage: train.py KUNCI. `cargo xtask pgo` runs it.

The compiler favours the code that ran most often. So the heavy loads have a fixed rate, which keeps
them from outweighing a lone caller and the other protocols.
"""

import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from kazoo.client import KazooClient
from redis import Redis

NATIVE_LOADS = (
    "acquire-release --clients 1 --duration 12s",
    "acquire-release --clients 64 --rate 2000 --duration 3s",
    "acquire-release --clients 512 --rate 10000 --duration 5s",
    "mix --held 2000 --rate 3000 --duration 3s",
    "hand-off --clients 100 --duration 3s",
    "reads --rate 1000 --duration 2s",
)
HTTP_LOAD = "acquire-release --clients 6 --duration 3s"
# How long a command, or the stop of a node, may take.
SECONDS_MAX = 120


def run(*words: str) -> None:
    """Runs a command, which has to succeed."""
    subprocess.run(words, check=True, stdout=subprocess.DEVNULL, timeout=SECONDS_MAX)


def free_addresses(count: int) -> list[str]:
    """Returns different addresses on which nothing listens."""
    with ExitStack() as stack:
        taken = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{one.getsockname()[1]}" for one in taken]


@contextmanager
def node(kunci: str, listen: str, peer: str, *flags: str) -> Iterator[None]:
    """Runs a node, and stops it in order, because it writes its counts only then."""
    with tempfile.TemporaryDirectory(dir=Path.cwd()) as data:
        command = [kunci, "server", "--wait-for-cluster", "--log-level", "error", "--data", data]
        command += ["--protocols", "http,native,redis,etcd,zookeeper", *flags]
        process = subprocess.Popen([*command, "--listen", listen, "--peer", peer])
        try:
            yield
            process.terminate()
            if process.wait(SECONDS_MAX) != 0:
                raise subprocess.CalledProcessError(process.returncode, command)
        finally:
            process.kill()
            process.wait()


def redis_locks(address: str, name: str) -> None:
    """Takes a lock again and again with redis-py."""
    with Redis.from_url(f"redis://{address}") as client:
        for _ in range(300):
            with client.lock(f"redis/{name}", timeout=30, sleep=0.005):
                pass


def zookeeper_locks(address: str, name: str) -> None:
    """Takes a lock again and again with kazoo."""
    client = KazooClient(address)
    client.start()
    for _ in range(200):
        with client.Lock(f"/kazoo/{name}"):
            pass
    client.stop()


def etcd_locks(address: str, name: str) -> None:
    """Takes a lock again and again with etcdctl."""
    for _ in range(30):
        run("etcdctl", "--endpoints", address, "lock", f"etcd/{name}", "true")


def at_every_node(load: Callable[[str, str], None], addresses: list[str]) -> None:
    """Runs two clients at each node: one with a lock of its own, and one that shares a lock."""
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(load, addresses * 2, ["a", "b", "c", "shared", "shared", "shared"]))


def main(kunci: str) -> None:
    """Forms the cluster, and runs the loads one after another."""
    addresses = free_addresses(6)
    clients, peers = addresses[:3], addresses[3:]
    native, http = ",".join(clients), ",".join(f"http://{address}" for address in clients)
    with (
        node(kunci, clients[0], peers[0]),
        node(kunci, clients[1], peers[1]),
        node(kunci, clients[2], peers[2], "--zookeeper-local-reads"),
    ):
        run(kunci, "cluster", "form", "--open", "--endpoints", native)
        # With the default window, no ended request would be forgotten during the loads.
        run(kunci, "policy", "retryWindowMs=10s", "--endpoints", native)
        for load, endpoints in [*((load, native) for load in NATIVE_LOADS), (HTTP_LOAD, http)]:
            run(kunci, "bench", *load.split(), "--warm-up", "0s", "--endpoints", endpoints)
        for locks in (redis_locks, zookeeper_locks, etcd_locks):
            at_every_node(locks, clients)


if __name__ == "__main__":
    main(sys.argv[1])
