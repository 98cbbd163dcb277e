"""Measures Curator's InterProcessMutex on three ZooKeeper nodes and on three kunci nodes."""

import argparse
import os
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from statistics import median

from servers import Ensemble, Failed, Server
from sessions import largest_mib, processor_seconds, stat_fields
from systems import BUILT, KUNCI, ZOOKEEPER, System

DRIVER = ("java", "-cp", f"{BUILT}/zookeeper/classes:{BUILT}/zookeeper/jars/*", "Driver")
KUNCI_OPTIONS = (*KUNCI.options, "--protocols=http,native,zookeeper")
SERVERS = {
    "zookeeper": ZOOKEEPER,
    "kunci": replace(KUNCI, options=KUNCI_OPTIONS),
    "kunci-local-reads": replace(KUNCI, options=(*KUNCI_OPTIONS, "--zookeeper-local-reads")),
}
ANSWER_SECONDS_MAX = 60
# A client pauses for a random time before it reconnects, so one session on each node would say little.
SESSIONS_AT_KILL = 12
# By then the followers have seen the sockets of a killed leader close.
LATER_MS = 20

# The name of a row, and one sample for it.
Samples = Iterator[tuple[str, float]]


@dataclass(frozen=True)
class Load:
    """Callers, which are spread evenly over the sessions and the locks."""

    name: str
    callers: int
    sessions: int
    locks: int


@dataclass(frozen=True)
class Bench:
    """A running cluster, and the Curator program."""

    server: System
    nodes: Ensemble[Server]
    driver: subprocess.Popen[str]

    def ask(self, order: str) -> str:
        assert self.driver.stdin and self.driver.stdout
        print(order, file=self.driver.stdin, flush=True)
        if select.select([self.driver.stdout], [], [], ANSWER_SECONDS_MAX)[0] and (answer := self.driver.stdout.readline()):
            return str(answer)
        raise Failed(f"the Curator program didn't answer {order!r} on {self.server.name}")

    def connect(self, sessions: int, *, may_move: bool) -> Server:
        """Opens sessions on the nodes in turn, the first on the leader. Returns the leader."""
        nodes, leader = self.nodes.nodes, self.nodes.leader()
        for session in range(sessions):
            node = nodes[(nodes.index(leader) + session) % 3].address
            self.ask(f"connect {self.nodes.endpoints if may_move else node} {node}")
        return leader

    @contextmanager
    def under(self, load: Load) -> Iterator[None]:
        self.connect(load.sessions, may_move=False)
        self.ask(f"start {load.callers} {load.locks}")
        yield
        self.ask("close")

    def counters(self) -> tuple[float, ...]:
        client_seconds = sum(map(int, stat_fields(self.driver.pid)[11:13])) / os.sysconf("SC_CLK_TCK")
        return int(self.ask("count")), time.monotonic(), processor_seconds(self.nodes), client_seconds

    def round(self, load: Load, seconds: float) -> Samples:
        before = self.counters()
        time.sleep(seconds)
        cycles, elapsed, servers, client = (end - start for start, end in zip(before, self.counters(), strict=True))
        if not cycles:
            raise Failed(f"{self.server.name} granted nothing in {seconds} s with {load.name}")
        yield f"{load.name}: cycles a second", cycles / elapsed
        yield f"{load.name}: servers' µs a cycle", servers / cycles * 1e6
        yield f"{load.name}: client's µs a cycle", client / cycles * 1e6

    def kill_leader(self) -> Samples:
        leader = self.connect(SESSIONS_AT_KILL, may_move=True)
        self.ask("grant 0")
        leader.running().kill()
        times = [float(ms) for ms in self.ask(f"grant {LATER_MS}").split()]
        yield "leader killed: ms to the first grant of any client", min(times)
        for session, ms in enumerate(times):
            when = f"{LATER_MS} ms later" if session % 2 else "at once"
            node = f"a follower that asks {when}" if session % 3 else "the leader"
            yield f"leader killed: ms to a grant, client of {node}", ms
        self.ask("close")
        leader.kill()
        leader.start()
        time.sleep(2)

    def samples(self, options: argparse.Namespace) -> Samples:
        loads = [Load("1 caller", 1, 1, 1)]
        loads += [Load(f"{callers} callers", callers, min(callers, options.sessions), callers) for callers in (64, 512)]
        loads += [Load("100 waiters", 101, 101, 1)]
        yield "largest node at the start: MiB", largest_mib(self.nodes)
        for load, share in ((loads[3], 0.25), (loads[1], 0.75)):
            with self.under(load):
                time.sleep(options.warm_up * share)
        for load in loads:
            with self.under(load):
                time.sleep(options.seconds)
                for _ in range(options.rounds):
                    yield from self.round(load, options.seconds)
        yield "largest node after the loads: MiB", largest_mib(self.nodes)
        for _ in range(options.kills):
            yield from self.kill_leader()


def measure(name: str, options: argparse.Namespace) -> dict[str, list[float]]:
    """Returns the samples of each row, and prints each to standard error as it comes."""
    rows: dict[str, list[float]] = {}
    server = SERVERS[name]
    with server.running() as nodes, subprocess.Popen(DRIVER, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
        try:
            for row, sample in Bench(server, nodes, driver).samples(options):
                print(f"{name}, {row}: {sample:.0f}", file=sys.stderr)
                rows.setdefault(row, []).append(sample)
        finally:
            driver.kill()
    return rows


def cell(samples: list[float]) -> str:
    return f"{median(samples):,.0f}" + (f" ({min(samples):,.0f} to {max(samples):,.0f})" if len(samples) > 1 else "")


def main() -> None:
    parser = argparse.ArgumentParser("run.sh", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--only", choices=list(SERVERS), help="measure one server")
    parser.add_argument("--warm-up", type=float, default=45, help="seconds of load before the first round")
    parser.add_argument("--seconds", type=float, default=2.5, help="the length of a round")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of each load")
    parser.add_argument("--sessions", type=int, default=12, help="sessions that 64 or 512 callers share; ZooKeeper accepts 180")
    parser.add_argument("--kills", type=int, default=5, help="how often the leader is killed")
    options = parser.parse_args()
    servers = [name for name in SERVERS if options.only in (None, name)]
    names = [f"{name} {SERVERS[name].version()}" for name in servers]
    columns = [measure(name, options) for name in servers]
    print(f"| median (range) | {' | '.join(names)} |\n| --- |{' ---: |' * len(servers)}")
    for row in columns[0]:
        print(f"| {row} | {' | '.join(cell(column[row]) for column in columns)} |")


if __name__ == "__main__":
    try:
        main()
    except Failed as failure:
        sys.exit(str(failure))
