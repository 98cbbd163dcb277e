"""What a paused node does with the requests of Redis, etcd and ZooKeeper clients. The tests start their own nodes, and need KUNCI_BIN."""

from pathlib import Path

from room import FOREIGN, Room
from suite import Run, Suite, Target

PYTEST = ["-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider", "--tb=short", "--disable-warnings"]


def run(room: Room, _target: Target) -> Run:
    return Run([str(room.venv(FOREIGN / "requirements/silent.txt")), *PYTEST], Path(__file__).resolve().parent)


SUITES = [Suite("late-writes", "a release that a paused node reads after its client has given up", run, 10, seconds_max=600)]
