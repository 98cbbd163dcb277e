"""Installs the foreign libraries of the table, and writes a script for each holder into target/sdk/foreign."""

import shlex
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parents[2] / "programs/foreign/harness"))

from room import FOREIGN, Room  # noqa: E402


def commands(room: Room) -> dict[str, list[object]]:
    def python(requirements: str, program: str) -> list[object]:
        return [room.venv(FOREIGN / f"requirements/{requirements}.txt"), "-B", HERE / "python" / program]

    def node(protocol: str, program: str) -> list[object]:
        return ["env", f"NODE_PATH={room.npm(FOREIGN / protocol / 'node') / 'node_modules'}", "node", HERE / "node" / program]

    *java, _test_runner = room.maven(HERE / "java")
    # Much of a start goes into verifying classes.
    java.insert(1, "-Xverify:none")
    return {
        "redis-py": python("redis-py", "redis_holder.py"),
        "etcd-python": python("etcd3", "etcd_holder.py"),
        "kazoo": python("kazoo", "kazoo_holder.py"),
        "delete-oldest-znode": python("kazoo", "delete_oldest_znode.py"),
        "ioredis": node("redis", "redlock.cjs"),
        "etcd-node": node("etcd", "etcd.cjs"),
        "redisson": [*java, "RedissonHolder"],
        "curator": [*java, "CuratorHolder"],
        "etcd-go": [room.go(HERE / "go", "./etcd", "etcd-holder")],
        "go-zookeeper": [room.go(HERE / "go", "./zookeeper", "zookeeper-holder")],
    }


if __name__ == "__main__":
    scripts = HERE.parents[3] / "target/sdk/foreign"
    scripts.mkdir(parents=True, exist_ok=True)
    for name, command in commands(Room()).items():
        (scripts / name).write_text(f"#!/bin/sh\nexec {shlex.join(map(str, command))}\n")
        (scripts / name).chmod(0o755)
