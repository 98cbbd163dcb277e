#!/usr/bin/env python3
"""Checks, for every call of every protocol, that a caller who repeats it doesn't stall another caller."""

import argparse
import os
import re
import signal
import sys
import textwrap
from collections import Counter
from dataclasses import replace
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path += [str(HERE.parent / "foreign/harness"), str(HERE.parents[1] / "bed/python")]

from room import Room  # noqa: E402
from servers import BENCHMARK, TEST, Failed  # noqa: E402
from table import DANGEROUS, ROWS, zookeeper  # noqa: E402

CALLS = HERE / "calls.txt"


def parser() -> argparse.ArgumentParser:
    options = argparse.ArgumentParser(description=__doc__, epilog="KUNCI_BIN names the program.")
    options.add_argument("--check", action="store_true", help="only the most dangerous rows")
    options.add_argument("--benchmark", action="store_true", help="nodes with the default election timeout, and a renewal every 10 ms")
    options.add_argument("--write-calls", action="store_true", help="write calls.txt from the table, and leave")
    options.add_argument("--only", metavar="REGEX", default="", help="only the rows whose names match")
    options.add_argument("--costly", action="store_true", help="only the rows that stand for each kind of large work")
    options.add_argument("--seconds", type=float, default=1, help="the least time for each row (default: 1)")
    options.add_argument("--connections", metavar="N", type=int, default=200, help="the load's connections (default: 200)")
    options.add_argument("--open", action="store_true", help="no access control, so that both callers are the same source")
    return options


def calls() -> str:
    """The text of calls.txt, which the tests of the crates compare with the calls that the server has."""
    sent = {(row.wire, str(zookeeper.OPERATIONS[call]) if row.wire == "zookeeper" else call) for row in ROWS for call in row.calls}
    words = " ".join(sorted(f"{wire}:{call.replace(' ', '')}" for wire, call in sent))
    return f"# Written by `run.py --write-calls`.\n{textwrap.fill(words, 140, break_on_hyphens=False)}\n"


def main() -> None:
    options = parser().parse_args()
    if twice := [name for name, count in Counter(row.name for row in ROWS).items() if count > 1]:
        raise Failed(f"several rows are named {twice[0]}: add a note")
    if options.write_calls:
        CALLS.write_text(calls())
        return
    if CALLS.read_text() != calls():
        raise Failed("calls.txt differs from the table: run this with --write-calls")
    if options.check and options.open:
        parser().error("--check needs two separate callers: leave out --open")
    table = DANGEROUS if options.check else ROWS
    rows = [row for row in table if re.search(options.only, row.name) and (row.costly or not options.costly)]
    if not rows:
        parser().error("no row matches")
    if options.connections < 1 or not options.seconds > 0:
        parser().error("--connections and --seconds must be positive")
    room = Room()
    python = room.venv(HERE / "requirements.txt")
    if Path(sys.prefix) != python.parents[1]:
        os.execve(python, [str(python), *sys.argv], {**os.environ, "GRPC_ENABLE_FORK_SUPPORT": "0", "GRPC_VERBOSITY": "NONE"})

    # Only the virtual environment has the runner's libraries.
    from load import Extent
    from nodes import Nodes
    from runner import failures, raise_own_priority

    if options.benchmark:
        raise_own_priority()
    # The whole table writes more than `/dev/shm` may hold.
    profile = BENCHMARK if options.benchmark else replace(TEST, is_in_memory=options.check)
    nice, renew_every_seconds = (5, 0.01) if options.benchmark else (0, 0.1)
    logs, extent = room.new_run(), Extent(options.connections, options.seconds, nice)
    failed = failures(rows, partial(Nodes, logs, profile, "open" if options.open else "required"), extent, renew_every_seconds)
    print(f"of {len(rows)} rows and the control, {failed} failed; the nodes' logs are in {logs}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    # So that a time limit removes the nodes' data too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except (Failed, re.error) as failure:
        sys.exit(f"fairness: {failure}")
