"""Starts and ends the servers that the clients are run against: kunci, Redis, etcd and ZooKeeper. Knows no client."""

from __future__ import annotations

import itertools
import json
import os
import signal
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from room import QUICK_JAVA, Failed
from suite import Target

HOST = "127.0.0.1"
# The ports of three nodes of `kunci dev-cluster`.
BLOCK = 30
# Below the ports that the kernel gives to connections; the process id keeps two runs apart.
blocks = itertools.count(os.getpid() * 17)
direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_block() -> int:
    """The first of `BLOCK` ports that are free now."""
    while True:
        base = 20_000 + next(blocks) % 400 * BLOCK
        try:
            for port in range(base, base + BLOCK):
                socket.create_server((HOST, port)).close()
            return base
        except OSError:
            continue


def until(what: str, found: Callable, seconds: float = 60, pause: float = 0.05):
    """What `found` gives once that is true; a server that isn't reached counts as not yet."""
    end, last = time.monotonic() + seconds, ""
    while time.monotonic() < end:
        try:
            if value := found():
                return value
        except OSError as error:
            last = f": {error}"
        time.sleep(pause)
    raise Failed(f"{what}: not within {seconds} s{last}")


def http(port: int, path: str, body: dict | None = None, seconds: float = 30, method: str | None = None) -> dict:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{HOST}:{port}{path}", data, {"content-type": "application/json"}, method=method)
    with direct.open(request, timeout=seconds) as answer:
        return json.load(answer)


class Server:
    """One process with a data directory; leaving `with` ends the one and removes the other. Its log stays in `logs`."""

    # Where clients connect to.
    target: Target

    def __init__(self, logs: Path) -> None:
        self.port, self.logs = free_block(), logs
        self.target = Target(HOST, self.port)
        self.process: subprocess.Popen | None = None
        self.data = tempfile.TemporaryDirectory(dir=logs, ignore_cleanup_errors=True)
        self.log = logs / f"{type(self).__name__.lower()}-{self.port}.log"

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_) -> None:
        self.kill()
        self.data.cleanup()

    def start(self) -> None:
        raise NotImplementedError

    def spawn(self, argv: list[str]) -> None:
        # TERM, so that a cluster takes its nodes along when this program is killed.
        argv = ["setpriv", "--pdeathsig", "TERM", *argv]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_for(self, is_ready: Callable) -> None:
        def is_over() -> bool:
            if self.process.poll() is not None:
                raise Failed(f"a server ended at its start, see {self.log}:\n{self.log.read_text()[-500:]}")
            return is_ready()

        until(f"the start of a server, see {self.log}", is_over, pause=0.005)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


class Redis(Server):
    """One Redis, which keeps nothing on its disk unless the options say so."""

    def __init__(self, logs: Path, *options: str) -> None:
        super().__init__(logs)
        self.options = options

    def start(self) -> None:
        place = ["--bind", HOST, "--port", str(self.port), "--dir", self.data.name]
        self.spawn(["redis-server", *place, "--save", "", *self.options])
        self.wait_for(self.answers)

    def answers(self) -> bool:
        with socket.create_connection((HOST, self.port), timeout=5) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(64).startswith(b"+PONG")


class ThreeRedises(Redis):
    """One Redis for all clients, and two more for those that ask a majority."""

    def __init__(self, logs: Path, *options: str) -> None:
        super().__init__(logs, *options)
        self.others = [Redis(logs, *options) for _ in range(2)]
        self.target = replace(self.target, redlock=tuple(server.target.address for server in [self, *self.others]))

    def start(self) -> None:
        super().start()
        for other in self.others:
            other.start()

    def __exit__(self, *_) -> None:
        for other in self.others:
            other.__exit__()
        super().__exit__()


class Etcd(Server):
    """One member of etcd."""

    def start(self) -> None:
        clients, peers = f"http://{HOST}:{self.port}", f"http://{HOST}:{self.port + 1}"
        argv = ["etcd", "--data-dir", f"{self.data.name}/data", "--initial-cluster", f"default={peers}"]
        argv += ["--listen-client-urls", clients, "--advertise-client-urls", clients]
        self.spawn([*argv, "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers])
        self.wait_for(lambda: http(self.port, "/health")["health"] == "true")


class ZooKeeper(Server):
    """One server of Debian's ZooKeeper. The options are the JVM's."""

    JAR = "/usr/share/java/zookeeper.jar"

    def __init__(self, logs: Path, *options: str) -> None:
        super().__init__(logs)
        self.options = options

    def start(self) -> None:
        settings = [f"dataDir={self.data.name}", f"clientPortAddress={HOST}", f"clientPort={self.port}", "maxClientCnxns=0"]
        # A session lasts at least two ticks, and ends at a tick.
        settings += ["tickTime=100", "maxSessionTimeout=60000", "4lw.commands.whitelist=*", "admin.enableServer=false"]
        config = Path(self.data.name, "zoo.cfg")
        config.write_text("\n".join(settings))
        java = ["java", *QUICK_JAVA, *self.options, "-cp", f"{self.JAR}:/usr/share/java/slf4j-simple.jar"]
        self.spawn([*java, "org.apache.zookeeper.server.ZooKeeperServerMain", str(config)])
        self.wait_for(self.answers)

    def answers(self) -> bool:
        with socket.create_connection((HOST, self.port), timeout=1) as connection:
            connection.sendall(b"isro")
            return connection.recv(64) == b"rw"


class Kunci(Server):
    """Three nodes with all protocols. Clients connect to a follower, which has to forward their requests."""

    def __init__(self, logs: Path, program: Path, policy: dict | None = None) -> None:
        super().__init__(logs)
        self.program, self.policy = program, policy

    def start(self) -> None:
        argv = [str(self.program), "dev-cluster", "--data", self.data.name, "--base-port", str(self.port)]
        self.spawn([*argv, "--protocols", "http,native,redis,etcd,zookeeper", "--redis-flush", "--redis-redlock", "redlock:*"])
        self.wait_for(lambda: " is up" in self.log.read_text())
        if self.policy:
            change = {"replaces": http(self.port, "/policy")["policyRevision"], "policy": self.policy}
            http(self.port, "/policy", change, method="PUT")
        nodes = tuple(self.node(index).address for index in range(3))
        self.target = replace(self.node((self.leader() + 1) % 3), redlock=nodes)

    def node(self, index: int) -> Target:
        return Target(HOST, self.port + 10 * index)

    def leader(self) -> int:
        """The index of the node that leads."""

        def address() -> str | None:
            cluster = http(self.target.port, "/cluster")
            return next((node["address"] for node in cluster["nodes"] if node["id"] == cluster.get("leader")), None)

        return (int(until("a leader", address).rpartition(":")[2]) - self.port) // 10

    def process_id(self, index: int) -> int:
        return int(Path(self.data.name, f"node-{index}/pid").read_text())

    def kill(self) -> None:
        if self.process:
            self.process.send_signal(signal.SIGTERM)
            self.process.wait()
        for log in Path(self.data.name).glob("node-*/log"):
            log.rename(self.logs / f"kunci-{self.port}-{log.parent.name}.log")
