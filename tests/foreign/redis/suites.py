"""Lock clients of Redis, each with tests that only need a server to talk to."""

from __future__ import annotations

from pathlib import Path

from room import Room
from suite import Run, Suite, Target

HERE = Path(__file__).resolve().parent
REDIS_PY = "8.1.0"
PYTHON_REDIS_LOCK = "4.0.1"


def redis_py(files: list[str], *options: str):
    """redis-py's own lock tests, from its source distribution."""

    def run(room: Room, target: Target) -> Run:
        python = room.venv(HERE.parent / "requirements/redis-py.txt")
        source = room.python_source(python, "redis", REDIS_PY)
        url = f"redis://{target.address}/0"
        argv = [str(python), "-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider"]
        return Run([*argv, "--redis-url", url, *options, *files], source)

    return run


def tooz(room: Room, target: Target) -> Run:
    """tooz's own lock tests, which are in its wheel."""
    python = room.venv(HERE.parent / "requirements/tooz.txt")
    argv = [str(python), "-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider"]
    argv += ["--pyargs", "tooz.tests.test_coordination", "-k", "lock"]
    return Run(argv, room.folder, {"TOOZ_TEST_URL": f"redis://{target.address}"})


def python_redis_lock(*options: str):
    """python-redis-lock's own tests, from its source distribution; they want a UNIX socket."""

    def run(room: Room, _target: Target) -> Run:
        python = room.venv(HERE.parent / "requirements/python-redis-lock.txt")
        tests = room.python_source(python, "python-redis-lock", PYTHON_REDIS_LOCK) / "tests"
        argv = [str(python), "-m", "pytest", "--noconftest", "-p", "foreign_unix_door", "-p", "foreign_outcomes"]
        argv += ["-p", "no:cacheprovider", *options, "test_redis_lock.py"]
        path = f"{HERE / 'python'}:{HERE.parent / 'harness'}:{tests}"
        return Run(argv, tests, {"PYTHONPATH": path})

    return run


def own_pytest(file: str, requirements: str):
    """Our tests of a client that publishes none."""

    def run(room: Room, _target: Target) -> Run:
        python = room.venv(HERE.parent / "requirements" / requirements)
        argv = [str(python), "-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider", str(HERE / "python" / file)]
        return Run(argv, room.folder)

    return run


def node(file: str, **env: str):
    """Our tests of an npm package; their tarballs hold none."""

    def run(room: Room, _target: Target) -> Run:
        folder = room.npm(HERE / "node")
        return Run(["node", "--test-reporter=./reporter.mjs", file], folder, env)

    return run


def rust(name: str):
    """Our tests of a crate, as a program."""

    def run(room: Room, _target: Target) -> Run:
        return Run([str(room.cargo(HERE / "rust", name))], room.folder)

    return run


def php(framework: str):
    """Our tests of PHP clients, which are Debian packages."""

    def run(room: Room, _target: Target) -> Run:
        packages = ["php-cli", "php-redis", "php-symfony-lock", "php-illuminate-cache", "php-illuminate-redis"]
        root = room.debian("php", packages)
        argv = [str(next(iter(root.glob("usr/bin/php8*")), "php")), "-n"]
        for extension in ("igbinary", "mbstring", "redis"):
            found = [*root.glob(f"usr/lib/php/*/{extension}.so"), *Path("/usr/lib/php").glob(f"*/{extension}.so")]
            argv += ["-d", f"extension={found[0]}"] if found else []
        argv += ["-d", f"include_path={root / 'usr/share/php'}:/usr/share/php", str(HERE / "php/locks.php"), framework]
        return Run(argv, room.folder)

    return run


def java(tests: str):
    """A JUnit class on a Java client."""

    def run(room: Room, _target: Target) -> Run:
        return Run([*room.maven(HERE / "java"), tests], room.folder)

    return run


def redsync(room: Room, _target: Target) -> Run:
    """Our tests of the Go module; its own start their own servers."""
    return Run([str(room.go(HERE / "go", ".", "redsync"))], room.folder)


def node_20(room: Room) -> str | None:
    return None if room.node_major() >= 20 else f"needs Node 20, found {room.node_major()}"


SYNC, ASYNCIO = ["tests/test_lock.py"], ["tests/test_asyncio/test_lock.py"]
NODE = ("node", "npm")
JAVA = ("javac", "mvn")
DEBIAN = ("apt-get", "dpkg-deb")

SUITES = [
    Suite("redis-py", f"redis-py {REDIS_PY}, its own tests, RESP3", redis_py(SYNC), 32, needs=("python3",)),
    Suite("redis-py-asyncio", f"redis-py {REDIS_PY}, its own asyncio tests, RESP3", redis_py(ASYNCIO), 60),
    Suite("redis-py-resp2", f"redis-py {REDIS_PY}, both, RESP2", redis_py(SYNC + ASYNCIO, "--protocol", "2"), 92),
    Suite("tooz-redis", "tooz 9.1.0, its own tests of the redis driver", tooz, 27),
    Suite("python-redis-lock", f"python-redis-lock {PYTHON_REDIS_LOCK}, its own tests, each once",
          python_redis_lock("-k", "not False"), 52, seconds_max=180, runs_alone=True),
    Suite("python-redis-lock-all", "the same with every parameter (2 min)", python_redis_lock(), 175,
          seconds_max=400, on_request=True),
    Suite("pottery", "pottery 3.0.1 Redlock, own tests", own_pytest("test_pottery.py", "python-redis-lock.txt"), 6),
    Suite("idioms", "commands and scripts from tutorials, own tests", own_pytest("test_idioms.py", "redis-py.txt"), 34),
    Suite("redlock-5", "redlock 5.0.0-beta.2 on ioredis 5.11, own tests", node("redlock5.test.mjs"), 15, needs=NODE),
    Suite("redlock-5-ioredis-6", "the same on ioredis 6.0 (RESP3)",
          node("redlock5.test.mjs", FOREIGN_IOREDIS="ioredis6"), 15, needs=NODE, optional=True, obstacle=node_20),
    Suite("redlock-fork", "@sesamecare-oss/redlock 1.4.0, own tests",
          node("redlock5.test.mjs", FOREIGN_REDLOCK="@sesamecare-oss/redlock"), 15, needs=NODE),
    Suite("redlock-4", "redlock 4.2.0, own tests", node("redlock4.test.mjs"), 8, needs=NODE),
    Suite("redis-semaphore-mutex", "redis-semaphore 5.8.0 Mutex, RedlockMutex, own tests",
          node("semaphore-mutex.test.mjs"), 20, needs=NODE),
    Suite("redis-semaphore-counted", "redis-semaphore 5.8.0 Semaphore, MultiSemaphore, own tests",
          node("semaphore-counted.test.mjs"), 6, needs=NODE),
    Suite("node-redis", "redis 5.12.1 (node-redis), own tests", node("node-redis.test.mjs"), 4, needs=NODE),
    Suite("laravel", "Laravel 8.83 cache locks on phpredis 5.3, Debian 12, own tests", php("laravel"), 5,
          needs=DEBIAN, optional=True),
    Suite("symfony-lock", "Symfony Lock 5.4 on phpredis 5.3, Debian 12, own tests", php("symfony"), 3,
          needs=DEBIAN, optional=True),
    Suite("rslock", "rslock 0.10.0 (Rust), own tests", rust("rslock"), 6, needs=("cargo",)),
    Suite("redlock-rs", "redlock 2.0.0 (Rust), own tests", rust("redlock"), 4, needs=("cargo",)),
    Suite("shedlock", "ShedLock 6.6.1 with its Jedis provider 5.12.0, its own tests of a provider",
          java("ShedLockOnJedis"), 15, needs=JAVA),
    Suite("redisson", "Redisson 3.52.0 RLock, own tests", java("RedissonLocks"), 10, needs=JAVA),
    Suite("redsync", "redsync 4.18.1 on go-redis 9.24, own tests", redsync, 6, needs=("go",)),
]
