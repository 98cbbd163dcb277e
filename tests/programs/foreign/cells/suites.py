"""What Redis, etcd and ZooKeeper clients see when their namespace moves. The tests start their own cells, and need KUNCI_BIN."""

import shlex
from pathlib import Path

from room import FOREIGN, Room
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def run(room: Room, _target: Target) -> Run:
    redisson = room.maven(FOREIGN / "redis/own/java")[:-1]
    curator = room.maven(FOREIGN / "zookeeper/own/java", pom=FOREIGN / "zookeeper/java/pom.xml")[:-1]
    programs = {"FOREIGN_REDISSON": shlex.join([*redisson, "RedissonInDatabase"]), "FOREIGN_CURATOR": shlex.join([*curator, "Actor"])}
    return Run(room.pytest("cutover"), HERE, programs)


SUITES = [Suite("cells", "keys, watches and waiters of a namespace that moves", run, 22, needs=("mvn", "etcdctl"))]
