#!/usr/bin/env python3
"""Checks that no load within the default limits takes a node beyond the advised 2 GiB of memory."""

import argparse
import re
import resource
import ssl
import sys
import tempfile
import threading
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[2] / "bed/python"))

from cluster import Cluster, Node  # noqa: E402
from crowd import Crowd, http, resp  # noqa: E402
from loads import LOADS, MIXTURES  # noqa: E402
from servers import Failed, until  # noqa: E402

MIB = 1 << 20
CAP_BYTES = 2048 * MIB
# After a load, a node may keep this much and a quarter of what the load took: its events, caches and remembered requests.
KEPT_BYTES = 96 * MIB
DESCRIPTORS = 65_536
# The descriptors of this process and of a node that are no load's connections.
OTHER_DESCRIPTORS = 500


def memory(node: Node, field: str) -> int:
    """A field of the process's status, in bytes. A process that has ended has none."""
    status = Path(f"/proc/{node.running().pid}/status").read_text()
    return sum(1024 * int(kib) for kib in re.findall(rf"{field}:\s+(\d+)", status))


class Holders:
    """Holds a lock through the native protocol, HTTP and Redis. While it is open, a thread renews them and enforces the cap."""

    def __init__(self, cluster: Cluster, tls: ssl.SSLContext | None) -> None:
        self.nodes, self.crowd = cluster.nodes, Crowd(tls)
        leader = cluster.leader()
        self.native, self.http, self.redis = (self.crowd.connect(node) for node in (leader, cluster.follower(), leader))
        self.native_id = re.findall(r"lease=(\S+)", self.native.ask(b"A held/native 600 try\n").decode())[0]
        granted = self.http.ask(http("POST /locks/held/acquire", '{"clientId":"holder","leaseDurationMs":600000}'), b"}")
        self.http_proof = "{" + re.findall(r'"leaseId":"[^"]+"', granted.decode())[0] + "}"
        self.redis.ask(resp("SET", "held/redis", "holder", "EX", "600"))
        self.faults: list[str] = []
        self.done = threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        self.thread.start()

    def watch(self) -> None:
        while not self.done.wait(0.2) and not self.faults:
            for node in self.nodes:
                if memory(node, "VmHWM") > CAP_BYTES:
                    self.faults.append("a node went beyond the cap, and was killed")
                    node.running().kill()
            try:
                self.renew()
            except OSError as error:
                self.faults.append(f"a renewal got no answer: {error}")

    def expect(self, *pairs: tuple[bytes, bytes]) -> None:
        self.faults += [f"a holder got {answer[-300:]!r}: expected {start!r}" for answer, start in pairs if not answer.startswith(start)]

    def renew(self) -> None:
        self.expect(
            (self.native.ask(f"N held/native {self.native_id}\n".encode()), b"N N"),
            (self.http.ask(http("POST /locks/held/renew", self.http_proof), b"}"), b"HTTP/1.1 200"),
            (self.redis.ask(resp("EXPIRE", "held/redis", "600")), b":1"),
        )

    def release(self) -> None:
        """Renews once more, and releases. Fails if anything has gone wrong since the locks were taken."""
        self.done.set()
        self.thread.join()
        self.renew()
        self.expect(
            (self.native.ask(f"R held/native {self.native_id}\n".encode()), b"R R"),
            (self.http.ask(http("POST /locks/held/release", self.http_proof), b"}"), b"HTTP/1.1 200"),
            (self.redis.ask(resp("DEL", "held/redis")), b":1"),
        )
        if self.faults:
            raise Failed(self.faults[0])

    def close(self) -> None:
        self.done.set()
        self.crowd.close()


def check(names: Sequence[str], cluster: Cluster, tls: ssl.SSLContext | None, scale: float) -> str:
    """Puts the loads on a cluster, each on top of those before it. Returns the figures."""
    leader, follower = cluster.leader(), cluster.follower()
    other = next(node for node in cluster.nodes if node not in (leader, follower))
    before = [memory(node, "RssAnon") for node in cluster.nodes]
    connections_left = resource.getrlimit(resource.RLIMIT_NOFILE)[0] - OTHER_DESCRIPTORS
    is_whole, crowds = scale >= 1, []
    with ExitStack() as stack:
        holders = stack.enter_context(closing(Holders(cluster, tls)))
        for name in names:
            load = LOADS[name]
            crowds.append(crowd := stack.enter_context(closing(Crowd(tls))))
            if load.is_missed:
                other.pause()
            for step in range(max(1, int(scale * load.count / load.per_step))):
                if holders.faults or len(crowd.peers) >= connections_left:
                    is_whole = False
                    break
                load.step(crowd, follower if load.is_at_follower else leader, step)
            connections_left -= len(crowd.peers)
            if load.is_missed:
                other.resume()
                until("the paused node takes a snapshot", lambda: holders.faults or other.metric("kunci_snapshots_received_total"), 300)
        holders.release()
        refused = sum(peer.was_refused() for crowd in crowds for peer in crowd.peers)
    shortages = sum(int(node.metric("kunci_client_memory_shortages_total")) for node in cluster.nodes)
    if is_whole and not refused and not shortages:
        raise Failed("nothing was refused, so the load hasn't reached a limit")
    peaks = [memory(node, "VmHWM") for node in cluster.nodes]
    for node, first, peak in zip(cluster.nodes, before, peaks, strict=True):
        node.check()
        if peak > CAP_BYTES:
            raise Failed(f"a node took {peak // MIB} MiB")
        if not any(LOADS[name].is_stored for name in names):
            kept_max = first + KEPT_BYTES + (peak - first) // 4
            until(f"a node gives its {peak // MIB} MiB back", lambda: memory(node, "RssAnon") <= kept_max)  # noqa: B023
    after = max(memory(node, "RssAnon") for node in cluster.nodes)
    figures = f"peak {max(peaks) // MIB:4} MiB, then {after // MIB:4} MiB, {refused:5} connections refused, {shortages:6} shortages"
    return figures if is_whole else f"{figures} (only a part of the load)"


def main() -> int:
    rows = {**{name: (name,) for name, load in LOADS.items() if not load.is_missed}, **MIXTURES}
    parser = argparse.ArgumentParser(description=__doc__, epilog="KUNCI_BIN names the program.")
    parser.add_argument("--only", default="", metavar="PATTERN", help=f"only the rows that match, of: {', '.join(rows)}")
    parser.add_argument("--scale", type=float, default=1, help="the share of each load; below 1, no refusal is expected")
    parser.add_argument("--tls", action="store_true", help="clients and members use TLS")
    options = parser.parse_args()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(hard, DESCRIPTORS),) * 2)
    logs, failures = Path(tempfile.mkdtemp(prefix="kunci-memory-")), 0
    for row in filter(re.compile(options.only).search, rows):
        cluster, tls = Cluster(logs), None
        if options.tls:
            cluster.secure(logs / row)
            ca = logs / row / "ca.pem"
            cluster.forming, tls = ("--ca", ca, "--open"), ssl.create_default_context(cafile=ca)
            cluster.use_access("--ca", ca)
        try:
            with cluster:
                print(f"ok     {row:22} {check(rows[row], cluster, tls, options.scale)}", flush=True)
        except (Failed, OSError) as error:
            failures += 1
            print(f"FAILED {row:22} {error}; the nodes' logs are in {logs}", flush=True)
    return min(failures, 1)


if __name__ == "__main__":
    sys.exit(main())
