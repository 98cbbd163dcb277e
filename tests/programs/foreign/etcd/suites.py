"""Lock clients of etcd's v3 API, each with tests that only need a server to talk to."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from room import FOREIGN, NODE_TEST, PYTEST, Room, digest, pip
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent
REQUIREMENTS = FOREIGN / "requirements"
SYSTEM_PYTHON = "/usr/bin/python3"


def etcdctl_of_go(directory: str):
    """The etcdctl that this directory pins, built from its Go module."""
    return lambda room: room.go(HERE / directory, "go.etcd.io/etcd/etcdctl/v3", "etcdctl")


def etcdctl_of_debian(_room: Room) -> Path:
    """etcdctl of Debian's etcd-client (3.4.23 in Debian 12)."""
    return Path(shutil.which("etcdctl"))


def etcdctl(find):
    def run(room: Room, _target: Target) -> Run:
        return Run(room.pytest("tools", HERE / "python/test_etcdctl.py"), room.directory, {"FOREIGN_ETCDCTL": str(find(room))})

    return run


def python_etcd3(room: Room, target: Target) -> Run:
    """python-etcd3's own lock and lease tests, from its source distribution; they clean up with etcdctl."""
    python = room.venv(REQUIREMENTS / "etcd3.txt")
    source = room.python_source(python, "etcd3", "0.12.0")
    argv = [str(python), *PYTEST, "-k", "lock or lease", "tests/test_etcd3.py"]
    return Run(argv, source, {"PYTHON_ETCD_HTTP_URL": f"http://{target.address}"})


def tooz(room: Room, target: Target) -> Run:
    """tooz's own lock tests, which are in its wheel."""
    argv = room.pytest("tooz", "--pyargs", "tooz.tests.test_coordination", "-k", "lock")
    return Run(argv, room.directory, {"TOOZ_TEST_URL": f"etcd3+http://{target.address}"})


def etcd3gw(*options: str):
    """etcd3gw's own tests, which are in its wheel and want the server on localhost."""

    def run(room: Room, target: Target) -> Run:
        argv = room.pytest("tooz", "--pyargs", "etcd3gw.tests.test_etcd3gw", *options)
        env = {"TOOZ_TEST_HTTP_URL": f"http://{target.address}", "TOOZ_TEST_ETCD_PORT": str(target.port)}
        return Run(argv, room.directory, env)

    return run


def own_pytest(file: str, requirements: str):
    """Our tests of a Python client."""

    def run(room: Room, _target: Target) -> Run:
        return Run(room.pytest(requirements, HERE / "python" / file), room.directory)

    return run


def edges(room: Room, _target: Target) -> Run:
    """Our tests of several clients on nodes that the tests start."""
    env = {
        "FOREIGN_ETCDCTL": str(etcdctl_of_debian(room)),
        "FOREIGN_ETCD3GW": str(room.venv(REQUIREMENTS / "tooz.txt")),
        "FOREIGN_NODE_ETCD3": str(room.npm(HERE / "node") / "node_modules/etcd3"),
    }
    return Run(room.pytest("etcd3", HERE / "python/test_edges.py"), room.directory, env)


def needs_kunci(_room: Room) -> str | None:
    return None if os.environ.get("KUNCI_BIN") else "needs KUNCI_BIN"


def postgres_programs() -> Path | None:
    """The directory with the programs of Debian's newest PostgreSQL."""
    found = Path("/usr/lib/postgresql").glob("*/bin/postgres")
    return max((program.parent for program in found), key=lambda directory: float(directory.parent.name), default=None)


def needs_postgres(_room: Room) -> str | None:
    return None if postgres_programs() else "needs Debian's postgresql"


def patroni(room: Room, _target: Target) -> Run:
    """Our tests of Patroni. It runs on the system's Python, which an account other than root can start too."""
    requirements = REQUIREMENTS / "patroni.txt"

    def make(directory: Path) -> None:
        room.call([SYSTEM_PYTHON, "-m", "venv", str(directory)])
        room.download([*pip(directory / "bin/python"), "install", "--requirement", str(requirements)])

    venv = room.once(f"venvs/patroni-{digest(requirements, also=str(Path(SYSTEM_PYTHON).resolve()))}", make)
    (packages,) = venv.glob("lib/*/site-packages")
    env = {"FOREIGN_PYTHON": SYSTEM_PYTHON, "FOREIGN_PATRONI": str(packages), "FOREIGN_POSTGRES": str(postgres_programs())}
    return Run([str(venv / "bin/python"), *PYTEST, "--capture=no", str(HERE / "python/test_patroni.py")], room.directory, env)


def node(file: str):
    """Our tests of an npm package, whose tarball holds none."""

    def run(room: Room, _target: Target) -> Run:
        return Run([*NODE_TEST, file], room.npm(HERE / "node"))

    return run


def rust(room: Room, _target: Target) -> Run:
    """Our tests of a crate, as a program; its build wants protoc."""
    return Run([str(room.cargo(HERE / "rust", "etcd"))], room.directory)


def go(room: Room, _target: Target) -> Run:
    """Our tests of etcd's Go package `concurrency`, built from Debian's sources of it."""
    sources = room.debian("golang-etcd", GO_PACKAGES, alone=True) / "usr/share/gocode"

    def make(directory: Path) -> None:
        env = {"GO111MODULE": "off", "GOFLAGS": "", "GOPATH": str(sources)}
        room.go_build("locks.go", directory / "locks", HERE / "go", env)

    return Run([str(room.once(f"programs/concurrency-{digest(HERE / 'go')}", make) / "locks")], room.directory)


def go_recipes(room: Room, _target: Target) -> Run:
    """Our tests of the barriers and locks in etcd's Go client."""
    return Run([str(room.go(HERE / "recipes", ".", "recipes"))], room.directory)


def jetcd(room: Room, _target: Target) -> Run:
    """Our tests of the Java client."""
    return Run([*room.maven(HERE / "java"), "JetcdLocks"], room.directory)


# What the package `concurrency` and its client are built from; their Debian package depends on far more.
GO_PACKAGES = """
    golang-etcd-server-dev golang-github-coreos-go-semver-dev golang-github-coreos-go-systemd-dev
    golang-github-coreos-pkg-dev golang-github-gogo-protobuf-dev golang-github-golang-protobuf-1-3-dev
    golang-github-google-uuid-dev golang-go.uber-atomic-dev golang-go.uber-multierr-dev golang-go.uber-zap-dev
    golang-golang-x-net-dev golang-golang-x-sys-dev golang-golang-x-text-dev golang-google-genproto-dev
    golang-google-grpc-dev
""".split()
NODE = ("node", "npm")
DEBIAN = ("apt-get", "dpkg-deb")

SUITES = [
    Suite("etcdctl", "etcdctl 3.6.17, own tests", etcdctl(etcdctl_of_go("etcdctl")), 22, needs=("go",)),
    Suite("etcdctl-3.7", "the same with 3.7.4", etcdctl(etcdctl_of_go("etcdctl-3.7")), 22, needs=("go",)),
    Suite("etcdctl-3.5", "the same with 3.5.36", etcdctl(etcdctl_of_go("etcdctl-3.5")), 22, needs=("go",)),
    Suite("etcdctl-debian", "the same with Debian's etcd-client (3.4.23)", etcdctl(etcdctl_of_debian), 22,
          needs=("etcdctl",)),
    Suite("python-etcd3", "etcd3 0.12.0, its own lock and lease tests", python_etcd3, 14,
          needs=("etcdctl",)),
    Suite("python-etcd3-locks", "etcd3 0.12.0 Lock, own tests", own_pytest("test_etcd3_locks.py", "etcd3"), 2),
    Suite("etcd3gw", "etcd3gw 2.7.0, its own lock and lease tests (JSON)", etcd3gw("-k", "lock or lease"), 5),
    Suite("etcd3gw-all", "all of its own tests, of keys too", etcd3gw(), 23, on_request=True),
    Suite("etcd3gw-locks", "etcd3gw 2.7.0 Lock and Lease, own tests (JSON)",
          own_pytest("test_etcd3gw_locks.py", "tooz"), 4),
    Suite("tooz-etcd3gw", "tooz 9.1.0, its own tests of the etcd3gw driver (JSON)", tooz, 27),
    Suite("tooz-etcd3gw-locks", "tooz 9.1.0 with its heartbeat, own tests (JSON)",
          own_pytest("test_tooz_locks.py", "tooz"), 1),
    Suite("patroni", "Patroni 4.1.5 with two PostgreSQL members, own tests (JSON)", patroni, 5,
          needs=(SYSTEM_PYTHON,), obstacle=needs_postgres),
    Suite("etcd3-node", "etcd3 1.1.2 (npm), own tests", node("etcd3.test.mjs"), 8, needs=NODE),
    Suite("etcd-client-rust", "etcd-client 0.21.1 (Rust), own tests", rust, 10, needs=("cargo", "protoc")),
    Suite("go-concurrency", "etcd's Go package concurrency 3.4.23, Debian's sources, own tests", go, 8,
          needs=(*DEBIAN, "go"), optional=True),
    Suite("go-recipes", "etcd's Go client 3.6.17: barriers, RWMutex, Mutex, own tests", go_recipes, 9, needs=("go",)),
    Suite("etcd-edges", "closures, full limits and merges, on nodes of its own", edges, 10,
          needs=("etcdctl", *NODE), optional=True, obstacle=needs_kunci),
    Suite("jetcd", "jetcd 0.8.5 locks, elections, leases, own tests", jetcd, 10, needs=("javac", "mvn")),
]
