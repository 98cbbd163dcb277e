"""portalocker's RedisLock. It is a subscription to a channel, not a key, and ends with its holder's connection."""

import signal
import subprocess
import sys

import pytest
from checks import HOST, PORT, URL, Client, Excludes, Renews, until
from portalocker import AlreadyLocked, LockFlags, RedisLock
from redis import Redis

HOLDER = """
import sys, portalocker
lock = portalocker.RedisLock(sys.argv[1], redis_kwargs={"host": sys.argv[2], "port": int(sys.argv[3])}).acquire()
print("held", flush=True)
sys.stdin.read()
"""


def redis_lock(key, **options):
    # A holder that doesn't answer within `unavailable_timeout` is disconnected by its rival.
    options = {"unavailable_timeout": 5, "interrupt_on_lost": False, "check_interval": 0.1, "thread_sleep_time": 0.02, **options}
    return RedisLock(key, Redis.from_url(URL, decode_responses=True), **options)


def client(lock):
    def take():
        try:
            return bool(lock.acquire(timeout=0, fail_when_locked=True))
        except AlreadyLocked:
            return False

    return Client(take, lock.release, lambda: lock.acquire(timeout=25), lock.ensure_held)


class TestExclusive(Excludes, Renews):
    @pytest.fixture
    def make(self, key):
        return lambda seconds: client(redis_lock(key, self_check_interval=seconds / 2))


@pytest.fixture
def holder(key):
    """Another process that holds the lock."""
    with subprocess.Popen([sys.executable, "-c", HOLDER, key, HOST, str(PORT)], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline() == b"held\n"
            yield process
        finally:
            process.kill()


def test_many_read_and_one_writes(key):
    readers, writer = [client(redis_lock(key, flags=LockFlags.SHARED)) for _ in range(2)], client(redis_lock(key))
    assert all(reader.take() for reader in readers)
    assert not writer.take()
    for reader in readers:
        reader.release()
    writer.acquire()
    assert not readers[0].take()
    writer.release()


def test_fencing_tokens_grow(key):
    tokens = []
    for _ in range(2):
        with redis_lock(key, fencing=True, timeout=10) as lock:
            tokens.append(lock.fence_token)
    assert tokens[0] < tokens[1]


def test_ends_with_its_holders_process(key, holder):
    rival = client(redis_lock(key))
    assert not rival.take()
    holder.kill()
    until("the end of the lock", rival.take, 10)
    rival.release()


def test_is_taken_from_a_holder_that_hangs(key, holder):
    rival = client(redis_lock(key, unavailable_timeout=1))
    holder.send_signal(signal.SIGSTOP)
    until("the end of the lock", rival.take, 10)
    rival.release()
