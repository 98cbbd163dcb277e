"""Measures each kind of lock with all callers on one name, on kunci and beside it, and prints one Markdown table."""

import argparse
import os
import signal
import statistics
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/bed/python"))

from servers import Failed
from sessions import processor_seconds
from systems import BUILT, DRIVERS, ETCD, KUNCI, REDIS_SYNCING, ZOOKEEPER, System

# The callers of a phase finish their last cycle. A driver that needs this much longer in total has stalled.
SPARE_SECONDS = 60
ALL_PROTOCOLS = replace(KUNCI, options=(*KUNCI.options, "--protocols=http,native,redis,etcd,zookeeper"))


@dataclass(frozen=True)
class Row:
    """One kind of lock on one server. `kind` is the driver's name for it."""

    lock: str
    kind: str
    server: System

    def __str__(self) -> str:
        return f"{self.lock} | {self.server.name}{', a name each' * (not self.kind.startswith('hot-'))}"


@dataclass(frozen=True)
class Phase:
    rate: float
    failures: int
    server_microseconds: float


def beside(lock: str, kind: str, other: System) -> list[Row]:
    return [Row(lock, f"hot-{kind}", server) for server in (ALL_PROTOCOLS, other)]


def beside_own_names(lock: str, kind: str) -> list[Row]:
    return [Row(lock, f"hot-{kind}", ALL_PROTOCOLS), Row(lock, kind, ALL_PROTOCOLS)]


ROWS = [
    *beside_own_names("kunci's exclusive lock", "kunci-mutex"),
    *beside_own_names("kunci's shared lock", "kunci-read"),
    *beside_own_names("kunci's permit", "kunci-permit"),
    *beside_own_names("one Redis script", "redisson-script"),
    Row("one Redis script", "hot-redisson-script", REDIS_SYNCING),
    *beside("Redisson's lock", "redisson-mutex", REDIS_SYNCING),
    *beside("Redisson's fair lock", "redisson-fair", REDIS_SYNCING),
    *beside("Redisson's read lock", "redisson-read", REDIS_SYNCING),
    *beside("Redisson's semaphore", "redisson-permit", REDIS_SYNCING),
    *beside("etcd's mutex", "etcd-mutex", ETCD),
    *beside("Curator's mutex", "curator-mutex", ZOOKEEPER),
    *beside("Curator's read lock", "curator-read", ZOOKEEPER),
    *beside("Curator's semaphore", "curator-permit", ZOOKEEPER),
]


def run_phases(row: Row, phases: list[tuple[int, float]]) -> Iterator[Phase]:
    """Yields the result of each phase. It yields fewer if the driver stalls."""
    arguments = [f"{callers}:{round(seconds * 1000)}" for callers, seconds in phases]
    with row.server.running() as servers:
        endpoints = servers.endpoints if "kunci" in row.kind or row.server is REDIS_SYNCING else servers.leader().address
        argv = [*DRIVERS["Go" if "etcd" in row.kind else "Java"], row.kind, endpoints, *arguments]
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as driver:
            stalled = threading.Timer(sum(seconds for _, seconds in phases) + SPARE_SECONDS, driver.kill)
            stalled.start()
            try:
                used = processor_seconds(servers)
                for line in driver.stdout or ():
                    cycles, seconds, _, *failures = map(float, line.split())
                    used_before, used = used, processor_seconds(servers)
                    yield Phase(cycles / seconds, int(sum(failures)), (used - used_before) / max(cycles, 1) * 1e6)
                if driver.wait() > 0:
                    raise Failed(f"the driver of {row} has failed")
            finally:
                stalled.cancel()
                driver.kill()


def cell(rounds: list[Phase]) -> str:
    if not rounds:
        return "stalled"
    rate = statistics.median(each.rate for each in rounds)
    cost = statistics.median(each.server_microseconds for each in rounds)
    failures = sum(each.failures for each in rounds)
    return f"{rate:,.0f} ({cost:,.0f} µs)" + (f", {failures:,} failed" if failures else "")


def line_of(row: Row, options: argparse.Namespace) -> str:
    # ZooKeeper's three nodes compile their code while they run, and need about a minute to reach their speed.
    warm_up = [(min(options.callers), options.warm_up * (6 if "curator" in row.kind else 1))]
    measured = [(callers, options.seconds) for callers in options.callers for _ in range(options.rounds)]
    results = list(run_phases(row, warm_up + measured))[len(warm_up) :]
    starts = range(0, len(measured), options.rounds)
    return f"| {row} | {' | '.join(cell(results[start : start + options.rounds]) for start in starts)} |"


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh hot", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--callers", type=int, nargs="+", default=[10, 100, 1000], metavar="N", help="the columns")
    parser.add_argument("--seconds", type=float, default=1, help="the length of a round")
    parser.add_argument("--rounds", type=int, default=3, help="rounds for each figure")
    parser.add_argument("--warm-up", type=float, default=10, help="seconds of load before the first round; six times that for Curator")
    parser.add_argument("--only", nargs="+", default=[""], metavar="TEXT", help="only rows with one of these texts, such as curator")
    options = parser.parse_args()
    if min(options.seconds, options.rounds, options.warm_up, *options.callers) <= 0:
        parser.error("--callers, --seconds, --rounds and --warm-up must be above 0")
    rows = [row for row in ROWS if any(text.lower() in str(row).lower() for text in options.only)]
    if not rows:
        parser.error(f"no row has one of the texts {options.only}: name a library, a lock or a server")
    if not BUILT.is_dir():
        sys.exit(f"found no drivers in {BUILT}: build them with `run.sh prepare go java`")
    # TERM becomes an exception, so that the servers are stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"| lock | server | {' | '.join(f'{callers:,} callers' for callers in options.callers)} |")
    print("| --- | --- |" + " ---: |" * len(options.callers))
    try:
        for row in rows:
            print(line_of(row, options), flush=True)
    except Failed as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit("stopped before the table was complete")
    print(
        f"\nCycles a second, and the servers' processor time for a cycle: medians of {options.rounds} rounds of {options.seconds:g} s."
        f"\nThe callers and all nodes shared {len(os.sched_getaffinity(0))} cores and one disk."
    )


if __name__ == "__main__":
    main()
