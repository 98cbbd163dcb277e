"""What docs/moving.md says: its comparisons of kunci with the originals, and its commands. Both need KUNCI_BIN."""

from __future__ import annotations

from pathlib import Path

from room import Room
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def pytest(*files: str):
    def run(room: Room, _target: Target) -> Run:
        return Run(room.pytest("python-redis-lock", "-qq", *files), HERE)

    return run


SUITES = [
    Suite("side-by-side", "the same programs against the originals and kunci", pytest("test_redis.py", "test_etcd.py"), 17, needs=("redis-server", "etcd"), is_shown=True),
    Suite("moving-page", "the commands of docs/moving.md", pytest("test_page.py"), 1, needs=("redis-cli", "etcdctl")),
]
