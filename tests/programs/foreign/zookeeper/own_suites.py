"""Tests written for kunci's ZooKeeper protocol. They start further servers, and need KUNCI_BIN."""

from __future__ import annotations

import shlex
from pathlib import Path

from room import Room
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def own(name: str, about: str, tests: int, needs: tuple[str, ...] = ("java", "mvn")) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        java = room.maven(HERE / "own/java", pom=HERE / "java/pom.xml")[:-1] if "mvn" in needs else []
        go = room.go(HERE / "own/go", ".", "go-zookeeper-actor") if "go" in needs else ""
        return Run(room.pytest("kazoo", f"test_{name}.py"), HERE / "own", {"FOREIGN_JAVA": shlex.join(java), "FOREIGN_GO": str(go)})

    return Suite(f"zookeeper-{name}", about, run, tests, needs=needs)


SUITES = [
    own("random", "the same random calls to ZooKeeper and to kunci", 1, ("java",)),
    own("zombie", "a paused holder of Curator's mutex, with and without the fence", 2, ("java", "mvn", "redis-server")),
    own("faults", "Curator on nodes that are cut off or killed", 4),
    own("security", "kazoo and Curator with TLS and access tokens", 8),
    own("features", "native locks, listing, audit, backups, and what is refused", 12),
    own("recipes", "recipes beside native locks, closures and limits, and with ACLs", 20, ("java", "mvn", "go")),
]
