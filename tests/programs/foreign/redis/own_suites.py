"""Tests written for kunci's Redis protocol. They start further servers, and need KUNCI_BIN."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from room import FOREIGN, Room
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def java_actors(room: Room) -> dict:
    java = room.maven(HERE / "own/java")[:-1]
    return {name: [*java, "Actor", name] for name in ("redisson", "jedis", "lettuce")}


def all_actors(room: Room) -> dict:
    return java_actors(room) | {
        "redis-py": [room.venv(FOREIGN / "requirements/redis-py.txt"), HERE / "own/actor.py"],
        "ioredis": ["node", HERE / "own/actor.mjs", room.npm(HERE / "node")],
        "go-redis": [room.go(HERE / "go", "./actor", "go-redis-actor")],
        "rueidis": [room.go(HERE / "go", "./rueidisactor", "rueidis-actor")],
        "node-redis": ["node", HERE / "own/node_redis_actor.mjs", room.npm(HERE / "node")],
        "predis": predis(room),
    }


def predis(room: Room) -> list:
    root = room.debian("predis", ["php-cli", "php-predis"])
    settings = [f"include_path={root / 'usr/share/php'}:/usr/share/php", "display_errors=stderr"]
    return [next(root.glob("usr/bin/php8*"), "php"), "-n", *(f"-d{setting}" for setting in settings), HERE / "own/actor.php"]


def kvtools(room: Room) -> dict:
    return {"kvtools": [room.go(HERE / "go", "./kvtools", "kvtools-waiter")]}


def faketime(room: Room) -> dict:
    return {"faketime": next(room.debian("faketime", ["libfaketime"], alone=True).rglob("libfaketimeMT.so.1"))}


def own(name: str, about: str, tests: int, programs: Callable[[Room], dict], needs: tuple[str, ...]) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        file = f"test_{name.replace('-', '_')}.py"
        return Run(room.pytest("redis-py", file), HERE / "own", {"FOREIGN_PROGRAMS": json.dumps(programs(room), default=str)})

    return Suite(f"redis-{name}", about, run, tests, runs_alone=True, needs=needs)


SUITES = [
    own("sentinel", "nine clients of Sentinel, with killed, paused and cut-off nodes", 46, all_actors, ("mvn", "npm", "go", "apt-get")),
    own("sentinel-table", "each command of Redis' sentinel, without a token", 4, lambda _room: {}, ("redis-server",)),
    own("polling", "a waiter of kvtools/redis 1.2, which gets no keyspace notifications", 1, kvtools, ("go",)),
    own("replies", "Sentinel's replies and numbers in scripts, beside those of Redis", 3, lambda _room: {}, ("redis-server",)),
    # It preloads a library, which the shipped program would ignore.
    replace(own("clock", "the time of day with a wrong wall clock", 2, faketime, ("apt-get",)), on_request=True),
    own("releases", "Redisson with the longest name, few rights, closures, full limits and 1,024 waiters", 6, java_actors, ("mvn",)),
]
