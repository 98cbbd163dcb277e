"""Unchanged programs move behind HAProxy. Three contend for one lock, and one holds another across the cut against a rival.

Each turn reports a counter or a revision as its token, so the judge also finds one that goes back.
"""

import os
import re
import shlex
import time
from contextlib import ExitStack
from pathlib import Path
from zlib import crc32

import pytest
from importing import KUNCI, Import, Proxy, background, etcdctl, kazoo
from redis import Redis
from servers import Target, until
from turns import WORK, Turns
from work import work

SYSTEMS = {"redis-py": "redis", "redisson": "redis", "redisson-fair": "redis", "etcdctl": "etcd"}
SYSTEMS |= {"curator-mutex": "zookeeper", "curator-latch": "zookeeper", "kazoo": "zookeeper"}
ONE_OF_EACH = ["redis-py", "etcdctl", "curator-mutex"]
TTL = 20


def accepted(program: str) -> list[str]:
    """A contended ZooKeeper lock is never free."""
    return ["--allow-lost-locks"] if SYSTEMS[program] == "zookeeper" else []


def etcd_login(password: str) -> list[str]:
    """Each password has a user of its own."""
    return ["--user", f"{crc32(password.encode())}:{password}"]


def start(stack: ExitStack, program: str, target: Target, prefix: str, *locks: Turns, password: str | None = None) -> None:
    user = "default" if password else None
    clients = {file: Redis(target.host, target.port, username=user, password=password) for turns in locks for file in turns.files}
    login = etcd_login(password) if password else []

    def with_redis_py(file: str) -> None:
        name = prefix + Path(file).parent.name
        with clients[file].lock(name, timeout=TTL) as lock:
            renewed = [time.monotonic()]

            def renew() -> None:
                if time.monotonic() > renewed[-1] + 2:
                    renewed.append(time.monotonic())
                    lock.reacquire()

            work(file, clients[file].incr(f"{name}-count"), renew)

    def with_etcdctl(file: str) -> None:
        etcdctl(target, *login, "lock", prefix + Path(file).parent.name, "--", *WORK, file, "ETCD_LOCK_REV")

    def with_kazoo(file: str) -> None:
        with ExitStack() as session:
            client = kazoo(session, target, timeout=4, auth_data=[("digest", f"default:{password}")] if password else None)
            with client.Lock(prefix + Path(file).parent.name):
                work(file)

    if turn := {"redis-py": with_redis_py, "etcdctl": with_etcdctl, "kazoo": with_kazoo}.get(program):
        for turns in locks:
            turns.start(stack, turn)
    else:
        background(stack, *shlex.split(os.environ["FOREIGN_JAVA"]), "Turns", program, target.address, prefix, *clients)


def cut_over(stack: ExitStack, directory: Path, prefix: str, program: str, killed_at: int | None = None) -> None:
    moved = Import(stack, SYSTEMS[program], prefix)
    moved.argv += accepted(program)
    proxy = stack.enter_context(Proxy(moved.old))
    busy, held = Turns(directory / "busy", 3), Turns(directory / "held", 2)
    held.keep.touch()
    start(stack, program, proxy.target, prefix, busy, held)
    until("the holder", lambda: held.lines("working"))
    busy.wait_for(10)
    if killed_at:
        moved.kill_at(killed_at, "--switch", proxy.switch)
    closed_for = "".join(re.findall(r"opening the names, after (\S+)", moved("--switch", proxy.switch)))
    busy.wait_for(20)
    assert "nothing was changed" in moved("--switch", "false")
    if SYSTEMS[program] != "zookeeper":
        # Longer than the copy would last without a renewal.
        time.sleep(0 if killed_at else {"redis-py": TTL, "etcdctl": 11}.get(program, 30))
        assert len(held.lines("started")) == 1
    held.keep.unlink()
    for turns in (busy, held):
        for file in turns.files:
            turns.wait_for(1, file)
        turns.judge()
    assert SYSTEMS[program] == "zookeeper" or not held.errors()
    print(f"measured a pause of {busy.longest_pause():.1f} s, closed for {closed_for}, errors {[error[:60] for error in busy.errors()]}")


@pytest.mark.parametrize("program", [program for program in SYSTEMS if program != "kazoo"])
def test_an_import_keeps_one_holder(stack: ExitStack, tmp_path: Path, prefix: str, program: str) -> None:
    cut_over(stack, tmp_path, prefix, program)


@pytest.mark.parametrize("step", range(1, 8))
@pytest.mark.parametrize("program", ONE_OF_EACH)
def test_a_killed_import_is_repeated(stack: ExitStack, tmp_path: Path, prefix: str, program: str, step: int) -> None:
    cut_over(stack, tmp_path, prefix, program, step)


@pytest.mark.parametrize("program", ONE_OF_EACH)
def test_a_new_address_alone_gives_two_holders(stack: ExitStack, tmp_path: Path, prefix: str, program: str) -> None:
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    first, second = Turns(tmp_path / "old/held", 1), Turns(tmp_path / "new/held", 1)
    first.keep.touch()
    start(stack, program, Import(stack, SYSTEMS[program], prefix).old, prefix, first)
    until("the holder", lambda: first.lines("working"))
    start(stack, program, KUNCI, prefix, second)
    second.wait_for(20)
    first.files += second.files
    assert "Alone is broken" in first.judge(code=1)
