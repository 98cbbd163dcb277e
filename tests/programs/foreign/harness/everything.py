"""Runs all suites, the comparisons and the commands of docs/moving.md, on servers that it starts: `cargo xtask foreign`.

Ends with 0 when everything passed, 1 when something failed, 2 when the call itself was wrong.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[3] / "bed/python"))

from cluster import Cluster, program  # noqa: E402
from outcomes import FAILED, Excepted, Outcome, Wrong, read_exceptions  # noqa: E402
from room import FOREIGN, Room  # noqa: E402
from running import Row, choose, install_only, load, report, run  # noqa: E402
from servers import Ensemble, Etcd, Failed, Redis, Server, Target, ZooKeeper  # noqa: E402
from suite import Suite  # noqa: E402

# One after the other the suites of Redis, or of ZooKeeper, take over ten minutes, most of it in waiting for locks.
GROUPS = 3


@dataclass
class Group:
    """Suites that run one after the other on one server. They can't share it at a time: some delete all keys."""

    name: str
    server: Callable[[Path], AbstractContextManager[Target]]
    suites: list[Suite]
    exceptions: list[Excepted] = field(default_factory=list)


def main() -> int:
    arguments = parse()
    families = {family: load(family) for family in ("redis", "etcd", "zookeeper", "moving")}
    # These test what only kunci does, or start a ZooKeeper of their own.
    if not arguments.originals:
        families["redis"] += load("redis", "own_suites")
        families["zookeeper"] += load("zookeeper", "own_suites")
        families["moving"] += load("cutover") + load("cells") + load("silent") + load("once") + load("proxy")
    chosen = choose([suite for suites in families.values() for suite in suites], arguments.suites)
    if arguments.part:
        index, count = arguments.part
        chosen = chosen[index - 1 :: count]
    if arguments.list:
        print("\n".join(f"{suite.name:28} {suite.tests:4} tests  {suite.about}" for suite in chosen))
        return 0
    redis, etcd, zookeeper, moving = ([suite for suite in suites if suite in chosen] for suites in families.values())
    if arguments.originals:
        groups, chosen, moving = on_originals(redis, etcd, zookeeper), redis + etcd + zookeeper, []
    elif arguments.install_only:
        groups = []
    else:
        # The suites start it too, from other directories.
        os.environ["KUNCI_BIN"] = program()
        groups = on_kunci(redis, etcd, zookeeper)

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
        rows += run_group(room, logs, Group("moving", kunci, moving))
    return report(rows, time.monotonic() - began, logs)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cargo xtask foreign",
        description="Runs other people's Redis, etcd and ZooKeeper lock clients against clusters of three nodes.",
        epilog="KUNCI_BIN names the kunci to test. FOREIGN_DIR says where clients and logs are kept (default: target/foreign).",
    )
    parser.add_argument("suites", nargs="*", metavar="SUITE", help="only these")
    parser.add_argument("--list", action="store_true", help="show the suites and leave")
    parser.add_argument("--part", type=part, metavar="I/N", help="only every Nth suite, from the Ith on; the N parts share no state")
    parser.add_argument("--originals", action="store_true", help="against a real Redis, etcd and ZooKeeper instead")
    parser.add_argument("--install-only", action="store_true", help="install the clients and leave")
    return parser.parse_args()


def part(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError(f"found {text!r}, expected I/N with I from 1 to N, such as 2/4")
    return int(found[1]), int(found[2])


@contextmanager
def kunci(logs: Path, policy: str = "") -> Iterator[Target]:
    """Three nodes. Clients connect to a follower, which has to forward their requests."""
    with Cluster(logs, "--redis-flush", "--redis-redlock", "redlock:*") as cluster:
        if policy:
            cluster.nodes[0].command("policy", policy)
        yield replace(cluster.follower().target, redlock=tuple(node.address for node in cluster.nodes))


@contextmanager
def original(kind: type[Server], count: int, options: list[str], logs: Path) -> Iterator[Target]:
    """One server for all clients. Any further ones are for the clients that ask a majority."""
    with Ensemble([kind(logs, *options) for _ in range(count)]) as servers:
        yield replace(servers.nodes[0].target, redlock=tuple(node.address for node in servers.nodes))


def on_kunci(redis: list[Suite], etcd: list[Suite], zookeeper: list[Suite]) -> list[Group]:
    always = read_exceptions(FOREIGN / "redis/exceptions.txt")
    # Redis' own tests set more keys without a TTL than the default policy allows.
    own = [suite for suite in redis if suite.name.startswith("tcl-")]
    return [
        *dealt(Group("redis", kunci, [suite for suite in redis if suite not in own], always)),
        Group("redis-without-end", partial(kunci, policy="keysWithoutEnd=true"), own, always),
        Group("etcd", kunci, etcd),
        *dealt(Group("zookeeper", kunci, zookeeper, read_exceptions(FOREIGN / "zookeeper/exceptions.txt"))),
    ]


def on_originals(redis: list[Suite], etcd: list[Suite], zookeeper: list[Suite]) -> list[Group]:
    def sweeping(every_ms: int) -> Callable[[Path], AbstractContextManager[Target]]:
        return partial(original, ZooKeeper, 1, [f"-Dznode.container.checkIntervalMs={every_ms}"])

    # These tests want empty containers removed at once. Others fail if that happens while they run.
    mutex = [suite for suite in zookeeper if suite.name == "curator-mutex"]
    return [
        *dealt(Group("redis", partial(original, Redis, 3, []), redis)),
        Group("etcd", partial(original, Etcd, 1, []), etcd),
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
        with group.server(logs) as target:
            for suite in group.suites:
                row = run(room, suite, target, group.exceptions, logs)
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
    except (Wrong, Failed) as wrong:
        print(f"foreign: {wrong}", file=sys.stderr)
        sys.exit(2)
