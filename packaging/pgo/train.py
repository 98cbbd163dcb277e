"""Puts typical loads on three nodes of an instrumented kunci, which record what code they run.

Usage: train.py KUNCI. `cargo xtask pgo` runs it.

The compiler favours the code that ran most often. So the heavy loads have a fixed rate, which keeps
them from outweighing a lone caller and the other protocols.
"""

import os
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kazoo.client import KazooClient
from redis import Redis

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/bed/python"))

from cluster import Cluster, kunci
from servers import BENCHMARK, Failed, output_of

NATIVE_LOADS = (
    "acquire-release --clients 1 --duration 12s",
    "acquire-release --clients 64 --rate 2000 --duration 3s",
    "acquire-release --clients 512 --rate 10000 --duration 5s",
    "mix --held 2000 --rate 3000 --duration 3s",
    "hand-off --clients 100 --duration 3s",
    "reads --rate 1000 --duration 2s",
)
HTTP_LOAD = "acquire-release --clients 6 --duration 3s"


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
        output_of("etcdctl", "--endpoints", address, "lock", f"etcd/{name}", "true")


def at_every_node(load: Callable[[str, str], None], addresses: list[str]) -> None:
    """Runs two clients at each node: one with a lock of its own, and one that shares a lock."""
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(load, addresses * 2, ["a", "b", "c", "shared", "shared", "shared"]))


def main() -> None:
    """Forms the cluster, and runs the loads one after another."""
    options = ["--log-level", "error", "--protocols", "http,native,redis,etcd,zookeeper"]
    cluster = Cluster(Path.cwd(), *options, profile=BENCHMARK)
    cluster.nodes[2].options.append("--zookeeper-local-reads")
    clients = [node.address for node in cluster.nodes]
    native, http = cluster.endpoints, ",".join(f"http://{address}" for address in clients)
    with cluster:
        # With the default window, no ended request would be forgotten during the loads.
        kunci("policy", "retryWindowMs=10s", "--endpoints", native)
        for load, endpoints in [*((load, native) for load in NATIVE_LOADS), (HTTP_LOAD, http)]:
            kunci("bench", *load.split(), "--warm-up", "0s", "--endpoints", endpoints)
        for locks in (redis_locks, zookeeper_locks, etcd_locks):
            at_every_node(locks, clients)
        # A node writes its counts only when it stops in order.
        for node in reversed(cluster.nodes):
            if code := node.stop():
                raise Failed(f"a node ended with {code}: see {node.log}")


if __name__ == "__main__":
    os.environ["KUNCI_BIN"] = sys.argv[1]
    main()
