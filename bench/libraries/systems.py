"""The servers that the libraries are measured on, and what an answer of each one promises."""

import os
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster, Node
from servers import BENCHMARK, Ensemble, Etcd, Redis, Server, ZooKeeper, output_of

ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / "target/libraries"
KUNCI_BIN = os.environ.setdefault("KUNCI_BIN", str(ROOT / "target/shipped/linux-x86_64/kunci"))
Etcd.PROGRAM = os.environ.get("ETCD_BIN", str(BUILT / "go/etcd"))
ZooKeeper.JAR = os.environ.get("ZOOKEEPER_CLASSPATH", ZooKeeper.JAR)
DRIVERS: dict[str, tuple[str | Path, ...]] = {
    "Python": (BUILT / "python/venv/bin/python", BUILT / "python/driver.py"),
    "TypeScript": ("node", BUILT / "typescript/driver.mjs"),
    "Go": (BUILT / "go/driver",),
    "Java": ("java", "-cp", f"{BUILT}/java/classes:{BUILT}/java/jars/*", "Driver"),
}


@dataclass(frozen=True)
class System:
    """One way to run a server."""

    name: str
    promise: str
    version_command: tuple[str, ...]
    kind: type[Server]
    options: tuple[str, ...] = ()
    size: int = 3

    def version(self) -> str:
        return str(re.findall(r"\d+\.\d+\.\d+", output_of(*self.version_command))[0])

    @contextmanager
    def running(self) -> Iterator[Ensemble[Server]]:
        # The system's temporary directory may be in memory, where a sync costs nothing.
        with tempfile.TemporaryDirectory(prefix="data-", dir=BUILT) as name:
            servers: Ensemble[Server]
            if self.kind is Node:
                servers = Cluster(Path(name), *self.options, profile=BENCHMARK)
            else:
                servers = Ensemble([self.kind(Path(name), *self.options, profile=BENCHMARK) for _ in range(self.size)])
            with servers:
                yield servers
                # Two nodes of three would have gone on, and given another figure.
                for node in servers.nodes:
                    node.check()

    def endpoints(self, servers: Ensemble[Server]) -> str:
        """kunci's libraries find the leader by themselves, so the others are spared the way through a follower too."""
        return servers.leader().address if self.kind in (Etcd, ZooKeeper) else servers.endpoints


QUORUM = "on the disks of two of three nodes"
SYNCING = ("--save", "", "--appendonly", "yes", "--appendfsync", "always")
REDIS_VERSION = ("redis-server", "--version")

KUNCI = System("kunci", QUORUM, (KUNCI_BIN, "--version"), Node, ("--log-level=warn",))
ETCD = System("etcd", QUORUM, (Etcd.PROGRAM, "--version"), Etcd, ("--log-level=error",))
ZOOKEEPER = System("ZooKeeper", QUORUM, ("java", "-cp", ZooKeeper.JAR, "org.apache.zookeeper.Version"), ZooKeeper, ("-Xmx512m",))
REDIS_THREE = System("Redis", QUORUM, REDIS_VERSION, Redis, SYNCING)
REDIS_SYNCING = System("Redis", "on one node's disk", REDIS_VERSION, Redis, SYNCING, size=1)
REDIS_DEFAULT = System("Redis", "in one node's memory", REDIS_VERSION, Redis, size=1)
