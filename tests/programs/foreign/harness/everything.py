"""Runs all suites, the comparisons and the commands of docs/moving.md, on servers that it starts: `cargo xtask foreign`.

Ends with 0 when everything passed, 1 when something failed, 2 when the call itself was wrong.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True

from outcomes import FAILED, Excepted, Outcome, Wrong, read_exceptions  # noqa: E402
from room import FOREIGN, Failed, Room  # noqa: E402
from running import Row, choose, install_only, load, report, run  # noqa: E402
from servers import Etcd, Kunci, Server, ThreeRedises, ZooKeeper  # noqa: E402
from suite import Suite  # noqa: E402

# One after the other the suites of Redis, or of ZooKeeper, take over ten minutes, most of it in waiting for locks.
GROUPS = 3


@dataclass
class Group:
    """Suites that run one after the other on one server. They can't share it at a time: some delete all keys."""

    name: str
    server: Callable[[Path], Server]
    suites: list[Suite]
    exceptions: list[Excepted] = field(default_factory=list)


def main() -> int:
    arguments = parse()
    families = {family: load(family) for family in ("redis", "etcd", "zookeeper", "moving")}
    # These test what only kunci does, or start a ZooKeeper of their own.
    if not arguments.originals:
        families["redis"] += load("redis", "own_suites")
        families["zookeeper"] += load("zookeeper", "own_suites")
        families["moving"] += load("cutover") + load("cells") + load("silent") + load("proxy")
    chosen = choose([suite for suites in families.values() for suite in suites], arguments.suites)
    redis, etcd, zookeeper, moving = ([suite for suite in suites if suite in chosen] for suites in families.values())
    if arguments.originals:
        groups, chosen, moving = on_originals(redis, etcd, zookeeper), redis + etcd + zookeeper, []
    elif arguments.install_only:
        groups = []
    else:
        groups = on_kunci(kunci(), redis, etcd, zookeeper)

    room = Room()
    logs, began = room.new_run(), time.monotonic()
    # All of it first: a compiler beside a test would take the processor from locks that last 100 ms.
    with ThreadPoolExecutor(2) as pool:
        installed = list(pool.map(partial(install_only, room), chosen))
    print(f"{len(chosen)} suites are installed in {room.directory} after {time.monotonic() - began:.0f} s", flush=True)
    if arguments.install_only or any(row.count(FAILED) for row in installed):
        return report(installed, time.monotonic() - began, logs)

    # Suites mostly wait, so the groups run side by side. The comparisons measure, so they run alone.
    together = [replace(group, suites=[s for s in group.suites if not s.runs_alone]) for group in groups]
    # ZooKeeper's come second: their JVMs would take the processor from the others' short locks.
    second, rows = [group for group in together if group.name.startswith("zookeeper")], []
    with ThreadPoolExecutor(len(groups)) as pool:
        for turn in ([group for group in together if group not in second], second):
            rows += [row for found in pool.map(partial(run_group, room, logs), turn) for row in found]
    for group in groups:
        rows += run_group(room, logs, replace(group, suites=[s for s in group.suites if s.runs_alone]))
    if moving:
        rows += run_group(room, logs, Group("moving", partial(Kunci, program=kunci()), moving))
    return report(rows, time.monotonic() - began, logs)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cargo xtask foreign",
        description="Runs other people's Redis, etcd and ZooKeeper lock clients against clusters of three nodes.",
        epilog="KUNCI_BIN names the kunci to test. FOREIGN_DIR says where clients and logs are kept (default: target/foreign).",
    )
    parser.add_argument("suites", nargs="*", metavar="SUITE", help="only these; tests/programs/foreign/README.md lists them")
    parser.add_argument("--originals", action="store_true", help="against a real Redis, etcd and ZooKeeper instead")
    parser.add_argument("--install-only", action="store_true", help="install the clients and leave")
    return parser.parse_args()


def kunci() -> Path:
    program = Path(os.environ.get("KUNCI_BIN", ""))
    if not program.is_file():
        raise Wrong(f"KUNCI_BIN is {os.environ.get('KUNCI_BIN')!r}, expected the path of a kunci")
    # The suites of `moving` start it too, from other directories.
    os.environ["KUNCI_BIN"] = str(program.resolve())
    return program.resolve()


def on_kunci(program: Path, redis: list[Suite], etcd: list[Suite], zookeeper: list[Suite]) -> list[Group]:
    cluster = partial(Kunci, program=program)
    without_end = partial(cluster, policy={"keysWithoutEnd": True})
    always = read_exceptions(FOREIGN / "redis/exceptions.txt")
    by_default = read_exceptions(FOREIGN / "redis/exceptions-default-policy.txt")
    # Redis' own tests expect everywhere that a string without a TTL has none.
    libraries = [suite for suite in redis if not suite.name.startswith("tcl-")]
    differing = [suite for suite in redis if suite not in libraries or any(one.suite == suite.name for one in by_default)]
    return [
        *dealt(Group("redis", cluster, libraries, always + by_default)),
        Group("redis-without-end", without_end, differing, always),
        Group("etcd", cluster, etcd),
        *dealt(Group("zookeeper", cluster, zookeeper, read_exceptions(FOREIGN / "zookeeper/exceptions.txt"))),
    ]


def on_originals(redis: list[Suite], etcd: list[Suite], zookeeper: list[Suite]) -> list[Group]:
    def sweeping(every_ms: int) -> Callable[[Path], Server]:
        return lambda logs: ZooKeeper(logs, f"-Dznode.container.checkIntervalMs={every_ms}")

    # These tests want empty containers removed at once. Others fail if that happens while they run.
    mutex = [suite for suite in zookeeper if suite.name == "curator-mutex"]
    return [
        *dealt(Group("redis", ThreeRedises, redis)),
        Group("etcd", Etcd, etcd),
        *dealt(Group("zookeeper", sweeping(3_600_000), [suite for suite in zookeeper if suite not in mutex])),
        Group("zookeeper-containers", sweeping(10), mutex),
    ]


def dealt(group: Group) -> list[Group]:
    """The group's suites in turn to `GROUPS` groups, each with a server of its own."""
    return [replace(group, name=f"{group.name}-{n + 1}", suites=group.suites[n::GROUPS]) for n in range(GROUPS)]


def run_group(room: Room, all_logs: Path, group: Group) -> list[Row]:
    if not group.suites:
        return []
    logs, rows = all_logs / group.name, []
    logs.mkdir(exist_ok=True)
    try:
        with group.server(logs) as server:
            for suite in group.suites:
                row = run(room, suite, server.target, group.exceptions, logs)
                row.name = f"{group.name}/{row.name}"
                # One write, so that the lines of two groups don't mix.
                print(f"{row.log.read_text() if suite.is_shown and row.log else ''}{row.line()}\n", end="", flush=True)
                rows.append(row)
    except (Failed, OSError) as failure:
        rows.append(Row(group.name, [Outcome("server", FAILED, str(failure))]))
    return rows


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Wrong as wrong:
        print(f"foreign: {wrong}", file=sys.stderr)
        sys.exit(2)
