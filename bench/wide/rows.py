"""The rows of the benchmark. Rows that follow each other keep the systems that they share, so their order saves time."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from jobs import AllJobs, Due
from loads import Bench, Calls, Command, Done, Holding, Idle, Load
from systems import ALL_PROTOCOLS, ETCD, KUNCI, RARE_OWNER, REDIS, ZOOKEEPER, System


@dataclass(frozen=True)
class Sample(Done):
    """One round of one side."""

    server_seconds: float
    resident_mib: list[float]


@dataclass(frozen=True)
class Measure:
    unit: str
    of: Callable[[Sample], float]
    is_more_better: bool = False
    # Whether what earlier rows have left in the servers or the drivers would change it.
    needs_new_systems: bool = False


SERVERS = Measure("servers' µs", lambda sample: sample.server_seconds / sample.operations * 1e6)
CLIENT = Measure("client's µs", lambda sample: sample.client_seconds / sample.operations * 1e6)
RATE = Measure("a second", lambda sample: sample.operations / sample.seconds, is_more_better=True)
WALL = Measure("ms", lambda sample: sample.seconds / sample.operations * 1e3)
CORES = Measure("client's cores", lambda sample: sample.client_seconds / sample.seconds, needs_new_systems=True)
LARGEST_NODE = Measure("MiB of a node", lambda sample: max(sample.resident_mib), needs_new_systems=True)
ALL_NODES = Measure("MiB of all nodes", lambda sample: sum(sample.resident_mib), needs_new_systems=True)


@dataclass(frozen=True)
class Side:
    system: System
    load: Load
    # The nodes that the client is given: see `Running.addresses`.
    at: str = "leader"


@dataclass(frozen=True)
class Row:
    """The ratio of `own` to `other`. Without an `other`, the figure of `own` itself is held against the aim."""

    what: str
    beside: str
    measure: Measure
    own: Side
    other: Side | None
    aim: float | None = None
    # These replace the options of the same names.
    rounds: int | None = None
    seconds: float | None = None

    def __str__(self) -> str:
        return f"{self.what} | {self.beside} | {self.measure.unit}"

    def sides(self) -> list[Side]:
        return [self.own, self.other] if self.other else [self.own]


ONE = replace(KUNCI, size=1)
FOREIGN = replace(KUNCI, options=(ALL_PROTOCOLS,))
ONE_FOREIGN = replace(FOREIGN, size=1)
SECURED = replace(FOREIGN, is_secured=True)
RELEASED = replace(KUNCI, program="released")

STATUS, HISTORY, LIST = "get:/locks/listed%2F0", "get:/locks/listed%2F0/history", "get:/locks?prefix=listed%2F"
DASHBOARD = "get:/cluster,/metrics,/policy,/closures,/locks?limit=100,/hot?limit=100,/expiring?limit=100,/sessions,/jobs"
EXEC = Command("kunci exec bench/exec -- true")


def go(system: System, work: str, callers: int = 1, at: str = "leader") -> Side:
    return Side(system, Calls("Go", work, callers), at)


def callers_of(count: int) -> str:
    return f"{count} caller{'s' * (count > 1)}"


def features() -> Iterator[Row]:
    """Each feature through the native protocol and HTTP, beside a plain lock and beside etcd."""
    protocols = {"native": "native", "HTTP": "http"}
    for name, work in protocols.items():
        yield Row(f"{name}: lock, 16 callers", "etcd", RATE, go(KUNCI, f"{work}:lock", 16), go(ETCD, "etcd:lock", 16))
        yield Row(f"{name}: session, 16 callers", "etcd", RATE, go(KUNCI, f"{work}:session", 16), go(ETCD, "etcd:session", 16))
        own, other = Side(KUNCI, Calls("Go", f"{work}:lock", 16, is_hot=True)), Side(ETCD, Calls("Go", "etcd:lock", 16, is_hot=True))
        yield Row(f"{name}: hand-off, 16 callers", "etcd", RATE, own, other)
    for what, work, of_etcd in (
        ("native: status", "native:status", "etcd:status"),
        ("HTTP: status", STATUS, "etcd:status"),
        ("HTTP: list of 100", LIST, "etcd:list"),
        ("HTTP: watch of a cycle", "http:watch", "etcd:watch"),
    ):
        yield Row(what, "etcd", SERVERS, go(KUNCI, work), go(ETCD, of_etcd))
    for what, own_line, of_etcd in (("status", "status listed/0", "get keys/0"), ("list", "ls listed/", "get --prefix keys/")):
        own, other = Side(KUNCI, Command(f"kunci {own_line}")), Side(ETCD, Command(f"etcdctl {of_etcd}"))
        yield Row(f"command line: {what}", "`etcdctl get`", WALL, own, other)
    yield Row("HTTP: history", "a status", SERVERS, go(KUNCI, HISTORY), go(KUNCI, STATUS))
    yield Row("HTTP: lock, 64 callers", "native", SERVERS, Side(KUNCI, Bench(64, "http://")), Side(KUNCI, Bench(64)), 1.5)
    # A job leaves its record behind, so it comes last.
    for kind in ("shared", "semaphore", "pool", "job"):
        for name, work in protocols.items():
            yield Row(f"{name}: {kind}, 16 callers", "a lock", SERVERS, go(KUNCI, f"{work}:{kind}", 16), go(KUNCI, f"{work}:lock", 16))


def jobs() -> Iterator[Row]:
    """The jobs of a fleet."""
    own, other = (Side(KUNCI, Due(10_000, 20, has_calendar)) for has_calendar in (True, False))
    yield Row("native: 10,000 jobs with calendars, due at once on 20 hosts", "jobs with a period", WALL, own, other, 1.3, rounds=5)
    own, other = (Side(replace(KUNCI, crowd=("jobs", 10_000)), AllJobs(10_000, as_series)) for as_series in (True, False))
    yield Row("HTTP: `/metrics/jobs` of 10,000 jobs", "their listing", WALL, own, other, 1)


def foreign() -> Iterator[Row]:
    """The clients of etcd, Redis and ZooKeeper."""
    for callers, aim in ((1, 2), (64, 4)):
        own, other = (go(system, "etcd:lock", callers, "all") for system in (FOREIGN, ETCD))
        yield Row(f"etcd client: lock, {callers_of(callers)}", "etcd", RATE, own, other, aim)
    for kind in ("session", "status", "list", "watch"):
        yield Row(f"etcd client: {kind}", "etcd", SERVERS, go(FOREIGN, f"etcd:{kind}", at="all"), go(ETCD, f"etcd:{kind}", at="all"))
    own, other = (Side(system, Calls("Go", "etcd:lock", 16, is_hot=True), "all") for system in (FOREIGN, ETCD))
    yield Row("etcd client: hand-off, 16 callers", "etcd", RATE, own, other)

    for at in ("leader", "follower"):
        own, other = go(FOREIGN, "redis:lock", 64, at), Side(FOREIGN, Bench(64))
        yield Row(f"Redis client: lock at the {at}, 64 callers", "native", RATE, own, other, 0.7)
    own, other = (go(FOREIGN, "redis:lock", at=at) for at in ("follower", "leader"))
    yield Row("Redis client: lock at the follower", "the leader", SERVERS, own, other)
    for kind, what in (("lock", "hand-off"), ("shared", "shared"), ("semaphore", "semaphore")):
        own, other = (Side(system, Calls("Java", f"redisson:{kind}", 10, is_hot=True)) for system in (FOREIGN, REDIS))
        yield Row(f"Redisson: {what} on one name, 10 callers", "Redis", RATE, own, other)
    yield Row("Redis client: lock, one node, 64 callers", "Redis", SERVERS, go(ONE_FOREIGN, "redis:lock", 64), go(REDIS, "redis:lock", 64))
    for beside, other in (("Redis", go(REDIS, "redis:980")), ("10 readers", go(ONE_FOREIGN, "redis:10"))):
        yield Row("Redis client: shared with 980 readers, one node", beside, SERVERS, go(ONE_FOREIGN, "redis:980"), other)

    for what, load, zookeeper_aim in (
        ("lock, 64 callers", Calls("Java", "curator:lock", 64), None),
        ("lock, 1 caller", Calls("Java", "curator:lock"), None),
        ("mutex on one name, 10 callers", Calls("Java", "curator:lock", 10, is_hot=True), 1.2),
        ("mutex on one name, 100 callers", Calls("Java", "curator:lock", 100, is_hot=True), 1.2),
        ("semaphore on one name, 10 callers", Calls("Java", "curator:semaphore", 10, is_hot=True), 1.2),
        ("shared on one name, 10 callers", Calls("Java", "curator:shared", 10, is_hot=True), None),
    ):
        yield Row(f"Curator: {what}", "ZooKeeper", RATE, Side(FOREIGN, load), Side(ZOOKEEPER, load), zookeeper_aim)
    local, load = replace(FOREIGN, options=(ALL_PROTOCOLS, "--zookeeper-local-reads")), Calls("Java", "curator:lock", 10, is_hot=True)
    yield Row("Curator: mutex on one name, 10 callers, local reads", "ZooKeeper", RATE, Side(local, load), Side(ZOOKEEPER, load))


def secured() -> Iterator[Row]:
    """Each interface with TLS and an access token."""
    own, other = Side(SECURED, EXEC), Side(replace(ETCD, is_secured=True), Command("etcdctl lock bench/exec true"))
    for measure in (WALL, CLIENT):
        yield Row("secured command line: `exec -- true`", "`etcdctl lock` with TLS", measure, own, other, 1)
    loads: list[tuple[str, Load, Measure]] = [
        ("command line: status", Command("kunci status listed/0"), CLIENT),
        ("native: lock, 1 caller", Calls("Go", "native:lock"), SERVERS),
        ("native: lock, 64 callers", Calls("Go", "native:lock", 64), SERVERS),
        ("HTTP: lock, 64 callers", Calls("Go", "http:lock", 64), SERVERS),
        ("dashboard: all views", Calls("Go", DASHBOARD), SERVERS),
        ("Redis client: lock, 64 callers", Calls("Go", "redis:lock", 64), SERVERS),
        ("etcd client: lock, 64 callers", Calls("Go", "etcd:lock", 64), SERVERS),
        ("Curator: lock, 64 callers", Calls("Java", "curator:lock", 64), SERVERS),
        ("Rust: lock, 64 callers", Bench(64), RATE),
        ("Go: lock, 64 callers", Calls("Go", "kunci", 64), CLIENT),
        ("Java: lock, 64 callers", Calls("Java", "kunci:lock", 64), CLIENT),
        ("TypeScript: lock, 64 callers", Calls("TypeScript", "kunci", 64), CLIENT),
        ("Python: lock, 64 callers", Calls("Python", "kunci", 64), CLIENT),
    ]
    for what, load, measure in loads:
        yield Row(f"secured {what}", "open", measure, Side(SECURED, load), Side(FOREIGN, load))


def libraries() -> Iterator[Row]:
    """Each library's own cost, beside the usual Redis lock library of its language."""
    pairs = [
        ("Go", "Go", "kunci", "redsync", "redsync"),
        ("Java", "Java", "kunci:lock", "Redisson", "redisson:lock"),
        ("TypeScript", "TypeScript", "kunci", "node-redlock", "redlock"),
        ("Python", "Python", "kunci", "redis-py", "redis"),
        ("Python with asyncio", "Python", "kunci:asyncio", "redis-py", "redis:asyncio"),
    ]
    for callers in (64, 1):
        yield Row(f"Rust: lock, {callers_of(callers)}", "Go's redsync", CLIENT, Side(ONE, Bench(callers)), go(REDIS, "redsync", callers), 1)
    for name, language, work, peer, of_peer in pairs:
        for callers in (64, 1):
            own, other = Side(ONE, Calls(language, work, callers)), Side(REDIS, Calls(language, of_peer, callers))
            yield Row(f"{name}: lock, {callers_of(callers)}", peer, CLIENT, own, other, 1)
    for kind in ("shared", "semaphore"):
        own = Side(ONE, Calls("Java", f"kunci:{kind}", 10, is_hot=True))
        other = Side(REDIS, Calls("Java", f"redisson:{kind}", 10, is_hot=True))
        yield Row(f"Java: {kind} on one name, 10 callers", "Redisson", CLIENT, own, other)
    for name, language, work in [("Rust", "Rust", "kunci"), *(pair[:3] for pair in pairs)]:
        yield Row(f"{name}: holding 10,000 locks", "a whole core", CORES, Side(ONE, Holding(language, work, 10_000)), None, 0.05, rounds=1)


def crowds() -> Iterator[Row]:
    """Calls on one node beside a large state that they have nothing to do with."""
    calls = {
        "native: lock": "native:lock",
        "native: status": "native:status",
        "HTTP: list of 100": LIST,
        "dashboard: all views": DASHBOARD,
        "Redis client: lock": "redis:lock",
        "etcd client: lock": "etcd:lock",
    }
    further = {
        "locks": {"HTTP: history": HISTORY, "HTTP: watch of a cycle": "http:watch", "dashboard: audit": "get:/audit?resource=listed%2F0"},
        "waiters": {"native: pool": "native:pool"},
        "sessions": {"native: session": "native:session"},
        "jobs": {"native: job": "native:job"},
    }
    for what, count in (("watchers", 500), ("waiters", 50_000), ("sessions", 40_000), ("jobs", 100_000), ("locks", 200_000)):
        large, small = (replace(ONE_FOREIGN, crowd=(what, size)) for size in (count, count // 100))
        # The reads come first, while the history and the audit log are as the crowd has left them.
        for name, work in sorted((calls | further.get(what, {})).items(), key=lambda call: not call[1].startswith("get:")):
            yield Row(f"{name} beside {count:,} {what}", f"{count // 100:,} {what}", SERVERS, go(large, work), go(small, work), 1.3)


def cells() -> Iterator[Row]:
    """A federation of two cells."""
    two = replace(KUNCI, has_cell=True)
    for what, work, at in (
        ("native lock in its own cell", "native:lock", "cell"),
        ("HTTP lock through another cell", "http:lock", "leader"),
        ("list of all cells", "get:/locks?limit=100", "leader"),
    ):
        yield Row(f"cells: {what}", "a lone cluster", WALL, go(two, work, at=at), go(KUNCI, work))
    yield Row("cells: Rust lock, 64 callers", "a lone cluster", RATE, Side(two, Bench(64)), Side(KUNCI, Bench(64)))
    moves = Command("kunci cells move crowd other; kunci cells move crowd root")
    own, other = (Side(replace(two, crowd=("locks", count)), moves) for count in (20_000, 200))
    yield Row("cells: a move of 20,000 locks and back", "200 locks", WALL, own, other, rounds=1)


def large() -> Iterator[Row]:
    """Memory, backups and the audit log."""
    locks, keys = replace(KUNCI, crowd=("locks", 200_000)), replace(ETCD, crowd=("keys", 200_000))
    yield Row("memory with 200,000 locks", "etcd", LARGEST_NODE, Side(locks, Idle()), Side(keys, Idle()), 1, rounds=1)
    own, other = Side(locks, Command("kunci backup save backup")), Side(keys, Command("etcdctl snapshot save backup"))
    for measure in (WALL, CLIENT):
        yield Row("command line: `backup save` of 200,000 locks", "`etcdctl snapshot save`", measure, own, other, rounds=2)
    # The default limit of the audit log is 1 GiB, and its oldest file goes before that is reached.
    logged = replace(ONE, audit_bytes=900 << 20)
    grep = Side(logged, Command(f"grep --fixed-strings {RARE_OWNER} {{data}}/audit*.jsonl", RARE_OWNER))
    for what, option in (("through the node", ""), ("in the files", "--data {data}")):
        own = Side(logged, Command(f"kunci audit --owner {RARE_OWNER} {option}", RARE_OWNER))
        yield Row(f"command line: audit search of 900 MiB {what}", "grep", WALL, own, grep, 3, rounds=2)


def released() -> Iterator[Row]:
    """This build beside release 0.4.0."""
    yield Row("native: a lone lock", "release 0.4.0", SERVERS, Side(KUNCI, Bench()), Side(RELEASED, Bench()), 2 / 3, rounds=9)
    own, other = Side(KUNCI, Bench(512)), Side(RELEASED, Bench(512))
    yield Row("memory after 150 s with 512 callers", "release 0.4.0", ALL_NODES, own, other, 0.5, rounds=1, seconds=150)


ROWS = [row for group in (features, jobs, foreign, secured, libraries, crowds, cells, large, released) for row in group()]
