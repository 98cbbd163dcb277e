"""The servers that the libraries are measured on, and what an answer of each one promises."""

import json
import os
import re
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

TARGET = Path(__file__).resolve().parents[2] / "target"
BUILT = TARGET / "libraries"
KUNCI_BIN = os.environ.get("KUNCI_BIN", TARGET / "shipped/linux-x86_64/kunci")
ETCD_BIN = os.environ.get("ETCD_BIN", BUILT / "go/etcd")
ZOOKEEPER_JAVA = ("java", "-Xmx512m", "-cp", os.environ.get("ZOOKEEPER_CLASSPATH", "/usr/share/java/zookeeper.jar"))
START_SECONDS_MAX = 120
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Failure(Exception):
    """A server or a driver failed, so the run has no result."""


def output_of(*command: str | Path, seconds_max: float = START_SECONDS_MAX) -> str:
    """Runs a program to its end, and returns what it printed."""
    try:
        ended = subprocess.run(command, capture_output=True, text=True, timeout=seconds_max, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(f"run {command[0]}: {error}") from error
    if ended.returncode != 0:
        raise Failure(f"{command[0]} ended with exit code {ended.returncode}:\n{ended.stderr}")
    return ended.stdout


class Nodes:
    """The processes of one server, and the directory for their data."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._log = directory / "log"
        self._processes: list[subprocess.Popen[bytes]] = []
        # Where kunci's and etcd's nodes serve clients, in the order of their start.
        self.client_addresses: list[str] = []

    def start(self, *command: str | Path) -> None:
        with self._log.open("ab") as log:
            self._processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def pids(self) -> list[int]:
        return [process.pid for process in self._processes]

    def kill_and_restart(self, node: int, seconds: float) -> None:
        """Kills a node, and starts it again after half of `seconds`. Returns after the other half."""
        process = self._processes[node]
        process.kill()
        process.wait()
        time.sleep(seconds / 2)
        assert isinstance(process.args, tuple)
        self.start(*process.args)
        self._processes[node] = self._processes.pop()
        time.sleep(seconds / 2)

    def check(self) -> None:
        """Fails if a node has ended: two nodes of three would go on, and give another figure."""
        if any(process.poll() is not None for process in self._processes):
            raise Failure(f"a node has ended; the end of the log:\n{self._log.read_text()[-4000:]}")

    def until(self, attempt: Callable[..., str], *arguments: object) -> str:
        """Repeats an attempt until the nodes are ready for it."""
        deadline = time.monotonic() + START_SECONDS_MAX
        while True:
            self.check()
            try:
                return attempt(*arguments)
            except (OSError, Failure) as error:
                if time.monotonic() > deadline:
                    raise Failure(f"the server wasn't ready within {START_SECONDS_MAX} s: {error}") from error
                time.sleep(0.1)

    def stop(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()


@dataclass(frozen=True)
class Server:
    """One way to run a server. `start` returns the endpoints for the library."""

    name: str
    promise: str
    start: Callable[[Nodes], list[str]]
    version_command: tuple[str | Path, ...]

    def version(self) -> str:
        return re.findall(r"\d+\.\d+\.\d+", output_of(*self.version_command))[0]

    @contextmanager
    def running(self) -> Iterator[list[str]]:
        with self.nodes() as (_, endpoints):
            yield endpoints

    @contextmanager
    def nodes(self) -> Iterator[tuple[Nodes, list[str]]]:
        # The system's temporary directory may be in memory, where a sync costs nothing.
        with tempfile.TemporaryDirectory(prefix="data-", dir=BUILT) as directory:
            nodes = Nodes(Path(directory))
            try:
                yield nodes, self.start(nodes)
                nodes.check()
            finally:
                nodes.stop()


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def address(port: int) -> str:
    return f"127.0.0.1:{port}"


def ask(port: int, question: bytes) -> str:
    """Returns all that a node says until it closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
        connection.sendall(question)
        return connection.makefile().read()


def start_kunci(nodes: Nodes) -> list[str]:
    addresses = [address(port) for port in free_ports(6)]
    clients, peers = addresses[:3], addresses[3:]
    nodes.client_addresses = clients
    for node in range(3):
        places = ["--data", nodes.directory / f"node-{node}", "--listen", clients[node], "--peer", peers[node]]
        nodes.start(KUNCI_BIN, "server", "--wait-for-cluster", "--log-level", "warn", *places)
    for change in (["init", "--open"], ["add", peers[1]], ["add", peers[2]]):
        nodes.until(output_of, KUNCI_BIN, "cluster", *change, "--endpoints", clients[0])
    return clients


def start_etcd(nodes: Nodes) -> list[str]:
    ports = free_ports(6)
    urls = [f"http://{address(port)}" for port in ports]
    clients, peers = urls[:3], urls[3:]
    nodes.client_addresses = [address(port) for port in ports[:3]]
    members = ",".join(f"node-{node}={peers[node]}" for node in range(3))
    for node in range(3):
        nodes.start(
            ETCD_BIN,
            "--log-level=error",
            f"--name=node-{node}",
            f"--data-dir={nodes.directory}/node-{node}",
            f"--listen-client-urls={clients[node]}",
            f"--advertise-client-urls={clients[node]}",
            f"--listen-peer-urls={peers[node]}",
            f"--initial-advertise-peer-urls={peers[node]}",
            f"--initial-cluster={members}",
        )
    return [nodes.until(leader_among, ports[:3], etcd_leads)]


def etcd_leads(port: int) -> bool:
    with DIRECT.open(f"http://{address(port)}/v3/maintenance/status", b"{}", timeout=10) as answer:
        status = json.load(answer)
    return status.get("leader") == status["header"]["member_id"]


def start_zookeeper(nodes: Nodes) -> list[str]:
    ports = free_ports(9)
    clients, quorum, election = ports[:3], ports[3:6], ports[6:]
    shared = ["tickTime=2000", "initLimit=10", "syncLimit=5", "clientPortAddress=127.0.0.1", "admin.enableServer=false"]
    shared += [f"server.{node + 1}={address(quorum[node])}:{election[node]}" for node in range(3)]
    for node in range(3):
        data = nodes.directory / f"node-{node}"
        data.mkdir()
        (data / "myid").write_text(f"{node + 1}\n")
        (data / "zoo.cfg").write_text("\n".join([*shared, f"dataDir={data}", f"clientPort={clients[node]}"]))
        nodes.start(*ZOOKEEPER_JAVA, "org.apache.zookeeper.server.quorum.QuorumPeerMain", data / "zoo.cfg")
    return [nodes.until(leader_among, clients, zookeeper_leads)]


def zookeeper_leads(port: int) -> bool:
    status = ask(port, b"srvr")
    if "Mode: " not in status:
        raise Failure(f"the node at port {port} hasn't joined: {status}")
    return "Mode: leader" in status


def leader_among(ports: list[int], leads: Callable[[int], bool]) -> str:
    """kunci's libraries find the leader by themselves, so the others are spared the way through a follower too."""
    leaders = [port for port in ports if leads(port)]
    if len(leaders) != 1:
        raise Failure(f"found {len(leaders)} leaders, expected one")
    return address(leaders[0])


def start_redis(nodes: Nodes, count: int, settings: tuple[str, ...]) -> list[str]:
    ports = free_ports(count)
    for node, port in enumerate(ports):
        data = nodes.directory / f"node-{node}"
        data.mkdir()
        nodes.start("redis-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", data, *settings)
        nodes.until(ask, port, b"QUIT\r\n")
    return [address(port) for port in ports]


QUORUM = "on the disks of two of three nodes"
SYNCING = ("--save", "", "--appendonly", "yes", "--appendfsync", "always")
REDIS_VERSION = ("redis-server", "--version")

KUNCI = Server("kunci", QUORUM, start_kunci, (KUNCI_BIN, "--version"))
ETCD = Server("etcd", QUORUM, start_etcd, (ETCD_BIN, "--version"))
ZOOKEEPER = Server("ZooKeeper", QUORUM, start_zookeeper, (*ZOOKEEPER_JAVA, "org.apache.zookeeper.Version"))
REDIS_THREE = Server("Redis", QUORUM, partial(start_redis, count=3, settings=SYNCING), REDIS_VERSION)
REDIS_SYNCING = Server("Redis", "on one node's disk", partial(start_redis, count=1, settings=SYNCING), REDIS_VERSION)
REDIS_DEFAULT = Server("Redis", "in one node's memory", partial(start_redis, count=1, settings=()), REDIS_VERSION)
