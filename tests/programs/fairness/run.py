#!/usr/bin/env python3
"""Checks, for every call of every protocol, that a caller who repeats it doesn't stall another caller."""

import argparse
import os
import re
import shutil
import sys
import unittest
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1] / "foreign/harness"))

from room import Failed, Room  # noqa: E402
from served import mismatches  # noqa: E402
from table import DANGEROUS, ROWS  # noqa: E402


def parser() -> argparse.ArgumentParser:
    options = argparse.ArgumentParser(description=__doc__, epilog="KUNCI_BIN names the program.")
    options.add_argument("--check", action="store_true", help="only the most dangerous rows, judged by elections and lost leases")
    options.add_argument("--only", metavar="REGEX", default="", help="only the rows whose names match")
    options.add_argument("--costly", action="store_true", help="only the rows that stand for each kind of large work")
    options.add_argument("--seconds", type=float, help="the least time for each row (default: 1, and 2 with --check)")
    options.add_argument("--connections", metavar="N", type=int, default=200, help="the load's connections (default: 200)")
    options.add_argument("--open", action="store_true", help="no access control, so that both callers are the same source")
    return options


def main() -> None:
    options = parser().parse_args()
    if faults := mismatches(ROWS):
        raise Failed("\n".join(faults))
    if options.seconds is None:
        options.seconds = 2 if options.check else 1
    if options.check and options.open:
        parser().error("--check needs two separate callers: leave out --open")
    table = DANGEROUS if options.check else ROWS
    rows = [row for row in table if re.search(options.only, row.name) and (row.costly or not options.costly)]
    program = shutil.which(os.environ.get("KUNCI_BIN", ""))
    if not program:
        parser().error("KUNCI_BIN must name the program kunci")
    if not rows:
        parser().error("no row matches")
    if options.connections < 1 or not options.seconds > 0:
        parser().error("--connections and --seconds must be positive")
    room = Room()
    python = room.venv(Path(__file__).resolve().with_name("requirements.txt"))
    if Path(sys.prefix) != python.parents[1]:
        os.execve(python, [str(python), *sys.argv], {**os.environ, "GRPC_ENABLE_FORK_SUPPORT": "0", "GRPC_VERBOSITY": "NONE"})

    # Only the virtual environment has the runner's libraries.
    import events
    from load import Extent
    from runner import failures

    logs = room.new_run()
    if options.check:
        print(f"every call is in one of the {len(ROWS)} rows", flush=True)
        if not unittest.main("test_excuses", argv=sys.argv[:1], exit=False).result.wasSuccessful():
            raise Failed("a test in test_excuses.py has failed")
        if not events.passes(rows, logs, Path(program), Extent(options.connections, options.seconds, answered_within_seconds=2)):
            raise Failed(f"the last row has failed on two clusters; the nodes' logs are in {logs}")
        return
    failed = failures(rows, logs, Path(program), "open" if options.open else "required", Extent(options.connections, options.seconds))
    print(f"{len(rows) - failed} of {len(rows)} rows pass; the nodes' logs are in {logs}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    try:
        main()
    except (Failed, re.error) as failure:
        sys.exit(f"fairness: {failure}")
