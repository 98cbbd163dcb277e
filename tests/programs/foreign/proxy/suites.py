"""What docs/proxies.md says of deploy/proxy/haproxy.cfg. The tests start their own nodes, and need KUNCI_BIN."""

import os
from pathlib import Path

from room import FOREIGN, HARNESS, Room
from suite import Run, Suite, Target

HERE = Path(__file__).resolve().parent
PYTEST = ["-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider", "-qq", "-s", "--tb=short"]
PATH = {"PYTHONPATH": os.pathsep.join(map(str, [HARNESS, FOREIGN / "cutover"]))}


def own(name: str, about: str, tests: int, file: str) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        return Run([str(room.venv(FOREIGN / "requirements/cutover.txt")), *PYTEST, file], HERE, PATH)

    return Suite(name, about, run, tests, seconds_max=900, needs=("/usr/sbin/haproxy", "etcdctl", "nc"), is_shown=True)


SUITES = [
    own("proxy", "every protocol through HAProxy, while each node of a secured cluster is killed and paused", 13, "test_cluster.py"),
    own("proxy-delivery", "HAProxy sends no request twice, late, or to a node that isn't ready", 13, "test_delivery.py"),
]
