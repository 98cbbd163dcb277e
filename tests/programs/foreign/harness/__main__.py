"""Runs unchanged lock clients against a server: `python3 harness redis HOST PORT [SUITE…]`.

Prints one line for each suite. Ends with 0 when everything passed, 1 when something failed, 2 when
the call itself was wrong.
"""

from __future__ import annotations

import argparse
import socket
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True

from outcomes import Wrong, read_exceptions  # noqa: E402
from room import Room  # noqa: E402
from running import choose, install_only, load, report, run  # noqa: E402
from suite import Target  # noqa: E402


def main() -> int:
    arguments = parse()
    suites = choose(load(arguments.family), arguments.suites)
    if arguments.list:
        for suite in suites:
            print(f"{suite.name:24} {suite.tests:4} tests  {suite.about}")
        return 0
    if not arguments.install_only:
        if arguments.target is None:
            raise Wrong("name the server: HOST PORT for redis, HOST:PORT for etcd and zookeeper; --list shows the suites")
        check_reachable(arguments.target)
    exceptions = read_exceptions(arguments.exceptions) if arguments.exceptions else []
    room = Room()
    logs, began, rows = room.new_run(), time.monotonic(), []
    for suite in suites:
        row = install_only(room, suite) if arguments.install_only else run(room, suite, arguments.target, exceptions, logs)
        print(row.line(), flush=True)
        rows.append(row)
    return report(rows, time.monotonic() - began, logs)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="run.sh",
        description="Runs unchanged lock clients against a server that is up already.",
        epilog="FOREIGN_DIR says where clients are installed and logs are kept (default: target/foreign).",
    )
    parser.add_argument("family", choices=["redis", "etcd", "zookeeper"], help=argparse.SUPPRESS)
    parser.add_argument("words", nargs="*", metavar="HOST PORT [SUITE…] (etcd, zookeeper: HOST:PORT [SUITE…])")
    parser.add_argument("--list", action="store_true", help="show the suites and leave")
    parser.add_argument("--install-only", action="store_true", help="install the clients and leave")
    parser.add_argument("--exceptions", type=Path, metavar="FILE", help="tests that can't pass: suite test # reason")
    arguments = parser.parse_intermixed_args()
    words = arguments.words
    arguments.target = None
    if arguments.family == "redis" and len(words) >= 2 and words[1].isdigit():
        arguments.target, words = Target(words[0], int(words[1])), words[2:]
    elif arguments.family != "redis" and words and ":" in words[0]:
        host, _, port = words[0].removeprefix("http://").rpartition(":")
        arguments.target, words = Target(host, int(port)), words[1:]
    arguments.suites = words
    return arguments


def check_reachable(target: Target) -> None:
    try:
        socket.create_connection((target.host, target.port), timeout=5).close()
    except OSError as error:
        raise Wrong(f"nothing answers at {target.address}: {error}") from error


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Wrong as wrong:
        print(f"run.sh: {wrong}", file=sys.stderr)
        sys.exit(2)
