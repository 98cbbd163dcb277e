#!/usr/bin/env python3
"""Measures cells with real nodes on one machine. README.md has the method."""

import argparse
import ctypes
import fcntl
import json
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from statistics import median
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/bed/python"))

from cluster import Cluster, Node, program
from servers import BENCHMARK, ENDS_WITH_US, HANG_SECONDS, Failed, Profile, environment, until

ROUND_TRIP_S = 0.080
WARM_UP_S = 1
CUT_S = 10
WAIT_S = 30
# A node that has used its quota waits for the end of this period.
PERIOD_US = 20_000
CELLS_MAX = 64
# The exit codes of `kunci` for an unknown outcome and for an unreachable cluster.
UNAVAILABLE = (3, 69)
CLONE_NEWNET, TUNSETIFF, IFF_TUN_NO_PI = 0x40000000, 0x400454CA, 0x1001
LIBC = ctypes.CDLL(None)


def require(condition: object, failure: str) -> None:
    """Ends the run with exit code 1 unless the condition holds."""
    if not condition:
        sys.exit(f"FAILED: {failure}")


def wait_until(condition: Callable[[], object], what: str) -> float:
    """Returns how many seconds it took."""
    began = time.monotonic()
    until(what, condition, WAIT_S)
    return time.monotonic() - began


def cores_used(pids: Sequence[int], seconds: float) -> list[float]:
    """The share of a core that each process uses in the next seconds."""
    clocks = [~pid << 3 | 2 for pid in pids]  # As clock_getcpuclockid(3) computes them.
    began, before = time.monotonic(), {clock: time.clock_gettime(clock) for clock in clocks}
    time.sleep(seconds)
    elapsed = time.monotonic() - began
    return [(time.clock_gettime(clock) - before[clock]) / elapsed for clock in clocks]


class Region:
    """A network namespace with one TUN device. It has no name, so it ends with its processes."""

    def __init__(self, number: int) -> None:
        self.number, self.host = number, f"10.77.0.{number + 1}"
        self.name = f"cell-{number}" if number else "root"
        require(LIBC.unshare(CLONE_NEWNET) == 0, "can't create a network namespace: run as root")
        self.namespace = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN_NO_PI))
        setup = f"link set lo up\naddress add {self.host}/24 dev wan\nlink set wan up\n"
        subprocess.run(["ip", "-batch", "-"], input=setup, text=True, check=True)

    def enter(self) -> None:
        """Puts the calling thread's next sockets and processes into this region."""
        require(LIBC.setns(self.namespace, CLONE_NEWNET) == 0, f"can't enter {self.name}")


class Network:
    """Three regions, and a thread that delays their packets, since many kernels lack netem."""

    def __init__(self) -> None:
        self.regions = [Region(number) for number in range(3)]
        self.cut: Region | None = None
        threading.Thread(target=self._relay, daemon=True).start()

    def connects(self, one: Region, other: Region) -> bool:
        """Whether packets get from one region to the other."""
        return one is other or self.cut not in (one, other)

    def _relay(self) -> None:
        sources = {region.device: region for region in self.regions}
        targets = {socket.inet_aton(region.host): region for region in self.regions}
        held: deque[tuple[float, int, bytes]] = deque()
        while True:
            wait = max(0, held[0][0] - time.monotonic()) if held else None
            for device in select.select(sources, [], [], wait)[0]:
                packet = os.read(device, 65_536)
                target = targets.get(packet[16:20])
                if target and self.connects(sources[device], target):
                    held.append((time.monotonic() + ROUND_TRIP_S / 2, target.device, packet))
            while held and held[0][0] <= time.monotonic():
                os.write(*held.popleft()[1:])


class RegionalNode(Node):
    """A node in a region. Whoever starts it or asks it enters that region."""

    def __init__(self, region: Region, logs: Path, *options: object, profile: Profile) -> None:
        super().__init__(logs, "--without-tls", "--without-access", *options, profile=profile, host=region.host)
        self.region = region

    def spawn(self, argv: list[str]) -> None:
        self.region.enter()
        super().spawn(argv)

    def get(self, path: str) -> str:
        self.region.enter()
        return super().get(path)


Cell = list[RegionalNode]


def endpoints(nodes: Cell, scheme: str = "") -> str:
    """The value of `--endpoints` for these nodes."""
    return ",".join(f"{scheme}{node.address}" for node in nodes)


def result(process: subprocess.Popen[str], tolerated: Sequence[int] = ()) -> Any:
    """Waits for a command, and returns its JSON, or None after a tolerated failure."""
    output, errors = process.communicate(timeout=HANG_SECONDS)
    if process.returncode in tolerated:
        return None
    require(process.returncode == 0, f"{process.args!r}\n{output}{errors}")
    return json.loads(output)


def report(bench: subprocess.Popen[str]) -> Any:
    """Waits for `kunci bench`, in which no operation may fail."""
    figures = result(bench)
    require(not figures["errors"], f"{bench.args!r} had errors: {figures['errors']}")
    return figures


def acquire_ms(bench: subprocess.Popen[str]) -> float:
    """The median latency of a bench's acquires."""
    acquires = [kind for kind in report(bench)["kinds"] if kind["kind"] == "acquire"]
    require(acquires, f"{bench.args!r} completed no acquire: use an idle machine or more --seconds")
    return float(acquires[0]["latencyUs"]["p50"] / 1000)


class Testbed(ExitStack):
    """Starts nodes and commands. At the end it removes them, their data and their cgroups."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="kunci-cells-")))
        self.after_processes = self.enter_context(ExitStack())

    def ask(self, nodes: Cell, words: str, scheme: str = "") -> subprocess.Popen[str]:
        """Starts a command against these nodes, in the region of the first."""
        nodes[0].region.enter()
        argv = [*ENDS_WITH_US, program(), *words.split(), "--json", "--endpoints", endpoints(nodes, scheme)]
        process = subprocess.Popen(argv, env=environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.callback(self.enter_context(process).kill)
        return process

    def bench(
        self, nodes: Cell, clients: int, seconds: float, scheme: str = ""
    ) -> subprocess.Popen[str]:
        """Starts `kunci bench`, whose names are in the namespace `bench`."""
        times = f"--warm-up {WARM_UP_S}s --duration {seconds * 1000:.0f}ms"
        load = f"--clients {clients}" + ("" if scheme else f" --connections {min(clients, 4)}")
        return self.ask(nodes, f"bench acquire-release {load} {times}", scheme)

    def token(self, nodes: Cell, namespace: str, scheme: str = "") -> int | None:
        """Acquires a new name with a new client. None means that it is unavailable."""
        words = f"acquire {namespace}/{uuid.uuid4()} --try --retry-timeout 4s"
        grant = result(self.ask(nodes, words, scheme), UNAVAILABLE)
        return int(grant["fencingToken"]) if grant else None

    def cluster(self, regions: Sequence[Region], settings: str = "") -> Cell:
        """Forms a cluster with one node for each item of `regions`."""
        nodes: Cell = []

        def node(logs: Path, *options: object, profile: Profile) -> Node:
            nodes.append(RegionalNode(regions[len(nodes)], logs, *options, profile=profile))
            return nodes[-1]

        self.enter_context(Cluster(self.directory, *settings.split(), profile=BENCHMARK, size=len(regions), node=node))
        return nodes

    def join(self, cells: list[Cell]) -> list[Cell]:
        """Makes the cells `root`, `cell-1` and so on of these clusters. One stays alone."""
        for number, cell in enumerate(cells[1:], 1):
            result(self.ask(cells[0], f"cells join cell-{number} {endpoints(cell)}"))
        return cells

    def cap(self, node: Node, share: float) -> None:
        """Limits a node to a share of a core."""
        root, quota = Path("/sys/fs/cgroup"), round(share * PERIOD_US)
        settings = {"cpu.max": f"{quota} {PERIOD_US}"}
        if (root / "cpu").exists():
            root /= "cpu"
            settings = {"cpu.cfs_period_us": str(PERIOD_US), "cpu.cfs_quota_us": str(quota)}
        cgroup = root / f"{self.directory.name}-{node.port}"
        cgroup.mkdir()
        self.after_processes.callback(cgroup.rmdir)
        for name, value in {**settings, "cgroup.procs": str(node.running().pid)}.items():
            (cgroup / name).write_text(value)


def summary(values: Sequence[float], digits: int) -> str:
    """The median and the range."""
    return f"{median(values):,.{digits}f} ({min(values):,.{digits}f} to {max(values):,.{digits}f})"


def latencies(bed: Testbed, cells: list[Cell], rounds: int, seconds: float) -> None:
    """Compares one client's acquires at a lone cluster, in a name's region and in another one."""
    _, home, away = cells
    result(bed.ask(home, "cells assign bench cell-1"))
    asked = {"lone cluster": bed.cluster([home[0].region] * 3), "local": home, "remote": away}
    schemes = {"native": "", "HTTP": "http://"}
    times: dict[tuple[str, str], list[float]] = {case: [] for case in product(schemes, asked)}
    trips = []
    for _ in range(rounds):
        for (protocol, place), values in times.items():
            values.append(acquire_ms(bed.bench(asked[place], 1, seconds, schemes[protocol])))
        away[0].region.enter()
        trips.append(wait_until(home[0].answers, "another region answers") * 1000)
    print(f"round trip between regions: {summary(trips, 1)} ms\n")
    print("| acquire | ms | times a lone cluster's | round trips added |\n" + "| --- " * 4 + "|")
    for (protocol, place), values in times.items():
        this, lone = median(values), median(times[protocol, "lone cluster"])
        ratios = f"{this / lone:.2f} | {(this - lone) / median(trips):z.2f}"
        print(f"| {protocol}, {place} | {summary(values, 3)} | {ratios} |")
    print()


def cuts(bed: Testbed, network: Network, cells: list[Cell]) -> None:
    """Cuts off each region in turn. A name must work exactly where its region is reachable."""

    def surprise(case: tuple[Region, Region, str]) -> str | None:
        client, owner, scheme = case
        token = bed.token(cells[client.number], owner.name, scheme)
        what = f"a name of {owner.name}, asked at {scheme}{client.name},"
        if token is None:
            return f"{what} is unavailable" if network.connects(client, owner) else None
        require(token % CELLS_MAX == owner.number, f"{what} got another cell's token {token}")
        return None if network.connects(client, owner) else f"{what} was granted"

    def surprises() -> str:
        cases = list(product(network.regions, network.regions, ["", "http://"]))
        with ThreadPoolExecutor(len(cases)) as pool:
            return "\n".join(filter(None, pool.map(surprise, cases)))

    def until_all_work(when: str) -> float:
        began = time.monotonic()
        while found := surprises():
            require(time.monotonic() < began + WAIT_S, f"{when}, for {WAIT_S} s:\n{found}")
        return time.monotonic() - began

    for region in network.regions[1:]:
        result(bed.ask(cells[0], f"cells assign {region.name} {region.name}"))
    until_all_work("before any cut")
    for region in network.regions:
        network.cut, end = region, time.monotonic() + CUT_S
        while time.monotonic() < end:
            found = surprises()
            require(not found, f"with {region.name} cut off:\n{found}")
        network.cut = None
        took = until_all_work(f"after the cut of {region.name}")
        print(
            f"{region.name} cut off: outside only its names fail, inside only its names work; "
            f"all work {took:.1f} s after healing"
        )


def stretched(bed: Testbed, network: Network, seconds: float) -> None:
    """One cell over three regions must keep its leader, and survive the loss of its region."""
    nodes = bed.cluster(network.regions, "--election-timeout-ms 500")
    nodes.sort(key=lambda node: -node.metric('kunci_role{role="leader"}'))
    before = [node.metric("kunci_term") for node in nodes]
    alone, loaded = (acquire_ms(bed.bench(nodes, clients, seconds / 2)) for clients in (1, 64))
    after = [node.metric("kunci_term") for node in nodes]
    require(after == before, f"the stretched cell had an election: terms {before}, then {after}")
    print(f"\nstretched cell, --election-timeout-ms 500: no election in {seconds:g} s of load")
    print(f"acquire in the leader's region: {alone:.1f} ms, with 64 clients {loaded:.1f} ms")
    network.cut = nodes[0].region
    took = wait_until(lambda: bed.token(nodes[1:], "any"), "the other two regions serve")
    print(f"the leader's region cut off: the others grant after {took:.1f} s")


def rates(bed: Testbed, region: Region, options: argparse.Namespace) -> None:
    """Compares the rates of one namespace on 1, 2 and 3 cells of capped nodes."""
    federations = {}
    for size in (1, 2, 3):
        # A throttled leader's heartbeats are late.
        cells = [bed.cluster([region] * 3, "--election-timeout-ms 1000") for _ in range(size)]
        federations[size] = bed.join(cells)
        if size > 1:
            result(bed.ask(cells[0], "cells spread bench"))
        for node in (node for cell in cells for node in cell):
            bed.cap(node, options.share)
    # More clients make larger batches. So one cell is also measured with the clients of several.
    loads = [(1, 1), (1, 2), (2, 2), (1, 3), (3, 3)]
    cases = [(size, options.clients * load) for size, load in loads]
    samples: dict[tuple[int, int], list[tuple[float, ...]]] = {case: [] for case in cases}
    for _, (size, clients) in product(range(options.rounds), cases):
        cells = federations[size]
        bench = bed.bench(cells[0], clients, options.seconds)
        time.sleep(WARM_UP_S)
        pids = [node.running().pid for cell in cells for node in cell]
        generator, *nodes = cores_used([bench.pid, *pids], options.seconds)
        used = min(max(nodes[at : at + 3]) for at in range(0, len(nodes), 3)) / options.share
        samples[size, clients].append((report(bench)["perSecond"], used, sum(nodes), generator))
    print(f"each node has {options.share} of a core\n")
    print(
        "| cells | clients | operations/s | times the first row | times one cell, same clients "
        "| cap used | nodes' cores | generator's cores |"
    )
    print("| --- " * 8 + "|")
    lone = {clients: median(sample[0] for sample in samples[1, clients]) for _, clients in cases}
    least = 1.0
    for (size, clients), rounds in samples.items():
        rate, used, all_nodes, generator = map(median, zip(*rounds, strict=True))
        least = min(least, used)
        print(
            f"| {size} | {clients} | {summary([sample[0] for sample in rounds], 0)} "
            f"| {rate / lone[options.clients]:.2f} | {rate / lone[clients]:.2f} "
            f"| {used:.0%} | {all_nodes:.2f} | {generator:.2f} |"
        )
    require(
        least >= 0.9,
        f"a cell used {least:.0%} of its cap, expected 90%, so something else limits the rate: "
        "use an idle machine, a smaller --share, more --clients, or TMPDIR=/dev/shm",
    )


def idle(bed: Testbed, region: Region, seconds: float) -> None:
    """Compares idle leaders of one-node cells, all at the same time."""
    pids = {
        size: [
            node.running().pid for [node] in bed.join([bed.cluster([region]) for _ in range(size)])
        ]
        for size in (1, 3, 16)
    }
    time.sleep(2 * WARM_UP_S)
    used = iter(cores_used([pid for group in pids.values() for pid in group], seconds))
    percent = {size: [100 * next(used) for _ in group] for size, group in pids.items()}
    print("| cells | an idle leader, % of a core |\n| --- | --- |")
    for size, values in percent.items():
        print(f"| {size} | {summary(values, 2)} |")
    few, many = median(percent[3]), median(percent[16])
    estimate = many + (many - few) / (16 - 3) * (CELLS_MAX - 16)
    print(f"| {CELLS_MAX}, extrapolated linearly | {estimate:.2f} |\n")


def moves(options: list[str]) -> None:
    """Runs the Go program in moves/ against three cells. `options` are that program's."""
    with Testbed() as bed:
        load = bed.directory / "moves"
        subprocess.run(["go", "-C", Path(__file__).with_name("moves"), "build", "-buildvcs=false", "-o", load], check=True)
        root, *others = (bed.enter_context(Cluster(bed.directory, profile=BENCHMARK)) for _ in range(3))
        for number, cell in enumerate(others, 1):
            root.join(f"cell-{number}", cell)
        sys.exit(subprocess.call([*ENDS_WITH_US, str(load), *options, program(), root.nodes[0].address]))


def main() -> None:
    """Runs the mode that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, add_help=False)
    parser.add_argument("--help", action="help", help="show this; `moves KUNCI -h` shows the options of moves")
    add = parser.add_argument
    add("mode", choices=["regions", "scaling", "moves"])
    add("kunci", type=Path, help="the path of the program")
    add("--rounds", type=int, default=5, help="how often each case is measured (5)")
    add("--seconds", type=float, help="the length of one measurement (regions: 1, scaling: 3)")
    add("--share", type=float, default=0.1, help="scaling: each node's share of a core (0.1)")
    add("--clients", type=int, default=1024, help="scaling: clients for each cell (1024)")
    options, of_moves = parser.parse_known_args()
    if of_moves and options.mode != "moves":
        parser.error(f"unknown arguments: {' '.join(of_moves)}")
    if options.seconds is None:
        options.seconds = 1 if options.mode == "regions" else 3
    for name, least in {"rounds": 1, "seconds": 0.5, "share": 0.05, "clients": 1}.items():
        if not getattr(options, name) >= least:
            parser.error(f"--{name} is {getattr(options, name)}, expected at least {least}")
    os.environ["KUNCI_BIN"] = str(options.kunci.resolve())
    for ending in (signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))

    if options.mode == "moves":
        moves(of_moves)
    elif options.mode == "regions":
        network = Network()
        with Testbed() as bed:
            cells = bed.join([bed.cluster([region] * 3) for region in network.regions])
            latencies(bed, cells, options.rounds, options.seconds)
            cuts(bed, network, cells)
        with Testbed() as bed:
            stretched(bed, network, 3 * options.rounds * options.seconds)
    else:
        region = Region(0)
        with Testbed() as bed:
            idle(bed, region, options.rounds * options.seconds)
        with Testbed() as bed:
            rates(bed, region, options)


if __name__ == "__main__":
    try:
        main()
    except Failed as failure:
        sys.exit(f"FAILED: {failure}")
