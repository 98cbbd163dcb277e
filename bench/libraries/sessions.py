"""Measures idle kunci and etcd with 100,000 locks in sessions, and then kills three leaders."""

import argparse
import os
import resource
import select
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/bed/python"))

from cluster import Node, kunci
from servers import Ensemble, Failed, Server, http
from systems import BUILT, ETCD, KUNCI

CLIENTS = 1000
# The sessions of each client, the locks of each session, and the TTL in seconds.
SHAPES = ((1, 100, 5), (100, 1, 30))
LEADERS_KILLED = 3
SECONDS_BETWEEN_KILLS = 5
ACQUIRE_SECONDS_MAX = 150
# Each system, and the driver's name for its library.
SYSTEMS = {"kunci": (KUNCI, "kunci"), "etcd": (ETCD, "concurrency")}


def held(leader: Server) -> int:
    """How many leases kunci has, or how many keys etcd has."""
    if isinstance(leader, Node):
        return int(leader.metric("kunci_leases"))
    all_keys = {"key": "AA==", "range_end": "AA==", "count_only": True}
    return int(http(leader.port, "/v3/kv/range", all_keys).get("count", 0))


def stat_fields(pid: int) -> list[str]:
    """The fields of /proc/PID/stat from the third on."""
    return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()


def processor_seconds(nodes: Ensemble[Server]) -> float:
    """The user and system time of all nodes so far."""
    ticks = sum(int(field) for pid in nodes.process_ids() for field in stat_fields(pid)[11:13])
    return ticks / os.sysconf("SC_CLK_TCK")


def cores_used(nodes: Ensemble[Server], seconds: float) -> float:
    """The load of all nodes over the next seconds."""
    before = processor_seconds(nodes)
    time.sleep(seconds)
    return (processor_seconds(nodes) - before) / seconds


def largest_mib(nodes: Ensemble[Server]) -> int:
    """The resident memory of the largest node."""
    return max(int(stat_fields(pid)[21]) for pid in nodes.process_ids()) * os.sysconf("SC_PAGE_SIZE") >> 20


def measure(system: str, shape: tuple[int, int, int], seconds: float) -> str:
    """Returns the row of one system and one shape."""
    (server, library), (sessions, locks, ttl) = SYSTEMS[system], shape
    names = f"| {system} {server.version()} | {CLIENTS * sessions:,} of {ttl} s |"
    with server.running() as nodes:
        if server is KUNCI:
            # One address may begin half of the sessions that the policy allows.
            kunci("policy", "sessionsMax=250000", "--endpoints", nodes.endpoints)
        empty = cores_used(nodes, seconds)
        hold = f"{CLIENTS}:{sessions}:{locks}:{ttl}"
        command = [str(BUILT / "go/driver"), library, nodes.endpoints, "hold", hold]
        with subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as driver:
            assert driver.stdout is not None
            if not select.select([driver.stdout], [], [], ACQUIRE_SECONDS_MAX)[0]:
                cores = cores_used(nodes, 2)
                driver.kill()
                taken = held(nodes.leader())
                return f"{names} {empty:.3f} | {cores:.3f} | gave up at {taken} locks |"
            if not driver.stdout.readline():
                raise Failed(f"the driver of {system} ended before it had all locks")
            time.sleep(ttl / 3)
            cores, mib = cores_used(nodes, seconds), largest_mib(nodes)
            for _ in range(LEADERS_KILLED):
                leader = nodes.leader()
                leader.kill()
                time.sleep(SECONDS_BETWEEN_KILLS / 2)
                leader.spawn(leader.argv())
                time.sleep(SECONDS_BETWEEN_KILLS / 2)
            time.sleep(ttl + SECONDS_BETWEEN_KILLS)
            still_held = held(nodes.leader())
            lost = int(driver.communicate("\n")[0])
    return f"{names} {empty:.3f} | {cores:.3f} | {mib} | {lost} | {still_held} |"


def main() -> None:
    """Prints the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=list(SYSTEMS), default=list(SYSTEMS))
    parser.add_argument(
        "--ttl",
        type=int,
        choices=[ttl for _, _, ttl in SHAPES],
        help="only the sessions with this TTL",
    )
    parser.add_argument(
        "--seconds", type=float, default=20, help="how long the idle servers are measured"
    )
    options = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print("| server | sessions | cores, empty | cores | MiB | lost by clients | held by servers |")
    print("| --- | --- |" + " ---: |" * 5)
    for shape in (shape for shape in SHAPES if options.ttl in (None, shape[2])):
        for system in options.only:
            print(measure(system, shape, options.seconds), flush=True)


if __name__ == "__main__":
    main()
