"""What docs/proxies.md says of deploy/proxy/haproxy.cfg. The tests start their own nodes, and need KUNCI_BIN."""

from pathlib import Path

from room import FOREIGN, Room
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def own(name: str, about: str, tests: int, file: str) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        return Run(room.pytest("cutover", "-qq", "-s", file), HERE, modules=(FOREIGN / "cutover",))

    return Suite(name, about, run, tests, needs=("/usr/sbin/haproxy", "etcdctl", "nc"), is_shown=True)


SUITES = [
    own("proxy", "every protocol through HAProxy, while each node of a secured cluster is killed and paused", 13, "test_cluster.py"),
    own("proxy-delivery", "HAProxy sends no request twice, late, or to a node that isn't ready", 13, "test_delivery.py"),
]
