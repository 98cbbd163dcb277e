"""Lock clients of Redis, each with tests that only need a server to talk to."""

from __future__ import annotations

from pathlib import Path

from room import NODE_TEST, PYTEST, Room
from running import load
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent
REDIS_PY = "8.1.0"
PYTHON_REDIS_LOCK = "4.0.1"


def redis_py(files: list[str], *options: str):
    """redis-py's own lock tests, from its source distribution."""

    def run(room: Room, target: Target) -> Run:
        python = room.venv(HERE.parent / "requirements/redis-py.txt")
        source = room.python_source(python, "redis", REDIS_PY)
        url = f"redis://{target.address}/0"
        return Run([str(python), *PYTEST, "--redis-url", url, *options, *files], source)

    return run


def tooz(room: Room, target: Target) -> Run:
    """tooz's own lock tests, which are in its wheel."""
    argv = room.pytest("tooz", "--pyargs", "tooz.tests.test_coordination", "-k", "lock")
    return Run(argv, room.directory, {"TOOZ_TEST_URL": f"redis://{target.address}"})


def python_redis_lock(*options: str):
    """python-redis-lock's own tests, from its source distribution; they want a UNIX socket."""

    def run(room: Room, _target: Target) -> Run:
        python = room.venv(HERE.parent / "requirements/python-redis-lock.txt")
        tests = room.python_source(python, "python-redis-lock", PYTHON_REDIS_LOCK) / "tests"
        argv = [str(python), "-m", "pytest", "--noconftest", "-p", "foreign_unix_socket", "-p", "foreign_outcomes"]
        argv += ["-p", "no:cacheprovider", *options, "test_redis_lock.py"]
        return Run(argv, tests, modules=(HERE / "python", tests))

    return run


def own_pytest(file: str, requirements: str):
    """Our tests of a client that publishes none."""

    def run(room: Room, _target: Target) -> Run:
        return Run(room.pytest(requirements, HERE / "python" / file), room.directory)

    return run


def python_library(name: str, about: str, file: str, tests: int) -> Suite:
    """Our tests of a package in requirements/redis-libraries.txt."""
    return Suite(name, f"{name} {about}, own tests", own_pytest(file, "redis-libraries"), tests)


def node(file: str, **env: str):
    """Our tests of an npm package; their tarballs hold none."""

    def run(room: Room, _target: Target) -> Run:
        return Run([*NODE_TEST, file], room.npm(HERE / "node"), env)

    return run


def rust(name: str):
    """Our tests of a crate, as a program."""

    def run(room: Room, _target: Target) -> Run:
        return Run([str(room.cargo(HERE / "rust", name))], room.directory)

    return run


def php(framework: str):
    """Our tests of PHP clients, which are Debian packages."""

    def run(room: Room, _target: Target) -> Run:
        packages = ["php-cli", "php-redis", "php-symfony-lock", "php-illuminate-cache", "php-illuminate-redis", "php-malkusch-lock"]
        root = room.debian("php", packages)
        argv = [str(next(iter(root.glob("usr/bin/php8*")), "php")), "-n"]
        for extension in ("igbinary", "mbstring", "redis"):
            found = [*root.glob(f"usr/lib/php/*/{extension}.so"), *Path("/usr/lib/php").glob(f"*/{extension}.so")]
            argv += ["-d", f"extension={found[0]}"] if found else []
        argv += ["-d", f"include_path={root / 'usr/share/php'}:/usr/share/php", str(HERE / "php/locks.php"), framework]
        return Run(argv, room.directory)

    return run


def node_20(room: Room) -> str | None:
    return None if room.node_major() >= 20 else f"needs Node 20, found {room.node_major()}"


SYNC, ASYNCIO = ["tests/test_lock.py"], ["tests/test_asyncio/test_lock.py"]
NODE = ("node", "npm")
DEBIAN = ("apt-get", "dpkg-deb")

SUITES = [
    Suite("redis-py", f"redis-py {REDIS_PY}, its own tests, RESP3", redis_py(SYNC), 32, needs=("python3",)),
    Suite("redis-py-asyncio", f"redis-py {REDIS_PY}, its own asyncio tests, RESP3", redis_py(ASYNCIO), 60),
    Suite("redis-py-resp2", f"redis-py {REDIS_PY}, both, RESP2", redis_py(SYNC + ASYNCIO, "--protocol", "2"), 92),
    Suite("tooz-redis", "tooz 9.1.0, its own tests of the redis driver", tooz, 27),
    Suite("python-redis-lock", f"python-redis-lock {PYTHON_REDIS_LOCK}, its own tests, each once",
          python_redis_lock("-k", "not False"), 52, runs_alone=True),
    Suite("python-redis-lock-all", "the same with every parameter (2 min)", python_redis_lock(), 175, on_request=True),
    Suite("pottery", "pottery 3.0.1 Redlock, own tests", own_pytest("test_pottery.py", "python-redis-lock"), 12),
    Suite("idioms", "commands and scripts from tutorials, own tests", own_pytest("test_idioms.py", "redis-py"), 40),
    Suite("redlock-5", "redlock 5.0.0-beta.2 on ioredis 5.11, own tests", node("redlock5.test.mjs"), 16, needs=NODE),
    Suite("redlock-5-ioredis-6", "the same on ioredis 6.0 (RESP3)",
          node("redlock5.test.mjs", FOREIGN_IOREDIS="ioredis6"), 16, needs=NODE, optional=True, obstacle=node_20),
    Suite("redlock-fork", "@sesamecare-oss/redlock 1.4.0, own tests",
          node("redlock5.test.mjs", FOREIGN_REDLOCK="@sesamecare-oss/redlock"), 16, needs=NODE),
    Suite("redlock-4", "redlock 4.2.0, own tests", node("redlock4.test.mjs"), 9, needs=NODE),
    Suite("redis-semaphore-mutex", "redis-semaphore 5.8.0 Mutex, RedlockMutex, own tests",
          node("semaphore-mutex.test.mjs"), 22, needs=NODE),
    Suite("redis-semaphore-counted", "redis-semaphore 5.8.0 Semaphore, MultiSemaphore, own tests",
          node("semaphore-counted.test.mjs"), 8, needs=NODE),
    Suite("node-redis", "redis 5.12.1 (node-redis), own tests", node("node-redis.test.mjs"), 4, needs=NODE),
    Suite("laravel", "Laravel 8.83 cache locks on phpredis 5.3, Debian 12, own tests", php("laravel"), 6,
          needs=DEBIAN, optional=True),
    Suite("symfony-lock", "Symfony Lock 5.4 on phpredis 5.3, Debian 12, own tests", php("symfony"), 5,
          needs=DEBIAN, optional=True),
    Suite("rslock", "rslock 0.10.0 (Rust), own tests", rust("rslock"), 7, needs=("cargo",)),
    Suite("redlock-rs", "redlock 2.0.0 (Rust), own tests", rust("redlock"), 4, needs=("cargo",)),
    Suite("redis-py-renewal", f"redis-py {REDIS_PY} against rivals, own tests", own_pytest("test_redis_py.py", "redis-py"), 4),
    Suite("python-redis-lock-renewal", f"python-redis-lock {PYTHON_REDIS_LOCK} with auto_renewal, own tests",
          own_pytest("test_python_redis_lock.py", "python-redis-lock"), 4),
    python_library("aioredlock", "0.7.3, one address and three", "test_aioredlock.py", 10),
    python_library("redlock-py", "1.0.8, one address and three", "test_redlock_py.py", 8),
    python_library("django-redis", "7.0.0 on Django 5.2", "test_django_redis.py", 9),
    python_library("dramatiq", "2.2.1 rate limiters and barrier", "test_dramatiq.py", 8),
    python_library("celery-redbeat", "2.4.2 on Celery 5.7", "test_redbeat.py", 2),
    python_library("celery-singleton", "0.3.1", "test_celery_singleton.py", 6),
    python_library("celery-once", "3.0.1", "test_celery_once.py", 5),
    python_library("portalocker", "4.5.0 RedisLock", "test_portalocker.py", 8),
    python_library("dogpile-cache", "1.5.0 distributed_lock", "test_dogpile.py", 5),
    python_library("cashews", "7.6.0", "test_cashews.py", 4),
    python_library("aiocache", "0.12.3 RedLock, OptimisticLock", "test_aiocache.py", 3),
    python_library("walrus", "0.9.8", "test_walrus.py", 4),
    Suite("redlock-5-majority", "redlock 5.0.0-beta.2 with three addresses, own tests",
          node("redlock5-majority.test.mjs"), 6, needs=NODE),
    Suite("redlock-universal", "redlock-universal 0.8.5, own tests", node("redlock-universal.test.mjs"), 10, needs=NODE),
    Suite("redlock-universal-majority", "the same with three addresses",
          node("redlock-universal.test.mjs", FOREIGN_MAJORITY="1"), 6, needs=NODE),
    Suite("verrou", "@verrou/core 0.5.2, own tests", node("verrou.test.mjs"), 6, needs=NODE),
    Suite("medusa", "@medusajs/locking-redis 2.21.2, own tests", node("medusa.test.mjs"), 7, needs=NODE),
    Suite("redis-lock", "redis-lock 1.0.0 on node-redis 4.7, own tests", node("redis-lock.test.mjs"), 3, needs=NODE),
    Suite("warlock", "node-redis-warlock 1.0.2, own tests", node("warlock.test.mjs"), 5, needs=NODE),
    Suite("simple-redis-mutex", "simple-redis-mutex 3.0.0, own tests", node("simple-redis-mutex.test.mjs"), 6, needs=NODE),
    Suite("malkusch-lock", "malkusch/lock 2.2.1 on phpredis 5.3, Debian 12, own tests", php("malkusch"), 2,
          needs=DEBIAN, optional=True),
    *load("redis", "compiled_suites"),
    *load("redis", "tcl_suites"),
]
