"""Lock clients of ZooKeeper, most of them with the tests that their authors publish.

The tests of kazoo, Curator and go-zookeeper would start their own servers. A plugin gives kazoo the address
under test, and the other two start a relay to it. When a test of Curator stops a server, the relay cuts its
connections and kunci keeps running.

Three of Curator's classes aren't run: `TestLockACLs` needs the scheme `ip`, `TestLeaderAcls` leaves znodes
that the relay may not delete, and `TestLeaderSelectorEdges` injects faults into ZooKeeper's server classes.
The tests of `FOREIGN_RACY_TESTS` get three attempts, as every test does in Curator's build.
"""

from __future__ import annotations

import zipfile
from pathlib import Path

from room import GO, NODE_TEST, Room, digest
from servers import QUICK_JAVA, Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent
ZKCLI = "/usr/share/zookeeper/bin/zkCli.sh"
JAVA_ENV = {
    # One test of the semaphore takes thousands of leases, one after the other.
    "FOREIGN_TEST_TIMEOUT": "600s",
    # Each reads a count that another thread is about to raise.
    "FOREIGN_RACY_TESTS": "TestInterProcessSemaphoreCluster.testKilledServerWithEnsembleProvider "
    "TestLeaderLatch.testCallbackNotifyLeader TestLeaderLatch.testNoServerAtStart",
}


def kazoo(*recipes: str):
    """kazoo's own tests, which are in its wheel."""

    def run(room: Room, _target: Target) -> Run:
        argv = room.pytest("kazoo", "-p", "foreign_kazoo", "--pyargs", *(f"kazoo.tests.test_{name}" for name in recipes))
        # With CI set, the tests look for the variables of kazoo's own CI.
        return Run(argv, Path(argv[0]).parents[1], {"CI": ""}, (HERE / "python",))

    return run


def tooz(room: Room, target: Target) -> Run:
    """tooz's own tests of a driver, which are in its wheel."""
    argv = room.pytest("tooz", "--pyargs", "tooz.tests.test_coordination")
    return Run(argv, room.directory, {"TOOZ_TEST_URL": f"kazoo://{target.address}?timeout=5"})


def java(name: str, about: str, tests: int, *classes: str) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        return Run([*room.maven(HERE / "java"), *classes], room.directory, JAVA_ENV)

    return Suite(name, about, run, tests, needs=("javac", "mvn"))


def curator(name: str, tests: int, prefix: str, *suffixes: str) -> Suite:
    """Classes of Curator's test jar."""
    classes = [f"org.apache.curator.framework.recipes.{prefix}{suffix}" for suffix in suffixes]
    return java(f"curator-{name}", "Curator 5.9.0, its own tests", tests, *classes)


def discovery(room: Room, _target: Target) -> Run:
    """Those tests of Curator's service discovery that use a server, compiled from its source release."""
    *java, path, main = room.maven(HERE / "java")
    names = ("Discovery", "DiscoveryBuilder", "Provider", "CacheRace")
    names = ("TestServiceCache", "details/TestWatchedInstances", *(f"details/TestService{name}" for name in names))
    classes = [f"org/apache/curator/x/discovery/{name}" for name in names]

    def make(directory: Path) -> None:
        with zipfile.ZipFile(next(file for file in path.split(":") if file.endswith(".zip"))) as release:
            tests = "apache-curator-5.9.0/curator-x-discovery/src/test/java"
            sources = [release.extract(f"{tests}/{name}.java", directory) for name in classes]
        room.call(["javac", "-proc:none", "-cp", path, "-d", str(directory), *sources])

    tests = room.once(f"java/curator-discovery-{digest(HERE / 'java', also=' '.join(classes))}", make)
    return Run([*java, f"{path}:{tests}", main, *(name.replace("/", ".") for name in classes)], room.directory, JAVA_ENV)


def go(room: Room, _target: Target) -> Run:
    """go-zookeeper's own tests, which are in its module."""

    def make(directory: Path) -> None:
        caches = {"GOMODCACHE": str(room.directory / "go-modules"), "GOCACHE": str(room.directory / "go-cache")}
        argv = ["go", "test", "-c", "-modcacherw", "-vet=off", "-o", str(directory / "tests"), "github.com/go-zookeeper/zk"]
        room.download(argv, HERE / "go", {**GO, **caches})

    tests = room.once(f"programs/go-zookeeper-{digest(HERE / 'go')}", make) / "tests"
    argv = room.pytest("kazoo", HERE / "python/test_go.py")
    return Run(argv, room.directory, {"FOREIGN_GO_TESTS": str(tests), "ZOOKEEPER_BIN_PATH": str(HERE / "go")})


def zkcli(room: Room, _target: Target) -> Run:
    """Our tests of ZooKeeper's shell."""
    argv = room.pytest("kazoo", HERE / "python/test_zkcli.py")
    return Run(argv, room.directory, {"FOREIGN_ZKCLI": ZKCLI, "CLIENT_JVMFLAGS": " ".join(QUICK_JAVA)})


def node(room: Room, _target: Target) -> Run:
    """Our tests of an npm package that has no recipes."""
    return Run([*NODE_TEST, "lock.test.mjs"], room.npm(HERE / "node"))


KAZOO_RECIPES = ("election", "lease", "barrier", "party", "counter", "queue", "partitioner", "watchers", "cache")

# The suites are dealt to three servers in turn, and this order keeps the longest ones apart.
SUITES = [
    Suite("kazoo-lock", "kazoo 2.11.0, its own tests of locks and semaphores", kazoo("lock"), 31),
    Suite("kazoo-recipes", "its own tests of nine other recipes", kazoo(*KAZOO_RECIPES), 90),
    curator("semaphore", 14, "locks.TestInterProcessSemaphore", "", "Cluster"),
    curator("leader-latch", 23, "leader.TestLeaderLatch", "", "Cluster"),
    curator("leader-selector", 17, "leader.TestLeaderSelector", "", "Cluster", "Participants", "WithExecutor"),
    curator("read-write", 8, "locks.TestInterProcess", "ReadWriteLock"),
    curator("barrier", 7, "barriers.TestDistributed", "Barrier", "DoubleBarrier"),
    curator("mutex", 32, "locks.TestInterProcess", "Mutex", "MultiMutex", "SemaphoreMutex"),
    curator("internals", 2, "locks.TestLock", "Internals"),
    curator("cache", 14, "cache.TestCuratorCache", "", "Bridge", "Consistency", "Edges", "EventOrdering", "Wrappers"),
    curator("watcher", 9, "", "watch.TestPersistentWatcher", "nodes.TestGroupMember", "cache.TestWrappedNodeCache"),
    Suite("curator-discovery", "Curator 5.9.0, its own tests", discovery, 20, needs=("javac", "mvn")),
    java("shedlock-zookeeper", "ShedLock 6.6.1 with its Curator provider 4.42.0, its own tests", 8, "ShedLockOnCurator"),
    Suite("tooz-kazoo", "tooz 9.1.0, its own tests of locks, groups and elections", tooz, 83),
    Suite("go-zookeeper", "go-zookeeper 1.0.4, its own lock tests", go, 2, needs=("go",)),
    Suite("zkcli", "zkCli.sh of Debian's ZooKeeper (3.8.0), own tests", zkcli, 7, needs=(ZKCLI,)),
    Suite("zookeeper-node", "node-zookeeper-client 1.1.3, own tests of a lock", node, 2, needs=("node", "npm")),
]
