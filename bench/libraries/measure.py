"""Measures each library on a fresh server of its own, and prints one Markdown table."""

import argparse
import os
import signal
import statistics
import sys
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/bed/python"))

from servers import Failed, output_of
from systems import BUILT, DRIVERS, ETCD, KUNCI, REDIS_DEFAULT, REDIS_SYNCING, REDIS_THREE, ZOOKEEPER, System

OPERATIONS_IN_A_CYCLE = 2
DRIVER_SPARE_SECONDS = 180


@dataclass(frozen=True)
class Row:
    """One library on one server. `key` is the driver's name for the library."""

    language: str
    key: str
    library: str
    server: System

    def __str__(self) -> str:
        return f"{self.language} {self.library} on {self.server.name}, {self.server.promise}"

    def warm_up_seconds(self) -> float:
        """Code that is compiled while it runs needs longer, and ZooKeeper's three nodes are such code too."""
        return 20 if self.server is ZOOKEEPER else {"Java": 15, "TypeScript": 2}.get(self.language, 0.5)


@dataclass(frozen=True)
class Round:
    """A line of a driver's output."""

    cycles: float
    seconds: float
    processor_seconds: float

    def rate(self) -> float:
        return self.cycles / self.seconds

    def microseconds(self) -> float:
        """Returns the driver's processor time for an operation: an acquire or a release."""
        return self.processor_seconds / (self.cycles * OPERATIONS_IN_A_CYCLE) * 1e6


RAW = Row("Go", "raw", "none: the raw protocol", KUNCI)
ROWS = [RAW] + [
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
        ("Java", "kunci-futures", "**kunci-client**, futures", [KUNCI]),
        ("Java", "curator", "Curator", [ZOOKEEPER]),
        ("Java", "redisson", "Redisson", [REDIS_SYNCING, REDIS_DEFAULT]),
        ("Java", "shedlock-kunci", "ShedLock, **kunci's provider**", [KUNCI]),
        ("Java", "shedlock-redis", "ShedLock, its Redis provider", [REDIS_SYNCING, REDIS_DEFAULT]),
    ]
    for server in servers
]


def measure(row: Row, options: argparse.Namespace) -> list[list[Round]]:
    """Returns the rounds of each number of callers."""
    # The warm-up alternates as the rounds do: a JIT discards code when it first meets another kind of load.
    weights = [(callers, min(callers, 4)) for callers in options.callers] * 2
    step = row.warm_up_seconds() * options.warm_up / sum(weight for _, weight in weights)
    warm_up = [(callers, step * weight) for callers, weight in weights]
    phases = warm_up + [(callers, options.seconds) for callers in options.callers] * options.rounds
    arguments = [f"{callers}:{round(seconds * 1000)}" for callers, seconds in phases]
    seconds_max = sum(seconds for _, seconds in phases) + DRIVER_SPARE_SECONDS
    with row.server.running() as servers:
        printed = output_of(*DRIVERS[row.language], row.key, row.server.endpoints(servers), *arguments, seconds=seconds_max)
    lines = printed.splitlines()
    if len(lines) != len(phases):
        raise Failed(f"the driver printed {len(lines)} lines, expected {len(phases)}:\n{printed}")
    rounds = [Round(*map(float, line.split()[:3])) for line in lines[len(warm_up) :]]
    if any(each.cycles == 0 for each in rounds):
        raise Failed("a round ended before its first cycle began: raise --seconds")
    return [rounds[column :: len(options.callers)] for column in range(len(options.callers))]


def table(rows: list[Row], options: argparse.Namespace) -> str:
    # Asking for the versions first finds a missing server before anything is measured.
    versions = {server: server.version() for server in {row.server for row in rows}}
    figures = [f"{callers} caller{'s' * (callers > 1)}" for callers in options.callers] + ["of raw", "µs"]
    lines = [
        f"| language | library | server | a granted lock is | {' | '.join(figures)} |",
        "| --- " * 4 + "| ---: " * len(figures) + "|",
    ]
    raw_rate = None
    for row in rows:
        print(row, file=sys.stderr)
        cells = [row.language, row.library, f"{row.server.name} {versions[row.server]}", row.server.promise]
        columns = measure(row, options)
        for callers, rounds in zip(options.callers, columns):
            rates = [each.rate() for each in rounds]
            print(f"{callers:4}:", *map(round, rates), file=sys.stderr)
            cells.append(f"{statistics.median(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})")
        rate = statistics.median(map(Round.rate, columns[-1]))
        if row is RAW:
            raw_rate = rate
        cells.append(f"{100 * rate / raw_rate:.0f} %" if raw_rate and row.server is KUNCI else "")
        cells.append(f"{statistics.median(map(Round.microseconds, columns[-1])):.1f}")
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + (
        f"\n\nCycles a second: the median of {options.rounds} rounds of {options.seconds:g} s, with the lowest and the"
        f" highest.\nThe last two columns are for {figures[-3]}: the share of the raw protocol's rate, and the client's"
        " processor time for an operation."
        f"\nThe library and all nodes of its server shared {len(os.sched_getaffinity(0))} cores and one disk."
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh measure", description=__doc__)
    parser.add_argument(
        "--callers", type=int, nargs="+", default=[1, 64, 512], metavar="N", help="the columns (default: %(default)s)"
    )
    parser.add_argument("--seconds", type=float, default=0.7, help="the length of a round (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds for each figure (default: %(default)s)")
    parser.add_argument("--warm-up", type=float, default=1, metavar="FACTOR", help="multiplies each warm-up")
    parser.add_argument("--only", default="", metavar="TEXT", help="only rows with this text, such as java or etcd")
    parser.add_argument("--without", nargs="+", default=[], metavar="TEXT", help="no rows with any of these texts")
    options = parser.parse_args()
    if min(options.seconds, options.rounds, *options.callers) <= 0 or options.warm_up < 0:
        parser.error("--callers, --seconds and --rounds must be above 0, and --warm-up at least 0")
    rows = [row for row in ROWS if options.only.lower() in str(row).lower()]
    if not rows:
        parser.error(f"no row has the text {options.only!r}: name a language, a library or a server")
    rows = [row for row in rows if not any(text.lower() in str(row).lower() for text in options.without)]
    if not rows:
        parser.error("--without leaves no row: name fewer texts")
    if not BUILT.is_dir():
        sys.exit(f"found no drivers in {BUILT}: build them with `run.sh prepare`")
    # TERM becomes an exception, so that the servers are stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        print(table(rows, options))
    except Failed as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit("stopped before the table was complete")


if __name__ == "__main__":
    main()
