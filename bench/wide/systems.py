"""Describes the servers that the rows are measured on, starts them with their state, and reads what they use."""

import os
import select
import socket
import subprocess
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from cluster import Cluster, Node, kunci
from drivers import ROOT, command_of
from servers import BENCHMARK, ENDS_WITH_US, HANG_SECONDS, HOST, Ensemble, Etcd, Failed, Redis, Server, ZooKeeper, environment, until

ALL_PROTOCOLS = "--protocols=http,native,redis,etcd,zookeeper"
# How many locks the reads find under `listed/`, and how many keys under `keys/`. go/crowd.go has the same number.
LISTED = 100
# The owner of one lock in each part of a long audit log.
RARE_OWNER = "rare-owner"


@dataclass(frozen=True)
class System:
    """One way to run a server."""

    kind: type[Server]
    size: int = 3
    options: tuple[str, ...] = ()
    # With TLS. kunci also requires an access token.
    is_secured: bool = False
    # Which of the programs on the command line runs kunci's nodes.
    program: str = "kunci"
    # Whether there is a second cell, which has the namespace `bench`.
    has_cell: bool = False
    # What the Go driver holds there and how many, as in `("locks", 1000)`.
    crowd: tuple[str, int] | None = None
    audit_bytes: int = 0


def processor_seconds(pid: int) -> float:
    """The user and system time of all threads of a process."""
    return time.clock_gettime(~pid << 3 | 2)  # As clock_getcpuclockid(3) computes it.


class Driver(ExitStack):
    """The process of one language, which gets a line for each order, and responds with a number."""

    def __init__(self, language: str, variables: dict[str, str], log: Path) -> None:
        super().__init__()
        self.language, self.log = language, log
        # The works that it has been warmed up for.
        self.warm: set[str] = set()
        argv, pipe = [*ENDS_WITH_US, *command_of(language)], subprocess.PIPE
        with log.open("w") as errors:
            self.process = self.enter_context(subprocess.Popen(argv, env=variables, stdin=pipe, stdout=pipe, stderr=errors, bufsize=0))
        self.callback(self.process.kill)

    def ask(self, order: str, seconds: float = 0) -> int:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{order}\n".encode())
        if not select.select([self.process.stdout], [], [], seconds + HANG_SECONDS)[0]:
            raise Failed(f"the {self.language} driver didn't finish `{order}` in time")
        if not (answer := self.process.stdout.readline()):
            raise Failed(f"the {self.language} driver ended during `{order}`: {self.log.read_text()[-1500:]}")
        return int(answer)


class Running(ExitStack):
    """A system that runs, with the drivers that are connected to it."""

    def __init__(self, system: System, programs: dict[str, Path]) -> None:
        super().__init__()
        self.system, self.programs = system, programs
        self.drivers: dict[tuple[str, str], Driver] = {}
        # The system's temporary directory may be in memory, where a sync costs nothing.
        (ROOT / "target").mkdir(exist_ok=True)
        self.directory = Path(self.enter_context(TemporaryDirectory(prefix="bench-wide-", dir=ROOT / "target")))

    def start(self) -> None:
        # The test bed takes its program from this variable.
        os.environ["KUNCI_BIN"] = str(self.programs[self.system.program])
        self.clusters = [self.enter_context(self.ensemble()) for _ in range(1 + self.system.has_cell)]
        self.nodes = [node for cluster in self.clusters for node in cluster.nodes]
        if self.system.has_cell:
            kunci("cells", "join", "other", self.clusters[1].endpoints, "--endpoints", self.clusters[0].endpoints)
            kunci("cells", "assign", "bench", "other", "--endpoints", self.clusters[0].endpoints)
        if self.system.kind is Node:
            self.driver("Go", "leader").ask(f"hold listed {LISTED}")
        if (self.system.kind is Etcd or ALL_PROTOCOLS in self.system.options) and not self.system.is_secured:
            self.driver("Go", "leader").ask(f"hold listed-keys {LISTED}")
        if self.system.crowd:
            self.gather(*self.system.crowd)
        if self.system.audit_bytes:
            self.fill_audit_log()

    def ensemble(self) -> Ensemble[Server]:
        system, directory = self.system, self.directory
        if system.kind is Node:
            cluster = Cluster(directory, *system.options, profile=BENCHMARK, size=system.size)
            if system.is_secured:
                cluster.secure(directory)
                self.certify(system.size)
            return cluster
        nodes = [system.kind(directory, *system.options, profile=BENCHMARK) for _ in range(system.size)]
        if system.is_secured:
            kunci("cert", "ca", "--dir", directory)
            self.certify(1)
            for node in nodes:
                # The test bed goes on using etcd's plain address.
                node.options += [f"--listen-client-urls=http://{node.address},https://{self.address_of(node)}"]
                node.options += [f"--cert-file={directory}/node-1.pem", f"--key-file={directory}/node-1.key"]
        return Ensemble(nodes)

    def certify(self, count: int) -> None:
        """Gives the nodes certificates that also have the name of their address, which ZooKeeper's client checks."""
        for number in range(1, count + 1):
            for ending in ("pem", "key"):
                (self.directory / f"node-{number}.{ending}").unlink(missing_ok=True)
            kunci("cert", "node", number, "--host", HOST, "--host", socket.getnameinfo((HOST, 0), 0)[0], "--dir", self.directory)

    def gather(self, what: str, count: int) -> None:
        # A driver of its own keeps the crowd's memory away from the one that is measured.
        self.enter_context(Driver("Go", self.variables("leader"), self.directory / "crowd.log")).ask(f"hold {what} {count}")
        if what == "waiters":
            until("the crowd of waiters", lambda: self.metric("kunci_waiters") == count)
        # What the crowd has begun, such as a snapshot, must not count as the cost of the first call.
        until("the servers to be idle", self.is_idle)

    def is_idle(self) -> bool:
        before = self.processor_seconds()
        time.sleep(0.5)
        return self.processor_seconds() - before < 0.05 * len(self.nodes)

    def fill_audit_log(self) -> None:
        endpoints, files = ("--endpoints", self.addresses("leader")), Path(self.nodes[0].data.name)
        while sum(file.stat().st_size for file in files.rglob("audit*.jsonl")) < self.system.audit_bytes:
            kunci("bench", "acquire-release", "--clients=512", "--warm-up=0s", "--duration=1s", *endpoints)
            kunci("exec", "rare", "--owner", RARE_OWNER, *endpoints, "--", "true")
            if not any(files.rglob("audit*.jsonl")):
                raise Failed(f"found no audit log in {files}")

    def address_of(self, node: Server) -> str:
        return f"{node.target.host}:{node.port + 2}" if self.system.is_secured and self.system.kind is Etcd else node.address

    def leader(self, cell: int = 0) -> Server:
        return self.nodes[0] if self.system.kind is Redis else self.clusters[cell].leader()

    def addresses(self, at: str) -> str:
        """The addresses of "all" nodes, the "leader", a "follower", or the leader of the other "cell"."""
        nodes, leader = self.clusters[0].nodes, self.leader(at == "cell")
        chosen = {"all": nodes, "leader": [leader], "cell": [leader], "follower": [node for node in nodes if node is not leader][:1]}
        return ",".join(map(self.address_of, chosen[at]))

    def variables(self, at: str) -> dict[str, str]:
        """The environment of a client. The drivers read kunci's variables, whichever server they use."""
        scheme = "https://" if self.system.is_secured else "http://"
        addresses = self.addresses(at)
        variables = {"KUNCI_ENDPOINTS": addresses, "ETCDCTL_ENDPOINTS": scheme + addresses.replace(",", f",{scheme}")}
        if self.system.is_secured:
            ca = str(self.directory / "ca.pem")
            variables |= {"KUNCI_CA_FILE": ca, "ETCDCTL_CACERT": ca, "KUNCI_ACCESS_TOKEN_FILE": str(self.directory / "admin.token")}
        return environment() | variables

    def driver(self, language: str, at: str) -> Driver:
        if (language, at) not in self.drivers:
            self.drivers[language, at] = self.enter_context(Driver(language, self.variables(at), self.directory / f"{language}-{at}.log"))
        return self.drivers[language, at]

    def metric(self, series: str) -> float:
        leader = self.leader()
        assert isinstance(leader, Node)
        return leader.metric(series)

    def processor_seconds(self) -> float:
        # Two nodes of three would go on, and give another figure.
        for node in self.nodes:
            node.check()
        return sum(processor_seconds(node.running().pid) for node in self.nodes)

    def resident_mib(self) -> list[float]:
        pages = [int(Path(f"/proc/{node.running().pid}/statm").read_text().split()[1]) for node in self.nodes]
        return [count * os.sysconf("SC_PAGE_SIZE") / 2**20 for count in pages]


KUNCI = System(Node)
ETCD = System(Etcd)
ZOOKEEPER = System(ZooKeeper, options=("-Xmx512m",))
REDIS = System(Redis, 1, ("--save", "", "--appendonly", "yes", "--appendfsync", "always"))
