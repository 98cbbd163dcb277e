"""Measures each library on a fresh server of its own, and prints one Markdown table."""

import argparse
import os
import signal
import statistics
import sys
from dataclasses import dataclass

from servers import BUILT, ETCD, KUNCI, REDIS_DEFAULT, REDIS_SYNCING, REDIS_THREE, ZOOKEEPER, Failure, Server, output_of

CALLERS = (1, 64)
DRIVER_SPARE_SECONDS = 180
DRIVERS = {
    "Python": (BUILT / "python/venv/bin/python", BUILT / "python/driver.py"),
    "TypeScript": ("node", BUILT / "typescript/driver.mjs"),
    "Go": (BUILT / "go/driver",),
    "Java": ("java", "-cp", f"{BUILT}/java/classes:{BUILT}/java/jars/*", "Driver"),
}


@dataclass(frozen=True)
class Row:
    """One library on one server. `key` is the driver's name for the library."""

    language: str
    key: str
    library: str
    server: Server

    def __str__(self) -> str:
        return f"{self.language} {self.library} on {self.server.name}, {self.server.promise}"

    def warm_up_seconds(self) -> float:
        """Code that is compiled while it runs needs longer, and ZooKeeper's three nodes are such code too."""
        return 20 if self.server is ZOOKEEPER else {"Java": 9, "TypeScript": 2}.get(self.language, 0.5)


ROWS = [
    Row(language, key, library, server)
    for language, key, library, servers in [
        ("Python", "kunci", "**kunci-client**", [KUNCI]),
        ("Python", "etcd3", "python-etcd3", [ETCD]),
        ("Python", "redis", "redis-py", [REDIS_SYNCING, REDIS_DEFAULT]),
        ("Python", "kunci-asyncio", "**kunci-client**, asyncio", [KUNCI]),
        ("Python", "redis-asyncio", "redis-py, asyncio", [REDIS_SYNCING, REDIS_DEFAULT]),
        ("TypeScript", "kunci", "**kunci-client**", [KUNCI]),
        ("TypeScript", "redlock", "node-redlock", [REDIS_THREE, REDIS_SYNCING, REDIS_DEFAULT]),
        ("Go", "kunci", "**kunci-client**", [KUNCI]),
        ("Go", "concurrency", "etcd's `concurrency`", [ETCD]),
        ("Java", "kunci", "**kunci-client**", [KUNCI]),
        ("Java", "curator", "Curator", [ZOOKEEPER]),
        ("Java", "redisson", "Redisson", [REDIS_SYNCING, REDIS_DEFAULT]),
        ("Java", "shedlock-kunci", "ShedLock, **kunci's provider**", [KUNCI]),
        ("Java", "shedlock-redis", "ShedLock, its Redis provider", [REDIS_SYNCING, REDIS_DEFAULT]),
    ]
    for server in servers
]


def measure(row: Row, options: argparse.Namespace) -> list[list[float]]:
    """Returns, for each number of callers, the cycles a second of each round."""
    # The warm-up alternates as the rounds do: a JIT discards code when it first meets another kind of load.
    warm_up_seconds = row.warm_up_seconds() * options.warm_up
    warm_up = [(callers, warm_up_seconds * share) for callers, share in zip(CALLERS * 2, (0.1, 0.4, 0.2, 0.3))]
    phases = warm_up + [(callers, options.seconds) for callers in CALLERS] * options.rounds
    arguments = [f"{callers}:{round(seconds * 1000)}" for callers, seconds in phases]
    seconds_max = sum(seconds for _, seconds in phases) + DRIVER_SPARE_SECONDS
    with row.server.running() as endpoints:
        printed = output_of(*DRIVERS[row.language], row.key, ",".join(endpoints), *arguments, seconds_max=seconds_max)
    lines = printed.splitlines()
    if len(lines) != len(phases):
        raise Failure(f"the driver printed {len(lines)} lines, expected {len(phases)}:\n{printed}")
    rates = [float(line) for line in lines[len(warm_up) :]]
    if 0 in rates:
        raise Failure("a round ended before its first cycle began: raise --seconds")
    return [rates[column :: len(CALLERS)] for column in range(len(CALLERS))]


def table(rows: list[Row], options: argparse.Namespace) -> str:
    # Asking for the versions first finds a missing server before anything is measured.
    versions = {server: server.version() for server in {row.server for row in rows}}
    lines = [
        "| language | library | server | a granted lock is | 1 caller | 64 callers |",
        "| --- | --- | --- | --- | ---: | ---: |",
    ]
    for row in rows:
        print(row, file=sys.stderr)
        cells = [row.language, row.library, f"{row.server.name} {versions[row.server]}", row.server.promise]
        for callers, rates in zip(CALLERS, measure(row, options)):
            print(f"{callers:4}:", *map(round, rates), file=sys.stderr)
            cells.append(f"{statistics.median(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})")
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + (
        f"\n\nCycles a second: the median of {options.rounds} rounds of {options.seconds:g} s, with the lowest and the"
        f" highest.\nThe library and all nodes of its server shared {len(os.sched_getaffinity(0))} cores and one disk."
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh measure", description=__doc__)
    parser.add_argument("--seconds", type=float, default=0.7, help="the length of a round (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds for each figure (default: %(default)s)")
    parser.add_argument("--warm-up", type=float, default=1, metavar="FACTOR", help="multiplies each warm-up")
    parser.add_argument("--only", default="", metavar="TEXT", help="only rows with this text, such as java or etcd")
    options = parser.parse_args()
    if options.seconds <= 0 or options.rounds <= 0 or options.warm_up < 0:
        parser.error("--seconds and --rounds must be above 0, and --warm-up at least 0")
    rows = [row for row in ROWS if options.only.lower() in str(row).lower()]
    if not rows:
        parser.error(f"no row has the text {options.only!r}: name a language, a library or a server")
    if not BUILT.is_dir():
        sys.exit(f"found no drivers in {BUILT}: build them with `run.sh prepare`")
    # TERM becomes an exception, so that the servers are stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        print(table(rows, options))
    except Failure as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit("stopped before the table was complete")


if __name__ == "__main__":
    main()
