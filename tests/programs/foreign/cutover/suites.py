"""The two ways to move to kunci while programs run, from real servers. FOREIGN_JUDGE names the program `kunci-conformance`."""

import shlex
from pathlib import Path

from room import FOREIGN, PYTEST, Room
from running import load
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent
MODULES = (FOREIGN / "etcd/python", FOREIGN.parents[2] / "sdk/python/src")


def own(name: str, about: str, tests: int, *arguments: str) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        java = room.maven(FOREIGN.parents[1] / "root/holders/foreign/java")[:-1] if "test_cut_over.py" in arguments else []
        return Run(room.pytest("cutover", "-qq", *arguments), HERE, {"FOREIGN_JAVA": shlex.join(java)}, MODULES)

    return Suite(name, about, run, tests, is_shown=True)


def patroni(room: Room, target: Target) -> Run:
    installed = next(suite for suite in load("etcd") if suite.name == "patroni").run(room, target)
    return Run([installed.argv[0], *PYTEST, "-qq", "test_postgres.py"], HERE, installed.env, MODULES)


SUITES = [
    own("import-quick", "copies, refusals and repeats, from Redis and etcd", 12, "test_import.py"),
    own("import-edges", "holders that stay behind, ZooKeeper, TLS and other clusters", 16, "test_import_edges.py", "test_secured.py"),
    own("import-other-use", "other keys, queues, channels, leases and sessions at the old server", 13, "test_other_use.py"),
    own("import-stops", "holders that stay, clients that don't arrive, large values and signals", 18, "test_stops.py"),
    own("import-repeats", "second imports, two commands at once, repeats, slow clients and short leases", 14, "test_repeats.py"),
    own("import-pause", "locks that expire during the pause, slow switches, and the result's warnings", 13, "test_pause.py"),
    own("hold-both", "two rolling deploys and the way back, and controls", 6, "test_hold_both.py"),
    own("cut-over", "unchanged programs behind HAProxy, and controls", 9, "test_cut_over.py", "-k", "not killed"),
    own("cut-over-killed", "the same, with the import killed at each step", 21, "test_cut_over.py", "-k", "killed"),
    own("cut-over-ways", "the way forward and the way back, under contention", 9, "test_ways.py"),
    own("cut-over-secured", "TLS and access tokens, and three cut-overs with a backup and a restore", 6, "test_secured_cluster.py"),
    Suite("cut-over-patroni", "Patroni with a running PostgreSQL", patroni, 1, is_shown=True),
]
