"""Measures idle kunci and etcd with 100,000 locks in sessions, and then kills three leaders."""

import argparse
import json
import os
import resource
import select
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from servers import (
    BUILT,
    DIRECT,
    ETCD,
    KUNCI,
    KUNCI_BIN,
    Failure,
    Nodes,
    Server,
    etcd_leads,
    leader_among,
    output_of,
)

CLIENTS = 1000
# The sessions of each client, the locks of each session, and the TTL in seconds.
SHAPES = ((1, 100, 5), (100, 1, 30))
LEADERS_KILLED = 3
SECONDS_BETWEEN_KILLS = 5
ACQUIRE_SECONDS_MAX = 150


def kunci_leads(port: int) -> bool:
    """Whether the node at this port leads."""
    with DIRECT.open(f"http://127.0.0.1:{port}/livez", timeout=10) as answer:
        return bool(answer.headers.get("Kunci-Leader") == f"127.0.0.1:{port}")


def kunci_held(endpoint: str) -> int:
    """How many leases a node has."""
    with DIRECT.open(f"http://{endpoint}/metrics", timeout=10) as answer:
        return next(int(line.split()[1]) for line in answer if line.startswith(b"kunci_leases "))


def etcd_held(endpoint: str) -> int:
    """How many keys the cluster has."""
    all_keys = json.dumps({"key": "AA==", "range_end": "AA==", "count_only": True}).encode()
    with DIRECT.open(f"http://{endpoint}/v3/kv/range", all_keys, timeout=60) as answer:
        return int(json.load(answer).get("count", 0))


Leads = Callable[[int], bool]
SYSTEMS: dict[str, tuple[Server, str, Leads, Callable[[str], int]]] = {
    "kunci": (KUNCI, "kunci", kunci_leads, kunci_held),
    "etcd": (ETCD, "concurrency", etcd_leads, etcd_held),
}


def stat_fields(pid: int) -> list[str]:
    """The fields of /proc/PID/stat from the third on."""
    return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()


def processor_seconds(nodes: Nodes) -> float:
    """The user and system time of all nodes so far."""
    ticks = sum(int(field) for pid in nodes.pids() for field in stat_fields(pid)[11:13])
    return ticks / os.sysconf("SC_CLK_TCK")


def cores_used(nodes: Nodes, seconds: float) -> float:
    """The load of all nodes over the next seconds."""
    before = processor_seconds(nodes)
    time.sleep(seconds)
    return (processor_seconds(nodes) - before) / seconds


def largest_mib(nodes: Nodes) -> int:
    """The resident memory of the largest node."""
    return max(int(stat_fields(pid)[21]) for pid in nodes.pids()) * os.sysconf("SC_PAGE_SIZE") >> 20


def measure(system: str, shape: tuple[int, int, int], seconds: float) -> str:
    """Returns the row of one system and one shape."""
    (server, library, leads, held), (sessions, locks, ttl) = SYSTEMS[system], shape
    names = f"| {system} {server.version()} | {CLIENTS * sessions:,} of {ttl} s |"
    with server.nodes() as (nodes, _):
        endpoints = nodes.client_addresses
        ports = [int(endpoint.rsplit(":", 1)[1]) for endpoint in endpoints]
        if server is KUNCI:
            # One address may begin half of the sessions that the policy allows.
            output_of(KUNCI_BIN, "policy", "sessionsMax=250000", "--endpoints", endpoints[0])
        empty = cores_used(nodes, seconds)
        hold = f"{CLIENTS}:{sessions}:{locks}:{ttl}"
        command = [str(BUILT / "go/driver"), library, ",".join(endpoints), "hold", hold]
        with subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as driver:
            assert driver.stdout is not None
            if not select.select([driver.stdout], [], [], ACQUIRE_SECONDS_MAX)[0]:
                cores = cores_used(nodes, 2)
                driver.kill()
                taken = held(nodes.until(leader_among, ports, leads))
                return f"{names} {empty:.3f} | {cores:.3f} | gave up at {taken} locks |"
            if not driver.stdout.readline():
                raise Failure(f"the driver of {system} ended before it had all locks")
            time.sleep(ttl / 3)
            cores, mib = cores_used(nodes, seconds), largest_mib(nodes)
            for _ in range(LEADERS_KILLED):
                leader = endpoints.index(nodes.until(leader_among, ports, leads))
                nodes.kill_and_restart(leader, SECONDS_BETWEEN_KILLS)
            time.sleep(ttl + SECONDS_BETWEEN_KILLS)
            still_held = held(nodes.until(leader_among, ports, leads))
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
