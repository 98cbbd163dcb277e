"""Measures what TLS and access tokens cost.

Runs `kunci bench` against three nodes with and without them, in alternating rounds, and then counts the handshakes that one node makes
in a second. It needs `openssl`, an idle machine, and an optimised kunci on the PATH or in KUNCI_BIN. The nodes' data is below the current
directory, which should be on a disk.
"""

import argparse
import re
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/bed/python"))

from cluster import Cluster, Node, kunci
from servers import BENCHMARK, output_of

CALLERS = (1, 64, 512)


@contextmanager
def leader_of(kind: str) -> Iterator[Node]:
    """The leader of a new cluster, which is "plain" or has "tls". Its log is beside the certificates."""
    with TemporaryDirectory(prefix="bench-tls.", dir=Path.cwd()) as name:
        cluster = Cluster(Path(name), "--log-level=error", *([f"--client-ca={name}/ca.pem"] if kind == "tls" else []), profile=BENCHMARK)
        if kind == "tls":
            cluster.secure(Path(name))
        with cluster:
            yield cluster.leader()


def handshakes(node: Node, seconds: int, *options: str) -> str:
    """The figures of four clients that connect again and again."""
    clock = ~node.running().pid << 3 | 2  # As clock_getcpuclockid(3) computes it.
    argv = ["openssl", "s_time", "-connect", node.address, "-new", "-time", seconds, *options]
    began, used = time.monotonic(), time.clock_gettime(clock)
    with ThreadPoolExecutor(4) as pool:
        said = "".join(pool.map(lambda _: output_of(*argv), range(4)))
    count = sum(map(int, re.findall(r"(\d+) connections in \d+ real", said)))
    return f"{count / (time.monotonic() - began):.0f} | {(time.clock_gettime(clock) - used) / count * 1e6:.0f} µs"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="how often each rate is measured (3)")
    parser.add_argument("--seconds", type=int, default=5, help="the length of one measurement (5)")
    options = parser.parse_args()
    rates: defaultdict[tuple[str, int], list[float]] = defaultdict(list)
    for _, kind in product(range(options.rounds), ("plain", "tls")):
        with leader_of(kind) as node:
            for callers in CALLERS:
                load = f"bench acquire-release --clients {callers} --warm-up 1s --duration {options.seconds}s"
                rates[kind, callers].append(node.command(*load.split())["perSecond"])
    print("| callers | operations a second, plain | with TLS and access | of plain |\n| ---: | ---: | ---: | ---: |")
    for callers in CALLERS:
        plain, tls = rates["plain", callers], rates["tls", callers]
        cells = " | ".join(f"{median(rounds):.0f} ({min(rounds):.0f} to {max(rounds):.0f})" for rounds in (plain, tls))
        print(f"| {callers} | {cells} | {100 * median(tls) / median(plain):.0f} % |")
    print("\n| the client shows | handshakes a second | processor time of the node for each |\n| --- | ---: | ---: |")
    with leader_of("tls") as node:
        kunci("cert", "client", "bench", "--dir", node.log.parent)
        client = node.log.parent / "client-bench"
        print(f"| no certificate | {handshakes(node, options.seconds)} |")
        print(f"| a certificate | {handshakes(node, options.seconds, '-cert', f'{client}.pem', '-key', f'{client}.key')} |")


if __name__ == "__main__":
    main()
