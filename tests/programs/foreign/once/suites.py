"""Each command of a Redis, etcd or ZooKeeper client takes effect once. The tests start their own nodes, and need KUNCI_BIN."""

import json
from dataclasses import replace
from pathlib import Path

from room import FOREIGN, Room
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def program(room: Room, client: str) -> list[str]:
    if client == "etcd":
        return [str(room.go(FOREIGN / "etcd/recipes", "./once", "etcd-once"))]
    pom = FOREIGN / "zookeeper/java/pom.xml" if client == "curator" else None
    return [*room.maven(HERE / client, pom=pom)[:-1], f"{client.title()}Workers"]


def own(name: str, about: str, tests: int, client: str, needs: tuple[str, ...]) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        argv = room.pytest("cutover", "-qq", "-s", "-k", f"test_{name}_", "test_once.py")
        return Run(argv, HERE, {"FOREIGN_WORKERS": json.dumps(program(room, client))})

    return Suite(f"once-{name}", about, run, tests, needs=needs, is_shown=True)


SUITES = [
    own("redisson", "RLock and RSemaphore during hand-overs, kills of the leader and rolling restarts", 6, "redisson", ("mvn",)),
    own("curator", "Curator's mutex and writes during the same", 3, "curator", ("mvn",)),
    own("etcd", "the mutex and writes of etcd's Go client during the same", 3, "etcd", ("go",)),
    replace(own("redis", "Redisson during the failovers of a real Redis", 1, "redisson", ("mvn", "redis-server")), on_request=True),
]
