"""Times each feature of kunci through each interface beside a comparison, and prints the ratios, worst first.

bench/wide/README.md describes the method.
"""

import argparse
import os
import re
import resource
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[2] / "tests" / name) for name in ("programs/foreign/harness", "bed/python")]

import pages  # noqa: E402
from drivers import command_of  # noqa: E402
from rows import ROWS, Row, Sample, Side  # noqa: E402
from servers import Failed, ZooKeeper, output_of  # noqa: E402
from systems import Running, System  # noqa: E402


@dataclass(frozen=True)
class Result:
    row: Row
    # The figure of each round, for each side.
    figures: list[list[float]]

    def ratio(self) -> float:
        return ratio_of(*map(median, self.figures))

    def shortfall(self) -> float:
        """The factor by which the row is worse than its aim, or else than its comparison."""
        factor = self.ratio() / (self.row.aim or 1)
        return 1 / factor if self.row.measure.is_more_better else factor

    def __str__(self) -> str:
        own, other, *_ = [*(shown(median(side)) for side in self.figures), ""]
        ratios = list(map(ratio_of, *self.figures))
        rounds = f"{shown(min(ratios))} to {shown(max(ratios))}" if len(ratios) > 1 else ""
        aim = f"{'≥' if self.row.measure.is_more_better else '≤'} {self.row.aim:.2g}" if self.row.aim else ""
        if self.row.aim and self.shortfall() > 1:
            aim += ", **missed**"
        return f"| {self.row} | {own} | {other} | {shown(self.ratio())} | {rounds} | {aim} |"


def ratio_of(own: float, other: float = 1) -> float:
    return own / other


def shown(figure: float) -> str:
    return f"{figure:,.{0 if figure >= 100 else 1 if figure >= 10 else 2 if figure >= 0.1 else 3}f}"


class Lab:
    """Runs the systems of one row at a time, so that no others take processor time."""

    def __init__(self, programs: dict[str, Path]) -> None:
        self.programs = programs
        self.running: dict[System, Running] = {}

    def keep_only(self, systems: list[System]) -> None:
        for system in self.running.keys() - systems:
            self.running.pop(system).close()

    def measure(self, row: Row, options: argparse.Namespace) -> Result:
        sides = row.sides()
        self.keep_only([] if row.measure.needs_new_systems else [side.system for side in sides])
        for side in sides:
            if side.system not in self.running:
                self.running[side.system] = Running(side.system, self.programs)
                self.running[side.system].start()
            side.load.warm_up(self.running[side.system], side.at)
        rounds = [[self.sample(side, row.seconds or options.seconds) for side in sides] for _ in range(row.rounds or options.rounds)]
        return Result(row, [[row.measure.of(sample) for sample in side] for side in zip(*rounds, strict=True)])

    def sample(self, side: Side, seconds: float) -> Sample:
        system = self.running[side.system]
        before = system.processor_seconds()
        done = side.load.run(system, side.at, seconds)
        if not done.operations:
            raise Failed("a round ended before its first operation: raise --seconds")
        return Sample(done.operations, done.seconds, done.client_seconds, system.processor_seconds() - before, system.resident_mib())


def setup(options: argparse.Namespace) -> str:
    """The machine and the versions."""
    commands = {
        "kunci": [options.kunci, "--version"],
        "Redis": ["redis-server", "--version"],
        "etcd": ["etcd", "--version"],
        "ZooKeeper": ["java", "-cp", ZooKeeper.JAR, "org.apache.zookeeper.Version"],
    }
    versions = ", ".join(name + " " + re.findall(r"\d+\.\d+\.\d+", output_of(*argv))[0] for name, argv in commands.items())
    model = "".join(re.findall(r"model name\s*:( .*)", Path("/proc/cpuinfo").read_text())[:1])
    rounds = f"Most rows have {options.rounds} rounds of {options.seconds:g} s."
    return f"The machine had {len(os.sched_getaffinity(0))}{model} cores. The servers were {versions}. {rounds}"


def parse() -> tuple[argparse.Namespace, list[Row]]:
    parser = argparse.ArgumentParser(prog="cargo xtask bench wide", description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("--kunci", type=Path, metavar="PROGRAM", help="the program to measure; without it, xtask makes a source install")
    add("--released", type=Path, metavar="PROGRAM", help="a source install of release 0.4.0; xtask makes one unless --kunci is given")
    add("--only", action="append", metavar="TEXT", help="only the rows with this text, in upper or lower case; may be repeated")
    add("--without", action="append", default=[], metavar="TEXT", help="no rows with this text; may be repeated")
    add("--seconds", type=float, default=0.4, help="the length of a round (%(default)s)")
    add("--rounds", type=int, default=3, help="the rounds of each side of a row (%(default)s)")
    add("--list", action="store_true", help="print the rows, and measure nothing")
    add("--write", action="store_true", help="write the figures into bench/wide/README.md and the README, if no row fails")
    options = parser.parse_args()

    def has(row: Row, texts: list[str]) -> bool:
        return any(text.lower() in str(row).lower() for text in texts)

    rows = [row for row in ROWS if has(row, options.only or [""]) and not has(row, options.without)]
    if not rows:
        parser.error("--only and --without leave no row: --list alone prints all rows")
    if not (0.01 <= options.seconds <= 600 and options.rounds >= 1):
        parser.error("--seconds must be from 0.01 to 600, and --rounds at least 1")
    if options.write and (len(rows) < len(ROWS) or not options.released):
        parser.error("--write needs all rows: give --released, and leave out --only and --without")
    if not (options.kunci or options.list):
        parser.error("name the program to measure with --kunci")
    for program in filter(None, (options.kunci, options.released)):
        if not (program.is_file() and os.access(program, os.X_OK)):
            parser.error(f"{program} is not a program")
    return options, rows


def measure_all(rows: list[Row], options: argparse.Namespace) -> tuple[list[Result], list[str]]:
    """Returns the results, and a line for each row that has failed."""
    lab = Lab({name: program.resolve() for name in ("kunci", "released") if (program := getattr(options, name))})
    for language in sorted({"Go"}.union(*(side.load.languages() for row in rows for side in row.sides()))):
        print(f"building the {language} driver", file=sys.stderr)
        # The rows that need this driver fail with the same cause.
        with suppress(Failed):
            command_of(language)
    results, failures, began = [], [], time.monotonic()
    try:
        for row in rows:
            if any(side.system.program not in lab.programs for side in row.sides()):
                print(f"left out, because --released names no program: {row}")
                continue
            try:
                results.append(lab.measure(row, options))
                print(f"{time.monotonic() - began:4.0f} s {results[-1]}", file=sys.stderr)
            except (Failed, OSError, ValueError, subprocess.SubprocessError) as failure:
                failures.append(f"FAILED: {row}: {failure}")
                print(failures[-1], file=sys.stderr)
                lab.keep_only([])
    finally:
        lab.keep_only([])
    return results, failures


def main() -> int:
    options, rows = parse()
    if options.list:
        print(*rows, sep="\n")
        return 0
    if options.write:
        pages.check()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    results, failures = measure_all(rows, options)
    results.sort(key=lambda result: (not result.row.aim, -result.shortfall()))
    table = "\n".join([pages.HEAD, *map(str, results)])
    print(table, *failures, sep="\n")
    if options.write and not failures:
        pages.write(setup(options), table)
    return 1 if failures else 0


if __name__ == "__main__":
    # TERM becomes an exception, so that the servers' data is removed.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except Failed as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit("stopped before the table was complete")
