"""Starts and ends server processes, among them the original Redis, etcd and ZooKeeper. cluster.py has kunci's nodes."""

import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Generic, Self, TypeVar

HOST = "127.0.0.1"
# The one limit for hangs. Nothing that works takes this long, even on a busy machine.
HANG_SECONDS = 120
# Each server gets a block of ports. They are the blocks of tests/bed/rust/src/ports.rs, below the ports that the kernel gives out.
FIRST_PORT, BLOCKS, BLOCK = 10_000, 227, 100
MEMORY_DISK = Path("/dev/shm")
MEMORY_FREE_BYTES_MIN = 1 << 30
# A test is over before the optimising compiler would pay.
QUICK_JAVA = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
# A command that begins so is killed when the thread that started it ends, however that ends.
ENDS_WITH_US = ["setpriv", "--pdeathsig", "KILL"]

Found = TypeVar("Found")
direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
blocks = itertools.count(os.getpid() * 17)
reserved: dict[int, socket.socket] = {}


class Failed(Exception):
    """A server, a command or an installation has failed. The text says which, and why."""


@dataclass(frozen=True)
class Profile:
    """What servers are started for."""

    is_in_memory: bool
    # The environment of kunci's nodes. An option of a node overrides it.
    variables: Mapping[str, str]


ALL_PROTOCOLS = {"KUNCI_PROTOCOLS": "http,native,redis,etcd,zookeeper"}
# A machine that stalls for seconds causes no election. A build with debug assertions also refuses no write as late.
TEST = Profile(True, {**ALL_PROTOCOLS, "KUNCI_ELECTION_TIMEOUT_MS": "2000", "TEST_KUNCI_LATE_AFTER_MS": str(1000 * HANG_SECONDS)})
# For tests of a node that falls silent, which need the default timing, and for priority clusters, which have no election timeout.
SILENCE = Profile(True, ALL_PROTOCOLS)
# Every server has its default settings, and a real disk.
BENCHMARK = Profile(False, {})


@dataclass(frozen=True)
class Target:
    """Where clients connect to."""

    host: str
    port: int
    # Three servers, as host:port, that vote independently on keys that begin with `redlock:`; empty if there is only this one.
    redlock: tuple[str, ...] = ()

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"


def free_block() -> int:
    """The first of `BLOCK` free ports, which no other test gets."""
    for block in itertools.islice(blocks, BLOCKS):
        base = FIRST_PORT + block % BLOCKS * BLOCK
        with suppress(OSError), ExitStack() as stack:
            # The UDP port with the block's first number is the claim, which ends with this process at the latest.
            claim = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            claim.bind((HOST, base))
            for port in range(base, base + BLOCK):
                socket.create_server((HOST, port)).close()
            stack.pop_all()
            reserved[base] = claim
            return base
    raise Failed(f"found no {BLOCK} free ports in a row")


def until(what: str, found: Callable[[], Found | None], seconds: float = HANG_SECONDS, pause: float = 0.05) -> Found:
    """What `found` gives once that is true. A server that isn't reached counts as not yet."""
    end, last = time.monotonic() + seconds, ""
    while time.monotonic() < end:
        try:
            if value := found():
                return value
        except OSError as error:
            last = f": {error}"
        time.sleep(pause)
    raise Failed(f"{what}: not within {seconds} s{last}")


def environment() -> dict[str, str]:
    """This process's variables, without the settings that its user may have for kunci."""
    return {name: value for name, value in os.environ.items() if not name.startswith("KUNCI_")}


def output_of(*argv: object, seconds: float = HANG_SECONDS) -> str:
    """Runs a program that must succeed, and returns its standard output."""
    words = [*map(str, argv)]
    try:
        done = subprocess.run(words, env=environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failed(f"run {words[0]}: {error}") from error
    if done.returncode != 0:
        raise Failed(f"{' '.join(words)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def http(port: int, path: str, body: object = None, seconds: float = HANG_SECONDS) -> Any:
    """The JSON that answers a GET, or a POST of `body`."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{HOST}:{port}{path}", data, {"content-type": "application/json"})
    with direct.open(request, timeout=seconds) as answer:
        return json.load(answer)


class Server:
    """One process with a data directory. Leaving `with` ends the process and removes the directory. The log stays in `logs`."""

    process: subprocess.Popen[bytes] | None = None

    def __init__(self, logs: Path, *options: object, profile: Profile = TEST, host: str = HOST) -> None:
        self.port, self.options, self.profile = free_block(), [*map(str, options)], profile
        self.target = Target(host, self.port)
        self.address, self.peer = self.target.address, f"{host}:{self.port + 1}"
        self.log = logs / f"{type(self).__name__.lower()}-{self.port}.log"
        has_memory = os.access(MEMORY_DISK, os.W_OK) and shutil.disk_usage(MEMORY_DISK).free > MEMORY_FREE_BYTES_MIN
        parent = MEMORY_DISK if profile.is_in_memory and has_memory else logs
        self.data = tempfile.TemporaryDirectory(prefix="kunci-data-", dir=parent, ignore_cleanup_errors=True)
        # An `Ensemble` puts all its servers here.
        self.members: Sequence[Server] = [self]

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            stack.push(self)
            self.start()
            stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        self.data.cleanup()
        if claim := reserved.pop(self.port, None):
            claim.close()

    def argv(self) -> list[str]:
        """The command that runs the server."""
        raise NotImplementedError

    def answers(self) -> bool:
        """Whether the server is ready. It may raise `OSError` until then."""
        raise NotImplementedError

    def leads(self) -> bool:
        raise NotImplementedError

    def start(self) -> None:
        self.spawn(self.argv())
        self.wait_for(self.answers)

    def spawn(self, argv: list[str]) -> None:
        env = environment() | dict(self.profile.variables)
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([*ENDS_WITH_US, *argv], env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_for(self, is_ready: Callable[[], object]) -> None:
        def look() -> object:
            self.check()
            return is_ready()

        until(f"the start of a server, see {self.log}", look, pause=0.02)

    def check(self) -> None:
        """Fails if the process has ended."""
        if self.running().poll() is not None:
            raise Failed(f"a server has ended, and {self.log} ends with:\n{self.log.read_text()[-2000:]}")

    def running(self) -> subprocess.Popen[bytes]:
        assert self.process, "the server wasn't started"
        return self.process

    def pause(self) -> None:
        self.running().send_signal(signal.SIGSTOP)
        os.waitpid(self.running().pid, os.WUNTRACED)

    def resume(self) -> None:
        self.running().send_signal(signal.SIGCONT)

    def stop(self) -> int:
        """Lets the server end in order, and returns its exit code."""
        self.running().terminate()
        return self.running().wait(HANG_SECONDS)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


Member = TypeVar("Member", bound=Server, covariant=True)


class Ensemble(ExitStack, Generic[Member]):
    """Servers that start together, because one may need the others to become ready. They end together too."""

    def __init__(self, nodes: Sequence[Member]) -> None:
        super().__init__()
        self.nodes = nodes
        self.endpoints = ",".join(node.address for node in nodes)
        for node in nodes:
            node.members = nodes
            self.push(node)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def start(self) -> None:
        for node in self.nodes:
            node.spawn(node.argv())
        for node in self.nodes:
            node.wait_for(node.answers)

    def leader(self) -> Member:
        """Waits until all servers answer, and exactly one of them leads."""
        return until("one leader", lambda: found[0] if len(found := [node for node in self.nodes if node.leads()]) == 1 else None)

    def process_ids(self) -> list[int]:
        return [node.running().pid for node in self.nodes]


class Redis(Server):
    """One Redis. In a test it keeps nothing in files, unless the options say so."""

    def argv(self) -> list[str]:
        saving = [] if self.profile is BENCHMARK else ["--save", ""]
        return ["redis-server", "--bind", HOST, "--port", str(self.port), "--dir", self.data.name, *saving, *self.options]

    def answers(self) -> bool:
        with socket.create_connection((HOST, self.port), HANG_SECONDS) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(64).startswith(b"+PONG")


class Etcd(Server):
    """One member of etcd."""

    PROGRAM = "etcd"

    def argv(self) -> list[str]:
        members = ",".join(f"{member.port}=http://{member.peer}" for member in self.members)
        argv = [self.PROGRAM, "--name", str(self.port), "--data-dir", f"{self.data.name}/data", "--initial-cluster", members]
        argv += ["--listen-client-urls", f"http://{self.address}", "--advertise-client-urls", f"http://{self.address}"]
        return [*argv, "--listen-peer-urls", f"http://{self.peer}", "--initial-advertise-peer-urls", f"http://{self.peer}", *self.options]

    def answers(self) -> bool:
        return bool(http(self.port, "/health")["health"] == "true")

    def leads(self) -> bool:
        status = http(self.port, "/v3/maintenance/status", {})
        return bool(status.get("leader") == status["header"]["member_id"])


class ZooKeeper(Server):
    """One server of Debian's ZooKeeper. The options are the JVM's."""

    JAR = "/usr/share/java/zookeeper.jar"

    def argv(self) -> list[str]:
        settings = [f"dataDir={self.data.name}", f"clientPortAddress={HOST}", f"clientPort={self.port}", "admin.enableServer=false"]
        if self.profile is BENCHMARK:
            # The timing of ZooKeeper's sample configuration.
            settings, java = [*settings, "tickTime=2000"], ["-cp", self.JAR]
        else:
            # A session lasts at least two ticks, and ends at a tick.
            settings += ["tickTime=100", "maxSessionTimeout=60000", "maxClientCnxns=0", "4lw.commands.whitelist=*"]
            java = [*QUICK_JAVA, "-cp", f"{self.JAR}:/usr/share/java/slf4j-simple.jar"]
        main = "ZooKeeperServerMain"
        if len(self.members) > 1:
            main = "quorum.QuorumPeerMain"
            settings += ["initLimit=10", "syncLimit=5"]
            settings += [f"server.{number}={member.peer}:{member.port + 2}" for number, member in enumerate(self.members, 1)]
            Path(self.data.name, "myid").write_text(str(self.members.index(self) + 1))
        config = Path(self.data.name, "zoo.cfg")
        config.write_text("\n".join(settings))
        return ["java", *self.options, *java, f"org.apache.zookeeper.server.{main}", str(config)]

    def status(self) -> str:
        # A server that is still starting may accept the connection and never answer.
        with socket.create_connection((HOST, self.port), timeout=2) as connection:
            connection.sendall(b"srvr")
            return connection.makefile().read()

    def answers(self) -> bool:
        return "Mode: " in self.status()

    def leads(self) -> bool:
        return "Mode: leader" in self.status()
