"""What a paused node does with the requests of Redis, etcd and ZooKeeper clients. The tests start their own nodes, and need KUNCI_BIN."""

from pathlib import Path

from room import Room
from servers import Target
from suite import Run, Suite


def run(room: Room, _target: Target) -> Run:
    return Run(room.pytest("silent", "--disable-warnings"), Path(__file__).resolve().parent)


SUITES = [Suite("late-writes", "a release that a paused node reads after its client has given up", run, 10)]
