"""Tests written for kunci's Redis protocol. They start further servers, and need KUNCI_BIN."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

from room import FOREIGN, Room
from suite import Run, Suite, Target

HERE = Path(__file__).resolve().parent


def java_actors(room: Room) -> dict:
    java = room.maven(HERE / "own/java")[:-1]
    return {name: [*java, "Actor", name] for name in ("redisson", "jedis", "lettuce")}


def all_actors(room: Room) -> dict:
    return java_actors(room) | {
        "redis-py": [room.venv(FOREIGN / "requirements/redis-py.txt"), HERE / "own/actor.py"],
        "ioredis": ["node", HERE / "own/actor.mjs", room.npm(HERE / "node")],
        "go-redis": [room.go(HERE / "go", "./actor", "go-redis-actor")],
    }


def faketime(room: Room) -> dict:
    return {"faketime": next(room.debian("faketime", ["libfaketime"], alone=True).rglob("libfaketimeMT.so.1"))}


def own(name: str, about: str, tests: int, programs: Callable[[Room], dict], needs: tuple[str, ...]) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        python = room.venv(FOREIGN / "requirements/redis-py.txt")
        argv = [str(python), "-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider", "--tb=short", f"test_{name}.py"]
        return Run(argv, HERE / "own", {"FOREIGN_PROGRAMS": json.dumps(programs(room), default=str)})

    return Suite(f"redis-{name}", about, run, tests, seconds_max=600, runs_alone=True, needs=needs)


SUITES = [
    own("sentinel", "six clients that find their node through Sentinel, which is killed or cut off", 12, all_actors, ("mvn", "npm", "go")),
    own("replies", "Sentinel's replies and numbers in scripts, beside those of Redis", 3, lambda _room: {}, ("redis-server",)),
    own("clock", "the time of day with a wrong wall clock", 2, faketime, ("apt-get",)),
    own("releases", "Redisson with the longest name, few rights, closures, full limits and 1,024 waiters", 6, java_actors, ("mvn",)),
]
